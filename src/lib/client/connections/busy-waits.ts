/** Decides how long a read or a key search waits when nodes say that they are busy. */
import { backoffMs } from '../../base/backoff.js'
import { MusigError } from '../../base/errors.js'

/**
 * A node names the same time to all requests that it refuses together, so they would return together
 * too. A random extra wait spreads them. Its range doubles with each round.
 */
const SPREAD_MS = { first: 100, max: 1_600 }

/** Whether a node has refused a request, or has given up its own wait, and says when to ask again. */
export function invitesRetry(error: unknown): error is MusigError & { afterMs: number } {
  return error instanceof MusigError && ['BUSY', 'TIMED_OUT'].includes(error.code) && error.afterMs !== undefined
}

/** Serves the attempts of one call. */
export class BusyWaits {
  readonly startedAt = performance.now()
  readonly #deadline: number
  /** The earliest time that a node has named in this round. A Byzantine one cannot postpone it. */
  #retryAt = Number.POSITIVE_INFINITY
  #rounds = 0

  constructor(timeoutMs: number) {
    this.#deadline = this.startedAt + timeoutMs
  }

  get leftMs(): number {
    return Math.max(1, Math.round(this.#deadline - performance.now()))
  }

  /** Takes note of a node's error, which matters only if it says how long to wait. */
  note(error: unknown): this {
    if (invitesRetry(error)) this.#retryAt = Math.min(this.#retryAt, performance.now() + error.afterMs)
    return this
  }

  /** Ends a round. Returns the pause before the next one, or undefined if there should be none. */
  nextPauseMs(): number | undefined {
    const now = performance.now()
    const retryAt = Math.max(now, this.#retryAt)
    const spareMs = this.#deadline - retryAt
    this.#retryAt = Number.POSITIVE_INFINITY
    // An attempt just before the deadline would only replace the node's explanation with a timeout.
    if (spareMs < SPREAD_MS.first) return undefined
    const extraMs = Math.min(backoffMs(SPREAD_MS, this.#rounds++), spareMs / 2) * Math.random()
    return Math.ceil(retryAt - now + extraMs)
  }
}

/** Repeats an attempt at one node while that is busy. `pause` returns false to end the attempts. */
export async function repeatWhileBusy<T>(
  timeoutMs: number,
  attempt: (timeoutMs: number) => Promise<T>,
  pause: (delayMs: number) => Promise<unknown>,
): Promise<T> {
  const busy = new BusyWaits(timeoutMs)
  for (let leftMs = timeoutMs; ; leftMs = busy.leftMs) {
    try {
      return await attempt(leftMs)
    } catch (error) {
      const pauseMs = busy.note(error).nextPauseMs()
      if (pauseMs === undefined || (await pause(pauseMs)) === false) throw error
    }
  }
}
