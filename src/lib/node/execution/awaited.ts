/**
 * Transactions that are not executed yet and that clients here handed in or asked for. Owns the
 * waits and their end; `executor.ts` knows what is executed.
 */
import type { Id } from '../../base/bytes.js'

/** A wait for some transactions. */
interface Waiter {
  /** How many of them are not executed yet. */
  missing: number
  /**
   * Called with the transactions that ended since the last call, once all that end together have.
   */
  heard: ((txIds: readonly Id[]) => void) | undefined
  ended: Id[]
  end(): void
}

/** A transaction that is awaited, or was handed in here. */
export interface AwaitedOne {
  readonly txId: Id
  /** When a client handed it in at this signer. */
  submitted: number | undefined
  /** Whether a client handed it in without waiting for its execution. */
  isLeft: boolean
  waiters: Waiter[]
}

export class Awaited {
  /** One table for both kinds, for each executed transaction is looked up here. */
  readonly #all = new Map<Id, AwaitedOne>()
  /** How many of these were handed in here, and how many are awaited. */
  #submitted = 0
  #waited = 0

  has(txId: Id): boolean {
    return this.#all.has(txId)
  }

  /** Whether a client handed this transaction in here. */
  isSubmitted(txId: Id): boolean {
    return this.#all.get(txId)?.submitted !== undefined
  }

  /** All transactions that clients handed in here. */
  *submitted(): Iterable<Id> {
    for (const [txId, { submitted }] of this.#all) if (submitted !== undefined) yield txId
  }

  get submittedCount(): number {
    return this.#submitted
  }

  /** Whether any transaction is awaited. */
  get isAnyWaited(): boolean {
    return this.#waited > 0
  }

  /** Whether all clients that handed a transaction in here waited, and none does any more. */
  isGivenUp(txId: Id): boolean {
    const one = this.#all.get(txId)
    return one?.submitted !== undefined && !one.isLeft && one.waiters.length === 0
  }

  /** A client handed this transaction in here. `isLeft`: it does not wait for the execution. */
  submit(txId: Id, now: number, isLeft: boolean): void {
    const one = this.#all.get(txId)
    if (one && isLeft) one.isLeft = true
    if (one?.submitted !== undefined) return
    this.#submitted++
    if (one) one.submitted = now
    else this.#all.set(txId, { txId, submitted: now, isLeft, waiters: [] })
  }

  /** Forgets that it was handed in here. Those who wait for it go on waiting. */
  drop(txId: Id): void {
    const one = this.#all.get(txId)
    if (one?.submitted === undefined) return
    one.submitted = undefined
    this.#submitted--
    if (one.waiters.length === 0) this.#all.delete(txId)
  }

  /** Takes a transaction out, for it is executed. The waits for it end when `end` is called. */
  take(txId: Id): AwaitedOne | undefined {
    const one = this.#all.get(txId)
    if (!one) return undefined
    this.#all.delete(txId)
    if (one.submitted !== undefined) this.#submitted--
    if (one.waiters.length > 0) this.#waited--
    return one
  }

  /**
   * Resolves when all of these were taken and ended, after `timeoutMs`, or when `signal` aborts.
   * `heard`: called with them as they end.
   */
  async wait(
    txIds: ReadonlySet<Id>,
    timeoutMs: number,
    signal?: AbortSignal,
    heard?: (txIds: readonly Id[]) => void,
  ): Promise<void> {
    await new Promise<void>((resolve) => {
      const waiter: Waiter = {
        missing: txIds.size,
        heard,
        ended: [],
        end: () => {
          clearTimeout(timer)
          signal?.removeEventListener('abort', waiter.end)
          if (waiter.missing > 0) for (const txId of txIds) this.#forget(txId, waiter)
          resolve()
        },
      }
      const timer = setTimeout(waiter.end, timeoutMs)
      signal?.addEventListener('abort', waiter.end)
      for (const txId of txIds) {
        const one = this.#all.get(txId)
        if (!one?.waiters.length) this.#waited++
        if (one) one.waiters.push(waiter)
        else this.#all.set(txId, { txId, submitted: undefined, isLeft: false, waiters: [waiter] })
      }
    })
  }

  #forget(txId: Id, gone: Waiter): void {
    const one = this.#all.get(txId)
    const at = one?.waiters.indexOf(gone) ?? -1
    if (!one || at < 0) return
    one.waiters.splice(at, 1)
    if (one.waiters.length > 0) return
    this.#waited--
    if (one.submitted === undefined) this.#all.delete(txId)
  }
}

/** Ends the waits for a transaction; those with other transactions go on for these. */
export function end({ txId, waiters }: AwaitedOne): void {
  for (const waiter of waiters) {
    if (waiter.heard && waiter.ended.push(txId) === 1) queueMicrotask(() => tell(waiter))
    if (--waiter.missing === 0) waiter.end()
  }
}

function tell(waiter: Waiter): void {
  const { ended } = waiter
  waiter.ended = []
  waiter.heard?.(ended)
}
