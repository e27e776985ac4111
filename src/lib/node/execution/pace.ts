/**
 * Tells slow calls of a state machine from many ordinary ones, which may take just as long together.
 * It measures how far the calls have fallen behind one in every ten milliseconds.
 */

/** An ordinary call takes less than this many milliseconds, even on a saturated machine. */
const ORDINARY_CALL_MS = 10

export class Pace {
  #behindMs = 0

  /** The calls are slow while they are at least `limitMs` behind. */
  constructor(private readonly limitMs: number) {}

  /** The time after which the calls are slow if none of them ends. */
  get leftMs(): number {
    return this.limitMs - this.#behindMs
  }

  get isSlow(): boolean {
    return this.leftMs <= 0
  }

  /**
   * The delay is bounded on both sides. Otherwise a thousand quick calls would hide a slow one for
   * seconds, and the calls after a very slow one would count as slow too.
   */
  record(elapsedMs: number, endedCalls: number): void {
    const behindMs = this.#behindMs + elapsedMs - ORDINARY_CALL_MS * endedCalls
    this.#behindMs = Math.min(Math.max(0, behindMs), 2 * this.limitMs)
  }
}
