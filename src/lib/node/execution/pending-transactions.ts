/**
 * Tracks the transactions that a node knows but has not executed: transactions in received batches,
 * transactions that clients submitted, and the most recently rejected transactions.
 */

import type { Id } from '../../base/bytes.js'
import { renewIfEmpty } from '../../base/collections.js'
import type { ExpiryDetail } from '../../base/errors.js'
import type { ArrivalPool } from '../../protocol/core/fair/arrival-pool.js'
import { isReconfiguration } from '../../protocol/model/dependency-keys.js'
import type { Batch } from '../../protocol/model/transaction.js'
import { notifyWaiters, type TrackedTransaction, TransactionWaiters } from './waiting-clients.js'

/** How many recent rejections are remembered for clients that query the transaction again. */
const MAX_REJECTIONS = 1000

export interface RecentRejection {
  reason: string
  detail: ExpiryDetail | undefined
}

export class PendingTransactions {
  readonly #isExecuted: (txId: Id) => boolean
  readonly #isOrdered: (txId: Id) => boolean
  /**
   * The received but unexecuted batches, with their transactions. A transaction may be in several
   * batches. `lookup` is built on first use.
   */
  #batches = new Map<Id, { txIds: readonly Id[]; since: number; lookup?: ReadonlySet<Id> }>()
  readonly #waiters = new TransactionWaiters()
  readonly #rejected = new Map<Id, RecentRejection>()
  /** When a reconfiguration last stopped being pending, by the clock of `performance.now()`. */
  reconfiguredAt = performance.now()
  /**
   * With fair order, a signer also holds copies and relayed transactions, which only this lists.
   */
  arrivalPool: () => ArrivalPool | undefined = () => undefined
  /** After a restart, a signer proposes transactions again that no client has submitted since. */
  isHeldByProposer: (txId: Id) => boolean = () => false

  /** `isOrdered` covers the transactions of batches that wait in the execution backlog. */
  constructor(isExecuted: (txId: Id) => boolean, isOrdered: (txId: Id) => boolean = () => false) {
    this.#isOrdered = isOrdered
    this.#isExecuted = isExecuted
  }

  /** The pending batches, each with the time of its arrival or of the start of its execution. */
  get batches(): ReadonlyMap<Id, { txIds: readonly Id[]; since: number }> {
    return this.#batches
  }

