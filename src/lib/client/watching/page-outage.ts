/**
 * Notices that a pushed list reaches too few signers (WATCH-19). Hints need connections to the same
 * signers, so they cannot help then. After an outage, they would make each list connect three times:
 * for hints, for its query, and for pushing again. Many lists would keep the signers overloaded.
 */
import { MusigError } from '../../base/errors.js'
import type { Endpoint } from '../connections/endpoints.js'

/** How long an outage lasts before the caller is warned, and before hints are used if they could work. */
const PATIENCE_MS = 5_000
const CONNECTING = 'it has not accepted the connection yet'

/** How many signers pushing needs, and how many hints need. */
interface Needed {
  pushing: number
  hints: number
}

export class PageOutage {
  /** The signers that are not reached, each with the reason. */
  readonly #reasons = new Map<Endpoint, string>()
  #since: number | undefined
  /** Since when enough signers for hints are reached. */
  #partialSince: number | undefined
  /** When hints last could not have worked. The time before that does not count as a stall. */
  cutOffAt = 0

  recordConnecting(endpoint: Endpoint): void {
    if (!this.#reasons.has(endpoint)) this.#reasons.set(endpoint, CONNECTING)
  }

  recordFailure(endpoint: Endpoint, reason: string): void {
    this.#reasons.set(endpoint, reason)
  }

  /** The signer has admitted the list, or has refused it in a way that need not affect hints. */
  recordAnswer(endpoint: Endpoint): void {
    this.#reasons.delete(endpoint)
  }

  reaches(endpoint: Endpoint): boolean {
    return !this.#reasons.has(endpoint)
  }

  /** Returns what the list must do besides connecting again, or undefined if there is no outage. */
  update(signers: readonly Endpoint[], needed: Needed, now: number): 'wait' | 'warn' | 'use hints' | undefined {
    const reached = signers.filter((endpoint) => this.reaches(endpoint)).length
    const isOutage = reached < needed.pushing
    if (this.#since !== undefined && this.#partialSince === undefined) this.cutOffAt = now
    this.#since = isOutage ? (this.#since ?? now) : undefined
    this.#partialSince = isOutage && reached >= needed.hints ? (this.#partialSince ?? now) : undefined
    if (this.#since === undefined) return undefined
    if (now - (this.#partialSince ?? this.#since) < PATIENCE_MS) return 'wait'
    return this.#partialSince === undefined ? 'warn' : 'use hints'
  }

  describe(signers: readonly Endpoint[]): MusigError {
    const reasons = signers.flatMap((one) => (this.reaches(one) ? [] : [`${one.name}: ${this.#reasons.get(one)}`]))
    const summary = 'the watch may be out of date, because too few signers serve it'
    return new MusigError('UNREACHABLE', [summary, ...reasons].join('; '), { isMaybe: false })
  }
}
