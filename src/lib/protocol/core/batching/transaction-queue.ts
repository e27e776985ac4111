/**
 * Tracks the transactions submitted to this signer until they are executed (protocol/batches.md,
 * *Transactions and batches*). A client may submit the same transaction to two signers. If the
 * other signer has already put the transaction into a batch, this signer delays its own copy to
 * avoid proposing a duplicate. `remote-batches.ts` decides for how long.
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
import { MIN_CLIENT_RETRY_MS, RemoteBatches } from './remote-batches.js'
import type { QueuedTransaction } from './transaction-selection.js'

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
  readonly #remote: RemoteBatches

  constructor(private readonly ctx: SignerContext) {
    this.#remote = new RemoteBatches(ctx)
  }

  /** Whether a transaction is queued or is in one of this signer's unexecuted batches. */
  has(txId: Id): boolean {
    return this.#open.has(txId)
  }

  add(txId: Id, transaction: Transaction): void {
    const waiting = { transaction, since: this.ctx.now }
    this.#open.set(txId, waiting)
    this.waiting.push(waiting)
    this.bytes += sizeOf(transaction)
    this.#remote.onQueued(txId, waiting)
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
      this.#remote.onQueued(txId, waiting)
      return waiting
    })
    const last = this.waiting.findLastIndex((one) => one.isRequeued || isReconfiguration(one.transaction.deps))
    this.waiting.splice(last + 1, 0, ...requeued)
  }

  /** Removes transactions from the queue, for example because they were put into a batch. */
  remove(gone: ReadonlySet<QueuedTransaction>): void {
    if (gone.size === 0) return
    this.waiting = this.waiting.filter((waiting) => !gone.has(waiting))
    for (const waiting of gone) {
      this.bytes -= sizeOf(waiting.transaction)
      this.#remote.onDequeued(waiting)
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
      return !this.#remote.contains(txId)
    })
    this.remove(gone)
    return unseen
  }

  /** Notes which transactions a newly admitted batch contains. */
  onBatchArrived(batch: Batch): void {
    if (batch.initiator === this.ctx.self) for (const txId of batch.txIds) this.#open.set(txId, undefined)
    else if (this.ctx.rules.proposedOnce) {
      const queued = this.waiting.length > 0 ? batch.txIds.flatMap((txId) => this.#open.get(txId) ?? []) : []
      this.#remote.onBatchArrived(batch, queued)
    }
  }

  onBatchesExecuted(executed: readonly ExecutedBatch[]): void {
    const done = new Set<QueuedTransaction>()
    for (const { batch, value } of executed) {
      this.#remote.onBatchExecuted(batch.id, Boolean(value.untimely))
      if (value.untimely) {
        this.#onUntimelyBatch(batch)
        continue
      }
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
  #onUntimelyBatch({ initiator, txIds }: Batch): void {
    if (initiator === this.ctx.self) for (const txId of txIds) if (!this.#open.get(txId)) this.#open.delete(txId)
  }

  /**
   * Returns the queued transactions that may be proposed now, and the time (`later`) at which to
   * check the remaining ones again.
   */
  proposable(): { proposable: readonly QueuedTransaction[]; later: number | undefined } {
    const { now, waitingSince = now } = this.ctx
    // The batch that a wait is for may be decided already, by a certificate in the backlog.
    const handledUntil = Math.min(now, waitingSince)
    const { withheld, later } = this.#remote.findWithheld(handledUntil)
    const proposable = withheld.size === 0 ? this.waiting : this.waiting.filter((waiting) => !withheld.has(waiting))
    // Submissions overtake the backlog. In a starved process, each signer that a client turns to
    // would propose the transaction, although the first batch with it is among the waiting messages (BATCH-16).
    const dueAt = (proposable[0]?.since ?? handledUntil) - MIN_CLIENT_RETRY_MS
    return dueAt > handledUntil ? { proposable: [], later: dueAt } : { proposable, later }
  }
}
