/**
 * Notices that a pushed list reaches too few signers (WATCH-19). Hints need connections to the same
 * signers, so they cannot help then. After an outage, they would make each list connect three times:
 * for hints, for its query, and for pushing again. Many lists would keep the signers overloaded.
 */
import { MusigError } from '../../base/errors.js'
import type { Endpoint } from '../connections/endpoints.js'

/** How long an outage lasts before the caller is warned, and before hints are used if they could work. */
const PATIENCE_MS = 5_000
/**
 * After this long, even the hints of one signer are used. Queries may still work, because the other
 * signers may only be full, or may have been removed by a manifest that the client does not know yet.
 */
const FEW_SIGNERS_MS = 30_000
/**
 * The limit for waiting behind other handshakes. The queue need not ever empty, because signers
 * that are full or Byzantine make all clients of the process connect again and again.
 */
const QUEUE_MS = 300_000
const CONNECTING = 'it has not accepted the connection yet'
const QUEUED = 'the connection waits behind other handshakes of this process'

/** The signers of a list, and those whose connections it needs and the process has not started yet. */
interface Candidates {
  signers: readonly Endpoint[]
  queued: readonly Endpoint[]
}

/** How many signers pushing needs, and how many hints need. */
interface Needed {
  pushing: number
  hints: number
}

/** When an outage began, and for how long in all the list has reached signers since then. */
interface Outage {
  since: number
  /** Enough signers for hints. */
  enoughMs: number
  /** Any signer. */
  anyMs: number
  /** Any signer, including the time in which a connection was queued. */
  withQueueMs: number
}

type Action = 'wait' | 'warn' | 'use hints' | 'give up'

export class PageOutage {
  /** The signers that are not reached, each with the reason. */
  readonly #reasons = new Map<Endpoint, string>()
  /** The signers that have answered without a page since the last confirmation. */
  readonly #refusing = new Set<Endpoint>()
  #outage: Outage | undefined
  #previous = { at: 0, reached: 0, answering: 0, isCurrent: false }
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

  /** The signer has answered, and has ended the attempt without a page. */
  recordRefusal(endpoint: Endpoint): void {
    this.#refusing.add(endpoint)
  }

  reaches(endpoint: Endpoint): boolean {
    return !this.#reasons.has(endpoint)
  }

  /** Only a confirmed page ends an outage. A signer could otherwise win time by admitting the list again and again. */
  recordConfirmation(): void {
    this.#outage = undefined
    this.#refusing.clear()
  }

  /**
   * Returns what the list must do besides connecting again, or undefined if it reaches enough signers.
   * `isCurrent` says that the remaining signers show that the page has not changed (WATCH-18).
   */
  update({ signers, queued }: Candidates, needed: Needed, isCurrent: boolean, now: number): Action | undefined {
    const answering = signers.filter((endpoint) => this.reaches(endpoint)).length
    // The connections of hints would join the same queue, behind those that the list already waits for (WATCH-20).
    const reached = queued.length > 0 ? 0 : answering
    const previous = this.#previous
    this.#previous = { at: now, reached, answering, isCurrent }
    if (this.#outage && previous.reached < needed.hints) this.cutOffAt = now
    if (this.#outage && !previous.isCurrent) {
      if (previous.reached >= needed.hints) this.#outage.enoughMs += now - previous.at
      if (previous.reached > 0) this.#outage.anyMs += now - previous.at
      if (previous.answering > 0) this.#outage.withQueueMs += now - previous.at
    }
    if (reached >= needed.pushing) return undefined
    this.#outage ??= { since: now, enoughMs: 0, anyMs: 0, withQueueMs: 0 }
    const { since, enoughMs, anyMs, withQueueMs } = this.#outage
    if (isCurrent || now - since < PATIENCE_MS) return 'wait'
    // Further attempts to push would only keep the queue full, and the hints would never get through it.
    if (queued.length > 0 && (this.#refusing.size >= needed.hints || withQueueMs >= QUEUE_MS)) return 'give up'
    if (enoughMs >= PATIENCE_MS || anyMs >= FEW_SIGNERS_MS) return 'use hints'
    if (answering < needed.hints) return 'warn'
    // The list may have been current until a moment ago, so the age of the outage says nothing.
    if (queued.length > 0) return withQueueMs >= PATIENCE_MS ? 'warn' : 'wait'
    return this.cutOffAt < since ? 'use hints' : 'wait'
  }

  describe({ signers, queued }: Candidates): MusigError {
    const reasons = signers.flatMap((one) => {
      const reason = queued.includes(one) ? QUEUED : this.#reasons.get(one)
      return reason === undefined ? [] : [`${one.name}: ${reason}`]
    })
    const summary = 'the watch may be out of date, because too few signers serve it'
    return new MusigError('UNREACHABLE', [summary, ...reasons].join('; '), { isMaybe: false })
  }
}
