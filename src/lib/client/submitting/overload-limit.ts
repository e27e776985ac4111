/**
 * Keeps the excess of an overload in the client (OVERLOAD-9, OVERLOAD-10). A call that waits here is not
 * signed yet, and costs almost nothing. Signing and refusing cost more than a cheap transaction does, so the
 * client and the signers could otherwise spend all their time on calls that fail. A call that was never sent
 * also has a definite error, which no signer can give.
 */
import { MusigError, present } from '../../base/errors.js'
import { isOverloadRefusal } from '../connections/retry-policy.js'
import { platform } from '../platform/node.js'

/** The calls in flight should end within this part of the timeout. */
const IN_FLIGHT_PART = 1 / 3
/**
 * They may also take this multiple of the quickest call's time. A distant cluster that needs more than a third
 * of a short timeout would otherwise count as overloaded, and the limit would shrink with every result.
 */
const LATENCY_FACTOR = 1.5
/** A call can wait for this part of its timeout, and still has enough of it left. */
const WAITING_PART = 3 / 5
/** This many calls may be in flight whatever the rate of results, which says little when a burst begins. */
export const FLOOR = { ofService: 1000, ofUser: 10 }
/**
 * Only this part of the floor applies during an overload, and while results arrive although a call is late.
 * Several clients could otherwise bury the signers before the first refusal.
 */
const LOW_FLOOR_PART = 1 / 10
/**
 * A call is late after this part of its timeout. A client with few results then asks a second signer,
 * which doubles the work, so during an overload the calls in flight should end before that.
 */
const LATE_PART = 1 / 5
/** The rate of results covers the last one to two periods. An overload ends after one without any refusal. */
const PERIOD_MS = 2500
/**
 * After a refusal by the signers, the floor is one call for this long, and then doubles in each period. A signer
 * could otherwise keep the limit low by being slow, and a sudden end would begin the overload again.
 */
const ONE_CALL_MS = 60_000
/**
 * The wait during an overload, when a longer one would bring no further results. Without any, a caller
 * that repeats a refused call at once would keep the responses from being read.
 */
const TICK_MS = 100

interface WaitingCall {
  readonly since: number
  readonly timeoutMs: number
  start(leftMs: number): void
  refuse(error: MusigError): void
}

export class OverloadLimit {
  /** For each call in flight, the time from which it is late, oldest first. */
  readonly #inFlight = new Set<{ lateAt: number }>()
  #waiting: WaitingCall[] = []
  #results = { older: 0, newer: 0, newerSince: 0 }
  /** `timeoutMs` is the longest one of a refused call. A more patient call may still fit. */
  #overload = { until: 0, timeoutMs: 0, refusedBySignersAt: Number.NEGATIVE_INFINITY }
  #timer: ReturnType<typeof setTimeout> | undefined
  #isServingSoon = false
  #leastLatencyMs: number | undefined

  constructor(private readonly floor = FLOOR.ofService) {}

