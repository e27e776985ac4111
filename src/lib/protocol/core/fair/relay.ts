/**
 * Passes transactions to the other signers if a client may have sent them to too few, and receives
 * theirs (protocol/fair-order.md, *Relays*). Only a window of relayed transactions is unexecuted at
 * a time, and every signer reserves room for that window.
 */
import type { Id } from '../../../base/bytes.js'
import { isReconfiguration } from '../../model/dependency-keys.js'
import type { MessageOf } from '../../model/message.js'
import { sizeOf, type Transaction, transactionId } from '../../model/transaction.js'
import type { SignerContext } from '../shared-signer-state.js'
import { type ArrivalPool, isBelow, isOver, relayWindowOf } from './arrival-pool.js'

export class Relay {
  /** The transactions that wait for room in the window, oldest first. */
  readonly #queued = new Set<Id>()
  readonly #window = new Map<Id, Transaction>()

  constructor(
    private readonly ctx: SignerContext,
    private readonly pool: ArrivalPool,
  ) {}

  /** Queues a transaction of the pool. `flush` sends it. */
  add(txId: Id): void {
    if (!this.#window.has(txId)) this.#queued.add(txId)
  }

  /** Forgets the transactions that have left the pool, and sends as many others as then fit. */
  flush(): void {
    if (this.#queued.size === 0 && this.#window.size === 0) return
    const { manifest, timers, now } = this.ctx
    const [limit, used] = [relayWindowOf(manifest.n), { count: 0, bytes: 0 }]
    const occupy = (transaction: Transaction) => {
      used.count++
      used.bytes += sizeOf(transaction)
    }
    for (const [txId, transaction] of this.#window)
      if (this.pool.get(txId)) occupy(transaction)
      else this.#window.delete(txId)
    const added: Transaction[] = []
    for (const txId of this.#queued) {
      const transaction = this.pool.get(txId)?.transaction
      if (transaction && !isBelow(used, limit)) break
      this.#queued.delete(txId)
      if (!transaction || !this.ctx.fitsEpoch(transaction)) continue
      this.#window.set(txId, transaction)
      occupy(transaction)
      added.push(transaction)
    }
    this.#send(added)
    if (this.#window.size === 0) timers.clear('relay')
    else timers.setIfEarlier('relay', now + manifest.timing.hopTimeoutMs, () => this.#repeat())
  }

  /** Adds relayed transactions to the pool, as far as the sender's quota allows. */
  onRelay(from: number, { transactions }: MessageOf<'relay'>): void {
    const { manifest, journal } = this.ctx
    for (const transaction of transactions) {
      if (!this.pool.hasRoom(from)) return
      const txId = transactionId(manifest.clusterId, transaction)
      if (this.pool.get(txId) || isOver(journal, txId, transaction)) continue
      // The sender may be in another epoch, so a transaction that is invalid here proves nothing.
      if (!mayBeInFairBatch(this.ctx, transaction)) return
      this.pool.add(txId, transaction, from)
    }
  }

  /**
   * Sends the window again, because a message may have been lost or a signer may have restarted.
   */
  #repeat(): void {
    this.#send([...this.#window.values()])
    this.flush()
  }

  #send(transactions: Transaction[]): void {
    if (transactions.length === 0) return
    const message = { type: 'relay', transactions } as const
    for (const signer of this.ctx.connected) this.ctx.sendImmediately(signer, message)
  }
}

/** Whether the other signers would admit a batch with a transaction that a signer has sent. */
export function mayBeInFairBatch(ctx: SignerContext, transaction: Transaction): boolean {
  if (isReconfiguration(transaction.deps)) return false
  return ctx.validateTransaction(transaction) === undefined && ctx.fitsEpoch(transaction)
}
