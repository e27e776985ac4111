/** Enforces the rate limit of each token. A count restarts when the access file is reloaded. */
import { HttpError } from './request-validation.js'
import type { KnownToken } from './token-file.js'

/** A token may use its allowance for this many milliseconds in a single burst. */
const BURST_MS = 1000

/** A token, or a share of its limit. `subject` names a share's holder in errors. */
export type RateLimit = Pick<KnownToken, 'perSecond'> & { subject?: string }

/** A token in debt is refused with an `HttpError` of status 429, and nothing is counted. */
export class TokenRateLimiter {
  /** For each token, the time at which its requests so far are paid off at its allowed rate. */
  readonly #until = new WeakMap<RateLimit, number>()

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

  /** Counts one request against several limits. If one is reached, returns its error instead. */
  chargeAll(limits: readonly RateLimit[]): HttpError | undefined {
    for (const limit of limits) {
      const refusal = this.#refusalOf(limit, 0)
      if (refusal) return refusal
    }
    for (const limit of limits) this.#add(limit, 1)
    return undefined
  }

  #charge(caller: RateLimit, count: number, paid: number): void {
    const refusal = this.#refusalOf(caller, paid)
    if (refusal) throw refusal
    this.#add(caller, count - paid)
  }

  #refusalOf(limit: RateLimit, paid: number): HttpError | undefined {
    const { perSecond, subject = 'this token' } = limit
    if (!perSecond) return undefined
    const afterMs = (this.#until.get(limit) ?? 0) - this.now() - BURST_MS
    if (afterMs <= paid * (1000 / perSecond)) return undefined
    return new HttpError(
      429,
      `${subject} is limited to ${perSecond} requests and transactions per second: wait ${Math.ceil(afterMs)} ms`,
      { 'retry-after': String(Math.ceil(afterMs / 1000)) },
      { code: 'BUSY', afterMs },
    )
  }

  #add(limit: RateLimit, count: number): void {
    if (!limit.perSecond) return
    this.#until.set(limit, Math.max(this.now(), this.#until.get(limit) ?? 0) + count * (1000 / limit.perSecond))
  }
}