  /** Called when a batch has arrived. */
  onBatchArrived(batch: Batch): void {
    this.#batches.set(batch.id, { txIds: batch.txIds, since: performance.now() })
    if (this.#rejected.size > 0) for (const txId of batch.txIds) this.#rejected.delete(txId)
  }

  /**
   * Called when a batch is executed or will never be executed. With a `reason`, its unexecuted
   * transactions are rejected; without one, they may still be executed in other batches.
   */
  onBatchRemoved({ id, txIds, keys }: Batch, reason?: string): void {
    this.#batches.delete(id)
    this.#batches = renewIfEmpty(this.#batches)
    if (isReconfiguration(keys)) this.reconfiguredAt = performance.now()
    if (reason !== undefined) for (const txId of txIds) if (!this.#isExecuted(txId)) this.reject(txId, reason)
  }

  /**
   * Records that a client submitted a transaction to this node. `isDetached` means that the client
   * does not wait for the execution.
   */
  submit(txId: Id, now: number, isDetached = false): void {
    // An upgrade may have made the transaction valid.
    if (this.#rejected.size > 0) this.#rejected.delete(txId)
    this.#waiters.submit(txId, now, isDetached)
  }

  /** Repeats `submit` for an admitted transaction if a copy was rejected meanwhile (CLIENT-19). */
  onAdmitted(txId: Id, now: number, isDetached: boolean): void {
    if (this.#rejected.size > 0 && this.#rejected.has(txId)) this.submit(txId, now, isDetached)
  }

  /**
   * Whether every client that submitted the transaction to this node waited for it and has since
   * given up.
   */
  isAbandoned(txId: Id): boolean {
    return this.#waiters.isAbandoned(txId)
  }

  /**
   * Called when a client submits a known transaction. Wakes its waiters if it is already executed.
   */
  onResubmitted(txId: Id): void {
    if (this.#isExecuted(txId)) this.endWaits(txId)
  }

  reject(txId: Id, reason: string, detail?: ExpiryDetail): void {
    const [oldest] = this.#rejected.size >= MAX_REJECTIONS ? this.#rejected.keys() : []
    if (oldest !== undefined) this.#rejected.delete(oldest)
    this.#rejected.set(txId, { reason, detail })
    this.endWaits(txId)
  }

  /** The ids of the transactions for which a client is waiting. */
  waitedFor(): Id[] {
    return this.#waiters.waitedFor()
  }

  /** Wakes the clients that wait for a transaction, whether or not it is executed. */
  endWaits(txId: Id): void {
    const tracked = this.#waiters.take(txId)
    if (tracked) notifyWaiters(tracked)
  }

  /** Stops tracking a submitted transaction that the signer did not accept. */
  drop(txId: Id): void {
    if (this.#waiters.isSubmitted(txId) && !this.#batchWith(txId)) this.#waiters.drop(txId)
  }

  /**
   * Marks a transaction as executed. Pass the result to `notifyWaiters` once the whole batch is
   * executed.
   */
  markExecuted(txId: Id): TrackedTransaction | undefined {
    if (this.#rejected.size > 0) this.#rejected.delete(txId)
    return this.#waiters.take(txId)
  }

  /**
   * Returns the batch that contains a pending transaction, null if the transaction is not yet in a
   * batch or its batch waits in the execution backlog, or undefined if it is not pending.
   */
  batchOf(txId: Id): Id | null | undefined {
    return this.#batchWith(txId) ?? (this.#waiters.isSubmitted(txId) || this.#isHeld(txId) ? null : undefined)
  }

  /**
   * Whether a transaction is queued or in a batch. A submitted one need not be: its client may have
   * withdrawn it while it was in the batch of another signer, which then executed nothing.
   */
  isUnderway(txId: Id): boolean {
    return this.#batchWith(txId) !== undefined || this.#isHeld(txId)
  }

  #isHeld(txId: Id): boolean {
    if (this.arrivalPool()?.get(txId) !== undefined) return true
    return (this.#isOrdered(txId) || this.isHeldByProposer(txId)) && !this.#isExecuted(txId)
  }

  #batchWith(txId: Id): Id | undefined {
    if (this.#isExecuted(txId)) return undefined
    for (const [batchId, batch] of this.#batches) {
      batch.lookup ??= new Set(batch.txIds)
      if (batch.lookup.has(txId)) return batchId
    }
    return undefined
  }

  /** Returns the reason why a transaction was recently rejected, unless it is pending now. */
  rejectionReason(txId: Id): string | undefined {
    return this.rejectionOf(txId)?.reason
  }

  rejectionOf(txId: Id): RecentRejection | undefined {
    return this.#rejected.has(txId) && this.batchOf(txId) === undefined ? this.#rejected.get(txId) : undefined
  }

  /** Whether a transaction is pending or was recently rejected. */
  has(txId: Id): boolean {
    return this.#rejected.has(txId) || this.batchOf(txId) !== undefined
  }

  /** Returns the ids of all pending transactions, whether or not they are in a batch. */
  all(): Set<Id> {
    const waiting = new Set(
      [...this.#batches.values()].flatMap(({ txIds }) => txIds).filter((txId) => !this.#isExecuted(txId)),
    )
    for (const txId of this.#waiters.submitted()) waiting.add(txId)
    for (const { txId } of this.arrivalPool()?.arrivals ?? []) waiting.add(txId)
    return waiting
  }

  /** Yields the ids of the pending and rejected transactions that start with a prefix. */
  *idsWithPrefix(prefix: string): Iterable<Id> {
    for (const known of [this.all(), this.#rejected])
      for (const txId of known.keys()) if (txId.startsWith(prefix)) yield txId
  }

  /** The number of pending transactions that clients submitted to this node. */
  get submitted(): number {
    return this.#waiters.submittedCount
  }

  /** Whether a client is waiting for any transaction. */
  get hasWaiters(): boolean {
    return this.#waiters.hasWaiters
  }

  /**
   * Resolves when all given transactions are executed, after `timeoutMs`, or when `signal` aborts.
   * `onProgress` is called with the transactions as they are executed.
   */
  async wait(
    txIds: readonly Id[],
    timeoutMs: number,
    signal?: AbortSignal,
    onProgress?: (txIds: readonly Id[]) => void,
  ): Promise<void> {
    // Check the waiters first because it is cheaper: they never track an executed transaction.
    const missing = new Set(txIds.filter((txId) => this.#waiters.has(txId) || !this.#isExecuted(txId)))
    if (onProgress && missing.size < txIds.length) onProgress(txIds.filter((txId) => !missing.has(txId)))
    if (missing.size > 0 && timeoutMs > 0 && !signal?.aborted)
      await this.#waiters.wait(missing, timeoutMs, signal, onProgress)
  }
}
