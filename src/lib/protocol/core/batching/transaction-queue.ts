/**
 * Tracks the transactions submitted to this signer until they are executed (protocol/batches.md,
 * *Transactions and batches*). A client may submit the same transaction to two signers. If the
 * other signer has already put the transaction into a batch, this signer delays its own copy to
 * avoid proposing a duplicate.
 *
 * `transaction-selection.ts` selects a batch's transactions, and `batch-proposer.ts` decides when
 * to propose the batch.
 */
import type { Id } from '../../../base/bytes.js'
import { renewIfEmpty } from '../../../base/collections.js'
import { isReconfiguration } from '../../model/dependency-keys.js'
import { type Batch, sizeOf, type Transaction } from '../../model/transaction.js'
import type { ExecutedBatch } from '../events-and-effects.js'
import type { SignerContext } from '../shared-signer-state.js'
import type { QueuedTransaction } from './transaction-selection.js'

/**
 * The minimum time that a client waits before it resubmits a transaction to another signer. When
 * this signer checks whether a new transaction is already in another signer's batch, it can
 * therefore skip batches that arrived more recently than this.
 */
const MIN_CLIENT_RETRY_MS = 250

/** Another signer's batch that has not been executed yet. */
interface RemoteBatch {
  id: Id
  initiator: number
  since: number
  txIds: readonly Id[]
  lookup?: ReadonlySet<Id>
}

export class TransactionQueue {
  /** The queued transactions, in arrival order. */
  waiting: QueuedTransaction[] = []
  /** The approximate total size of the queued transactions, in bytes. */
  bytes = 0
  /**
   * Maps the id of each unexecuted transaction to its queue entry, or to undefined once the
   * transaction is in a batch.
   */
  #open = new Map<Id, QueuedTransaction | undefined>()
  /** The unexecuted batches of other signers, in arrival order. */
  readonly #remoteBatches = new Map<Id, RemoteBatch>()
  /** The queued transactions that are also in another signer's batch, mapped to that batch. */
  readonly #inRemoteBatch = new Map<QueuedTransaction, RemoteBatch>()
  /** The signers whose batches withhold nothing, because one of them was untimely (BATCH-13). */
  readonly #untimelyRoots = new Set<number>()

  constructor(private readonly ctx: SignerContext) {}

  /** Whether a transaction is queued or is in one of this signer's unexecuted batches. */
  has(txId: Id): boolean {
    return this.#open.has(txId)
  }

  add(txId: Id, transaction: Transaction): void {
    const waiting = { transaction, since: this.ctx.now }
    this.#open.set(txId, waiting)
    this.waiting.push(waiting)
    this.bytes += sizeOf(transaction)
    const remoteBatch = this.#findRemoteBatchWith(txId)
    if (remoteBatch) this.#withhold(waiting, remoteBatch)
  }

