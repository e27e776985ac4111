/**
 * Bounds the calls of the state machine that one caller has in flight, by what its calls have
 * recently cost (reference/limits.md, *Shares of tokens*). Further calls wait in the `WaitingLine`.
 */
import { invariant } from '../../../base/errors.js'

/** A caller that has been quiet has at most this many calls in flight. */
const FIRST_WINDOW = 4
const WINDOW_HALF_LIFE_MS = 10_000
/** The average cost follows about this many calls. */
const AVERAGED_CALLS = 64
/** After a call of this length, the next ones are expected to be as slow, whatever the average. */
const SLOW_MS = 50
/** A longer call, or a pause of the process, would hold the caller back long after it. */
const MAX_COUNTED_MS = 1000
const MAX_REST_MS = 10_000
/**
 * While the calls in flight turn out to need more than `backlogMs`, each keeps the window from
 * growing for `factor` times its duration. A caller could otherwise repeat that at once.
 */
const OVERRUN = { backlogMs: 10_000, factor: 20 }
/**
 * A quota of work can be saved up for `savedMs`. Cheap transactions say nothing about the next ones,
 * so it also bounds the number in flight, as if each took `assumedMs`.
 */
const QUOTA = { savedMs: 10_000, assumedMs: 12.5 }

export class WorkAllowance {
  /** How long the calls of one second may take, or 0 for no limit. */
  quotaMs = 0
  /** The number of its calls in the waiting line, which keeps it up to date. */
  waiting = 0
  /** The time at which the quota covers the calls so far. */
  #paidAt = Number.NEGATIVE_INFINITY
  /** The average duration of the latest calls. */
  #costMs = 0
  #measured = 0
  /** The duration of the latest call, if it was slow. A new caller begins with a single call. */
  #slowMs = MAX_COUNTED_MS
  #inFlight = 0
  /**
   * Grows only while it holds calls back. A caller could otherwise show a few cheap transactions,
   * and then have a thousand endless loops admitted at their price.
   */
  readonly #window = new FadingSum(WINDOW_HALF_LIFE_MS)
  #frozenUntil = 0
  #restsUntil = 0
  readonly #recentRestsMs = new FadingSum(MAX_REST_MS)

  /** `budgetMs` returns how long the calls in flight should take together. */
  constructor(private readonly budgetMs: () => number) {}

  get isIdle(): boolean {
    return this.#inFlight === 0 && this.waiting === 0
  }

  /** Each of these calls must lead to `finish`. */
  start(count: number): void {
    this.#inFlight += count
  }

  /** Ends a call, which has no duration if it did not run. */
  finish(durationMs?: number): void {
    invariant(this.#inFlight > 0, 'a call ends that has not started')
    this.#inFlight--
    if (durationMs !== undefined) {
      if (this.quotaMs > 0) this.#pay(durationMs)
      this.#slowMs = durationMs >= SLOW_MS ? durationMs : 0
      this.#measured = Math.min(this.#measured + 1, AVERAGED_CALLS)
      this.#costMs += (Math.min(durationMs, MAX_COUNTED_MS) - this.#costMs) / this.#measured
      const eachMs = Math.min(durationMs, this.#costMs)
      if (eachMs * this.#inFlight > OVERRUN.backlogMs)
        this.#frozenUntil = Math.max(this.#frozenUntil, performance.now()) + OVERRUN.factor * eachMs
    }
    const mayGrow = this.waiting > 0 && performance.now() >= this.#frozenUntil
    if (mayGrow && FIRST_WINDOW + this.#window.value < this.#affordable) this.#window.add(2)
  }

  /** Starts no call for a while. The first rest is waived, because the process may just have paused. */
  rest(restMs: number): void {
    const dueMs = Math.min(restMs, this.#recentRestsMs.value, MAX_REST_MS)
    this.#restsUntil = Math.max(this.#restsUntil, performance.now() + dueMs)
    this.#recentRestsMs.add(restMs)
  }

  explainWait(): string {
    const cost = this.#measured > 0 ? `, which have recently taken ${this.#costMs.toFixed(1)} ms each` : ''
    return `this token has used its share of the state machine for earlier transactions${cost}; send fewer at a time, or try again later`
  }

  /** The debt is limited, because all guests wait for that of one. */
  #pay(durationMs: number): void {
    const now = performance.now()
    const paidAt = Math.max(this.#paidAt, now - QUOTA.savedMs) + (1000 * durationMs) / this.quotaMs
    this.#paidAt = Math.min(paidAt, now + MAX_REST_MS)
  }

  get #affordable(): number {
    return Math.max(1, Math.floor(this.budgetMs() / Math.max(this.#costMs, this.#slowMs)))
  }

  /** How many further calls may start now. It can be negative. */
  get room(): number {
    if (performance.now() < Math.max(this.#restsUntil, this.#paidAt)) return 0
    const byQuota = this.quotaMs > 0 ? Math.ceil(this.quotaMs / QUOTA.assumedMs) : Number.POSITIVE_INFINITY
    return Math.min(FIRST_WINDOW + Math.round(this.#window.value), this.#affordable, byQuota) - this.#inFlight
  }
}

/** A sum in which older amounts count less. */
export class FadingSum {
  #sum = 0
  #at = performance.now()

  constructor(private readonly halfLifeMs: number) {}

  get value(): number {
    return this.add(0)
  }

  add(amount: number): number {
    const now = performance.now()
    this.#sum = this.#sum * 0.5 ** ((now - this.#at) / this.halfLifeMs) + amount
    this.#at = now
    return this.#sum
  }
}
