/** Limits the calls of clients that wait for a state machine (reference/limits.md). */
import { MusigError } from '../base/errors.js'

export const MAX_WAITING = { reads: 1024, checks: 16_384 }
/** A submission of this many transactions is always checked, so large ones cannot lock it out. */
const SMALL_SUBMISSION = 16
const RETRY_AFTER_MS = 250

export class WaitingCalls {
  readonly #waiting = { reads: 0, checks: 0 }

  /** Counts `count` calls until `work` has ended. Rejects with `BUSY` if they do not fit. */
  async count<T>(kind: keyof typeof MAX_WAITING, count: number, work: () => Promise<T>): Promise<T> {
    const waiting = this.#waiting[kind]
    if (waiting + count > MAX_WAITING[kind] && (kind === 'reads' || count > SMALL_SUBMISSION))
      throw new MusigError(
        'BUSY',
        `${waiting} ${kind} are waiting for the state machine of this node; try again later`,
        {
          afterMs: RETRY_AFTER_MS,
        },
      )
    this.#waiting[kind] += count
    try {
      return await work()
    } finally {
      this.#waiting[kind] -= count
    }
  }
}
