/** Enforces the rate limit of each token. A count restarts when the access file is reloaded. */
import { HttpError } from './request-validation.js'
import type { KnownToken } from './token-file.js'

/** A token may use its allowance for this many milliseconds in a single burst. */
const BURST_MS = 1000

type Caller = Pick<KnownToken, 'perSecond'>

/** Its methods throw an `HttpError` with status 429, and count nothing, if a token is in debt. */
export class TokenRateLimiter {
  /** For each token, the time at which its requests so far are paid off at its allowed rate. */
  readonly #until = new WeakMap<Caller, number>()

  constructor(private readonly now: () => number = () => performance.now()) {}

  /** Counts a request when its headers arrive. */
  admitRequest(caller: Caller): void {
    this.#charge(caller, 1, 0)
  }

  /**
   * Counts the transactions of an admitted request, which has paid for one of them. The limit is
   * checked again, so that the debt is at most one request. Otherwise a caller could have a burst
   * of requests admitted, then send a full body for each, and lock the token out for many minutes.
   */
  admitTransactions(caller: Caller, count: number): void {
    if (count > 1) this.#charge(caller, count, 1)
  }

  #charge(caller: Caller, count: number, paid: number): void {
    if (!caller.perSecond) return
    const [now, eachMs] = [this.now(), 1000 / caller.perSecond]
    const until = Math.max(now, this.#until.get(caller) ?? 0)
    const afterMs = until - now - BURST_MS
    if (afterMs > paid * eachMs)
      throw new HttpError(
        429,
        `this token is limited to ${caller.perSecond} requests and transactions per second: wait ${Math.ceil(afterMs)} ms`,
        { 'retry-after': String(Math.ceil(afterMs / 1000)) },
        { code: 'BUSY', afterMs },
      )
    this.#until.set(caller, until + (count - paid) * eachMs)
  }
}
