/**
 * Tracks the unexecuted transactions that clients submitted to this node or are waiting for, and
 * wakes the waiting clients. `executor.ts` decides when a transaction is executed.
 */
import type { Id } from '../../base/bytes.js'
import { renewIfEmpty } from '../../base/collections.js'

/** One caller that waits for a set of transactions. */
interface Waiter {
  /** The number of the waiter's transactions that are not yet executed. */
  missing: number
  /**
   * Called with the transactions that finished since the last call. Transactions that finish
   * together are reported in one call.
   */
  onProgress: ((txIds: readonly Id[]) => void) | undefined
  finished: Id[]
  end(): void
}

/** A transaction that a client submitted to this node, or that a client is waiting for. */
export interface TrackedTransaction {
  readonly txId: Id
  /** When a client submitted the transaction to this signer; undefined if no client did. */
  submittedAt: number | undefined
  /** Whether a client submitted the transaction without waiting for its execution. */
  isDetached: boolean
  waiters: Waiter[]
}

export class TransactionWaiters {
  /**
   * Submitted and waited-for transactions share one map, because every executed transaction must be
   * looked up.
   */
  #transactions = new Map<Id, TrackedTransaction>()
  /** The number of transactions submitted to this node, and the number that have waiters. */
  #submittedCount = 0
  #waitedForCount = 0

  has(txId: Id): boolean {
    return this.#transactions.has(txId)
  }

  /** Whether a client submitted this transaction to this node. */
  isSubmitted(txId: Id): boolean {
    return this.#transactions.get(txId)?.submittedAt !== undefined
  }

  /** The ids of all unexecuted transactions that clients submitted to this node. */
  *submitted(): Iterable<Id> {
    for (const [txId, { submittedAt: submitted }] of this.#transactions) if (submitted !== undefined) yield txId
  }

  /** The ids of the transactions for which a client is waiting. */
  waitedFor(): Id[] {
    return [...this.#transactions.values()].flatMap(({ txId, waiters }) => (waiters.length > 0 ? [txId] : []))
  }

  get submittedCount(): number {
    return this.#submittedCount
  }

  /** Whether a client is waiting for any transaction. */
  get hasWaiters(): boolean {
    return this.#waitedForCount > 0
  }

  /**
   * Whether every client that submitted the transaction to this node waited for it and has since
   * given up.
   */
  isAbandoned(txId: Id): boolean {
    const tracked = this.#transactions.get(txId)
    return tracked?.submittedAt !== undefined && !tracked.isDetached && tracked.waiters.length === 0
  }

  /**
   * Records that a client submitted a transaction to this node. `isDetached` means that the client
   * does not wait for the execution.
   */
  submit(txId: Id, now: number, isDetached: boolean): void {
    const tracked = this.#transactions.get(txId)
    if (tracked && isDetached) tracked.isDetached = true
    if (tracked?.submittedAt !== undefined) return
    this.#submittedCount++
    if (tracked) tracked.submittedAt = now
    else this.#transactions.set(txId, { txId, submittedAt: now, isDetached, waiters: [] })
  }

  /**
   * Removes the record that the transaction was submitted to this node. Its waiters keep waiting.
   */
  drop(txId: Id): void {
    const tracked = this.#transactions.get(txId)
    if (tracked?.submittedAt === undefined) return
    tracked.submittedAt = undefined
    this.#submittedCount--
    if (tracked.waiters.length === 0) this.#transactions.delete(txId)
  }

  /** Stops tracking a finished transaction and returns it. Pass the result to `notifyWaiters`. */
  take(txId: Id): TrackedTransaction | undefined {
    // Most signers track nothing, and even a lookup in an empty map hashes the id.
    const tracked = this.#transactions.size > 0 && this.#transactions.get(txId)
    if (!tracked) return undefined
    this.#transactions.delete(txId)
    this.#transactions = renewIfEmpty(this.#transactions)
    if (tracked.submittedAt !== undefined) this.#submittedCount--
    if (tracked.waiters.length > 0) this.#waitedForCount--
    return tracked
  }

  /**
   * Resolves when all given transactions have finished, after `timeoutMs`, or when `signal` aborts.
   * `onProgress` is called with the transactions as they finish.
   */
  async wait(
    txIds: ReadonlySet<Id>,
    timeoutMs: number,
    signal?: AbortSignal,
    onProgress?: (txIds: readonly Id[]) => void,
  ): Promise<void> {
    await new Promise<void>((resolve) => {
      const waiter: Waiter = {
        missing: txIds.size,
        onProgress,
        finished: [],
        end: () => {
          clearTimeout(timer)
          signal?.removeEventListener('abort', waiter.end)
          if (waiter.missing > 0) for (const txId of txIds) this.#removeWaiter(txId, waiter)
          resolve()
        },
      }
      const timer = setTimeout(waiter.end, timeoutMs)
      signal?.addEventListener('abort', waiter.end)
      for (const txId of txIds) {
        const tracked = this.#transactions.get(txId)
        if (!tracked?.waiters.length) this.#waitedForCount++
        if (tracked) tracked.waiters.push(waiter)
        else this.#transactions.set(txId, { txId, submittedAt: undefined, isDetached: false, waiters: [waiter] })
      }
    })
  }

  #removeWaiter(txId: Id, gone: Waiter): void {
    const tracked = this.#transactions.get(txId)
    const at = tracked?.waiters.indexOf(gone) ?? -1
    if (!tracked || at < 0) return
    tracked.waiters.splice(at, 1)
    if (tracked.waiters.length > 0) return
    this.#waitedForCount--
    if (tracked.submittedAt === undefined) this.#transactions.delete(txId)
  }
}

/**
 * Notifies the waiters of a finished transaction. A waiter that has other unfinished transactions
 * keeps waiting.
 */
export function notifyWaiters({ txId, waiters }: TrackedTransaction): void {
  for (const waiter of waiters) {
    if (waiter.onProgress && waiter.finished.push(txId) === 1) queueMicrotask(() => reportProgress(waiter))
    if (--waiter.missing === 0) waiter.end()
  }
}

function reportProgress(waiter: Waiter): void {
  const { finished: ended } = waiter
  waiter.finished = []
  waiter.onProgress?.(ended)
}
