/** Enforces the rate limit of each token. A count restarts when the token's entry changes. */

import { getOrAdd } from '../../../base/collections.js'
import type { Caller } from '../../../system/caller.js'
import { RecentUse } from '../../../system/fair-shares.js'
import type { KnownToken } from '../access/token-file.js'
import { HttpError } from '../request-validation.js'

/** A token may use its allowance for this many milliseconds in a single burst. */
const BURST_MS = 1000
/** Callers are compared over a time that is longer than any debt. */
const REMEMBERED_BURSTS = 5

/** A token, or a share of its limit. `subject` names a share's holder in errors. */
export type RateLimit = Pick<KnownToken, 'perSecond'> & {
  subject?: string | undefined
  unit?: string
  burstMs?: number
  /** Whether callers who do not trust each other count against it. */
  isShared?: boolean
}

export type Charge = readonly [limit: RateLimit, count: number]

/** A token in debt is refused with an `HttpError` of status 429, and nothing is counted. */
export class TokenRateLimiter {
  /** For each token, the time at which its requests so far are paid off at its allowed rate. */
  readonly #until = new WeakMap<RateLimit, number>()
  readonly #recent = new WeakMap<RateLimit, RecentUse>()

  constructor(private readonly now: () => number = () => performance.now()) {}

  /** Counts a request when its headers arrive. */
  admitRequest(caller: RateLimit): void {
    this.#charge(caller, 1, 0)
  }

  /**
   * Counts the transactions of an admitted request, which has paid for one of them. The limit is
   * checked again, so that the debt is at most one request. Otherwise a caller could have a burst
   * of requests admitted, then send a full body for each, and lock the token out for many minutes.
   */
  admitTransactions(caller: RateLimit, count: number): void {
    if (count > 1) this.#charge(caller, count, 1)
  }

  /**
   * Counts against several limits. If one is reached, returns its error instead. A caller who has had
   * less than others may run up a longer debt, which those others then wait for.
   */
  chargeAll(caller: Caller, charges: readonly Charge[]): HttpError | undefined {
    const counts = charges.filter(([{ perSecond }, count]) => perSecond && count > 0)
    for (const [limit, count] of counts) {
      const refusal = this.#refusalOf(limit, 1 - count, caller)
      if (refusal) return refusal
    }
    for (const [limit, count] of counts) {
      this.#add(limit, count)
      if (!limit.isShared) continue
      const periodMs = REMEMBERED_BURSTS * (limit.burstMs ?? BURST_MS)
      getOrAdd(this.#recent, limit, () => new RecentUse(periodMs)).add(caller, count, this.now())
    }
    return undefined
  }

  #charge(caller: RateLimit, count: number, paid: number): void {
    const refusal = this.#refusalOf(caller, paid)
    if (refusal) throw refusal
    this.#add(caller, count - paid)
  }

  #refusalOf(limit: RateLimit, paid: number, caller?: Caller): HttpError | undefined {
    const { perSecond, subject = 'this token', unit = 'requests and transactions', burstMs = BURST_MS } = limit
    if (!perSecond) return undefined
    const debtMs = (this.#until.get(limit) ?? 0) - this.now() - burstMs
    const excessMs = debtMs - paid * (1000 / perSecond)
    if (excessMs <= 0 || (caller && excessMs <= burstMs * (this.#recent.get(limit)?.lagOf(caller) ?? 0)))
      return undefined
    const afterMs = Math.max(debtMs, excessMs)
    return new HttpError(
      429,
      `${subject} is limited to ${perSecond} ${unit} per second: wait ${Math.ceil(afterMs)} ms`,
      { 'retry-after': String(Math.ceil(afterMs / 1000)) },
      { code: 'BUSY', afterMs },
    )
  }

  #add(limit: RateLimit, count: number): void {
    if (!limit.perSecond) return
    this.#until.set(limit, Math.max(this.now(), this.#until.get(limit) ?? 0) + count * (1000 / limit.perSecond))
  }
}