  /** The transaction now waits for that batch, whose root signer may hang (BATCH-13). */
  #withhold(waiting: QueuedTransaction, remoteBatch: RemoteBatch): void {
    this.#inRemoteBatch.set(waiting, remoteBatch)
    this.ctx.upcalls.ballots.onBlocking(remoteBatch.id, false)
  }

  /**
   * Queues transactions of an untimely or abandoned batch again, ahead of later submissions. They
   * do not overtake a reconfiguration, which could otherwise wait indefinitely.
   */
  requeue(transactions: ReadonlyMap<Id, Transaction>): void {
    const requeued = [...transactions].map(([txId, transaction]) => {
      const waiting: QueuedTransaction = { transaction, since: this.ctx.now, isRequeued: true }
      this.#open.set(txId, waiting)
      this.bytes += sizeOf(transaction)
      return waiting
    })
    const last = this.waiting.findLastIndex((one) => one.isRequeued || isReconfiguration(one.transaction.deps))
    this.waiting.splice(last + 1, 0, ...requeued)
  }

  #findRemoteBatchWith(txId: Id): RemoteBatch | undefined {
    for (const remoteBatch of this.#remoteBatches.values()) {
      if (remoteBatch.since > this.ctx.now - MIN_CLIENT_RETRY_MS) return undefined
      remoteBatch.lookup ??= new Set(remoteBatch.txIds)
      if (remoteBatch.lookup.has(txId)) return remoteBatch
    }
    return undefined
  }

  /** Removes transactions from the queue, for example because they were put into a batch. */
  remove(gone: ReadonlySet<QueuedTransaction>): void {
    if (gone.size === 0) return
    this.waiting = this.waiting.filter((waiting) => !gone.has(waiting))
    for (const waiting of gone) {
      this.bytes -= sizeOf(waiting.transaction)
      this.#inRemoteBatch.delete(waiting)
    }
  }

  /**
   * Drops the given transactions from the queue. Returns the ids of the dropped transactions,
   * except those that another signer has put into a batch and that may therefore still be executed.
   * A requeued transaction stays, because a restart would queue it again. So does a
   * reconfiguration, or a client could pause this signer with it again and again (EPOCH-12).
   */
  withdraw(txIds: readonly Id[]): Id[] {
    const gone = new Set<QueuedTransaction>()
    const unseen = txIds.filter((txId) => {
      const waiting = this.#open.get(txId)
      if (!waiting || waiting.isRequeued || isReconfiguration(waiting.transaction.deps)) return false
      this.#open.delete(txId)
      gone.add(waiting)
      return !this.#inRemoteBatch.has(waiting)
    })
    this.remove(gone)
    return unseen
  }

  /** Notes which transactions a newly admitted batch contains. */
  onBatchArrived({ id, initiator, txIds }: Batch): void {
    if (initiator === this.ctx.self) {
      for (const txId of txIds) this.#open.set(txId, undefined)
      return
    }
    if (!this.ctx.rules.proposedOnce) return
    const remoteBatch = { id, initiator, since: this.ctx.now, txIds }
    this.#remoteBatches.set(id, remoteBatch)
    for (const txId of this.waiting.length > 0 ? txIds : []) {
      const waiting = this.#open.get(txId)
      if (waiting) this.#withhold(waiting, remoteBatch)
    }
  }

  onBatchesExecuted(executed: readonly ExecutedBatch[]): void {
    const done = new Set<QueuedTransaction>()
    for (const { batch, value } of executed) {
      if (value.untimely) {
        this.#onUntimelyBatch(batch)
        continue
      }
      this.#remoteBatches.delete(batch.id)
      const isOwn = batch.initiator === this.ctx.self
      for (const txId of isOwn || this.waiting.length > 0 ? batch.txIds : []) {
        const waiting = this.#open.get(txId)
        if (waiting) done.add(waiting)
        // If another signer's batch executed a transaction that is also in one of this signer's
        // batches, keep tracking the transaction until this signer's batch is executed too.
        if (isOwn || waiting) this.#open.delete(txId)
      }
    }
    this.remove(done)
    this.#open = renewIfEmpty(this.#open)
  }

  /** Stops tracking a batch that executed nothing, but keeps its transactions that are queued. */
  #onUntimelyBatch({ id, initiator, txIds }: Batch): void {
    const remoteBatch = this.#remoteBatches.get(id)
    this.#remoteBatches.delete(id)
    if (remoteBatch) this.#untimelyRoots.add(initiator)
    for (const [waiting, other] of this.#inRemoteBatch) if (other === remoteBatch) this.#inRemoteBatch.delete(waiting)
    if (initiator === this.ctx.self) for (const txId of txIds) if (!this.#open.get(txId)) this.#open.delete(txId)
  }

  /**
   * Returns the queued transactions that may be proposed now, and the time (`later`) at which to
   * check the remaining transactions again. A transaction is withheld if a connected signer has
   * already put it into a batch, but for at most one recovery timeout.
   */
  proposable(): { proposable: readonly QueuedTransaction[]; later: number | undefined } {
    if (this.#inRemoteBatch.size === 0) return { proposable: this.waiting, later: undefined }
    const { now, manifest, connected, timeoutFactor: slowness } = this.ctx
    const maxWaitMs = slowness * manifest.timing.recoveryTimeoutMs
    let later = now + manifest.timing.recoveryTimeoutMs
    for (const [waiting, { initiator, since }] of this.#inRemoteBatch) {
      const isAwaited = connected.has(initiator) && !this.#untimelyRoots.has(initiator)
      if (now >= since + maxWaitMs || !isAwaited) this.#inRemoteBatch.delete(waiting)
      else later = Math.min(later, since + maxWaitMs)
    }
    return {
      proposable: this.waiting.filter((waiting) => !this.#inRemoteBatch.has(waiting)),
      later: this.#inRemoteBatch.size > 0 ? later : undefined,
    }
  }
}