  /** Makes a call with the rest of its timeout, once the client has fewer in flight than can end in time. */
  run<Result>(timeoutMs: number, call: (leftMs: number) => Promise<Result>, mayWait = () => true): Promise<Result> {
    const since = performance.now()
    const mustWait = (this.#waiting.length > 0 || !this.#hasRoom(timeoutMs, since)) && mayWait()
    if (!mustWait) return this.#start(timeoutMs, () => call(timeoutMs))
    return new Promise((resolve, refuse) => {
      const start = (leftMs: number): void => resolve(this.#start(timeoutMs, () => call(leftMs)))
      this.#waiting.push({ since, timeoutMs, start, refuse })
      this.#timer ??= setTimeout(() => this.#serve(), TICK_MS)
    })
  }

  async #start<Result>(timeoutMs: number, call: () => Promise<Result>): Promise<Result> {
    const startedAt = performance.now()
    const entry = { lateAt: startedAt + this.#atLeastLatency(LATE_PART * timeoutMs, startedAt) }
    this.#inFlight.add(entry)
    try {
      const result = await call()
      const now = performance.now()
      this.#leastLatencyMs = Math.min(now - startedAt, this.#leastLatencyMs ?? Number.POSITIVE_INFINITY)
      this.#advance(now)
      this.#results.newer++
      return result
    } catch (error) {
      if (isCausedByOverload(error)) {
        const now = performance.now()
        this.#recordRefusal(timeoutMs, now)
        this.#overload.refusedBySignersAt = now
      }
      throw error
    } finally {
      this.#inFlight.delete(entry)
      this.#serveSoon()
    }
  }

  /** Results come in groups, and the calls that take their places should share a request too. */
  #serveSoon(): void {
    if (this.#waiting.length === 0 || this.#isServingSoon) return
    this.#isServingSoon = true
    platform.defer(() => this.#serve())
  }

  #serve(): void {
    const now = performance.now()
    const calls = this.#waiting
    this.#waiting = []
    this.#isServingSoon = false
    // The calls that are refused together share one error, because creating one is slow.
    let error: MusigError | undefined
    for (const call of calls) {
      const { since, timeoutMs } = call
      const isInOverload = now < this.#overload.until && timeoutMs <= this.#overload.timeoutMs
      const isTooLate = now - since > WAITING_PART * timeoutMs
      if (!isTooLate && this.#hasRoom(timeoutMs, now)) call.start(Math.ceil(since + timeoutMs - now))
      else if (isTooLate || (isInOverload && now - since >= TICK_MS)) {
        error ??= this.#newError()
        this.#recordRefusal(timeoutMs, now)
        call.refuse(error)
      } else this.#waiting.push(call)
    }
    clearTimeout(this.#timer)
    this.#timer = this.#waiting.length > 0 ? setTimeout(() => this.#serve(), TICK_MS) : undefined
  }

  #hasRoom(timeoutMs: number, now: number): boolean {
    const { size } = this.#inFlight
    const resultsPerMs = this.#resultsPerMs(now)
    const { until, refusedBySignersAt } = this.#overload
    const spanMs = this.#atLeastLatency((now < until ? LATE_PART : IN_FLIGHT_PART) * timeoutMs, now)
    if (size + 1 <= resultsPerMs * spanMs) return true
    const doublings = Math.max(0, now - refusedBySignersAt - ONE_CALL_MS) / PERIOD_MS
    const lowFloor = LOW_FLOOR_PART * this.floor
    if (now < until) return size < Math.min(lowFloor, 2 ** doublings)
    if (size >= this.floor) return false
    // Without any results, the cluster is probably down, and the calls should wait for it at the signers.
    if (size < lowFloor || resultsPerMs === 0) return true
    const [oldest] = this.#inFlight
    return now < present(oldest, 'a call in flight').lateAt
  }

  #atLeastLatency(spanMs: number, now: number): number {
    // A client that has begun during an overload has never seen a quick call.
    if (now < this.#overload.until && Number.isFinite(this.#overload.refusedBySignersAt)) return spanMs
    return Math.max(spanMs, LATENCY_FACTOR * (this.#leastLatencyMs ?? 0))
  }

  #recordRefusal(timeoutMs: number, now: number): void {
    if (now >= this.#overload.until)
      this.#overload = { until: 0, timeoutMs: 0, refusedBySignersAt: Number.NEGATIVE_INFINITY }
    this.#overload.until = now + PERIOD_MS
    this.#overload.timeoutMs = Math.max(this.#overload.timeoutMs, timeoutMs)
  }

  #resultsPerMs(now: number): number {
    this.#advance(now)
    const { older, newer, newerSince } = this.#results
    return (older + newer) / (PERIOD_MS + now - newerSince)
  }

  #advance(now: number): void {
    const { newer, newerSince } = this.#results
    const periods = Math.floor((now - newerSince) / PERIOD_MS)
    if (periods > 0)
      this.#results = { older: periods === 1 ? newer : 0, newer: 0, newerSince: newerSince + periods * PERIOD_MS }
  }

  #newError(): MusigError {
    const message = `this client already has ${this.#inFlight.size} calls in flight, and no more can end in time, so nothing was submitted; send fewer, raise the timeout, or try again later`
    return new MusigError('BUSY', message, { detail: 'overloaded', afterMs: PERIOD_MS })
  }
}

/** The refusals become the cause of a `TIMED_OUT` if a further signer may still have the transaction. */
function isCausedByOverload(error: unknown): boolean {
  return isOverloadRefusal(error) || (error instanceof MusigError && isCausedByOverload(error.cause))
}
