/**
 * Refuses the excess of an overload before it leaves the client (OVERLOAD-9). A refusal by the signers
 * costs more than a cheap transaction does, so they could otherwise spend all their time on refusing.
 * A call that was never sent also has a definite error, which no signer can give.
 */
import { MusigError } from '../../base/errors.js'
import { isOverloadRefusal } from '../connections/retry-policy.js'

/** The calls in flight should end within this part of the timeout, well before they would be sent to a second signer. */
const TIMEOUT_PART = 1 / 4
/** The rate of results covers the last one to two periods. The limit ends after one without any refusal. */
const PERIOD_MS = 2500
/** The limit ends this long after the signers' last refusal. A signer could otherwise keep it low by being slow. */
const MAX_LIMITED_MS = 60_000
/** A caller that repeats a refused call at once would otherwise keep the responses from being read. */
const PAUSE_MS = 100

export class OverloadLimit {
  #inFlight = 0
  #results = { older: 0, newer: 0, newerSince: 0 }
  #refusedBySignersAt = Number.NEGATIVE_INFINITY
  #limitedUntil = Number.NEGATIVE_INFINITY
  /** The calls that are refused together share one error, because creating one is slow. */
  #refusal: Promise<never> | undefined

  /** Makes a call, unless the cluster is overloaded and the client has as many in flight as can end in time. */
  run<Result>(timeoutMs: number, call: () => Promise<Result>, mayRefuse = () => true): Promise<Result> {
    const now = performance.now()
    const isLimited = now < this.#limitedUntil && mayRefuse()
    if (isLimited && this.#inFlight >= Math.max(1, this.#resultsPerMs(now) * TIMEOUT_PART * timeoutMs))
      return this.#refuse(now)
    const ended = call().then(this.#onResult, this.#onError)
    this.#inFlight++
    return ended
  }

  readonly #onResult = <Result>(result: Result): Result => {
    this.#inFlight--
    this.#advance(performance.now())
    this.#results.newer++
    return result
  }

  readonly #onError = (error: unknown): never => {
    this.#inFlight--
    if (isOverloadRefusal(error)) {
      this.#refusedBySignersAt = performance.now()
      this.#limitedUntil = this.#refusedBySignersAt + PERIOD_MS
    }
    throw error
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

  #refuse(now: number): Promise<never> {
    this.#limitedUntil = Math.min(now + PERIOD_MS, this.#refusedBySignersAt + MAX_LIMITED_MS)
    this.#refusal ??= new Promise((resolve) => setTimeout(resolve, PAUSE_MS)).then(() => {
      this.#refusal = undefined
      const message = `the signers are overloaded, and this client already has ${this.#inFlight} calls in flight, so nothing was submitted; send fewer, or try again later`
      throw new MusigError('BUSY', message, { detail: 'overloaded', afterMs: PERIOD_MS })
    })
    return this.#refusal
  }
}
