/**
 * Notices when a signer's time jumps ahead (protocol/clocks.md, *When all clocks jump ahead*). The
 * times that signers agree on never decrease, so a signer avoids using such a time for a while.
 */

/** A smaller jump can delay transactions only by its own size. */
export const MIN_JUMP_MS = 10_000
/** How long operators have to correct the clocks before the signers trust them. */
export const CLOCK_PROBATION_MS = 3_600_000

export class ClockJumps {
  /** The sum of the jumps in the current probation, and the monotonic time at which it ends. */
  #aheadMs = 0
  #until = Number.NEGATIVE_INFINITY

  /** Notes by how much a reading of the clock exceeds the time that was expected at `now`. */
  note(changeMs: number, now: number): void {
    if (Math.abs(changeMs) < MIN_JUMP_MS) return
    this.#aheadMs = changeMs + (now < this.#until ? this.#aheadMs : 0)
    this.#until = now + Math.min(Math.abs(this.#aheadMs), CLOCK_PROBATION_MS)
  }

  /** Whether the time has recently jumped ahead, and has not been corrected (CLOCK-10). */
  isOnProbation(now: number): boolean {
    return now < this.#until && this.#aheadMs >= MIN_JUMP_MS
  }
}
