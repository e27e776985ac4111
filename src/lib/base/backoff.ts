/** Computes the pauses of exponential backoff. The caller counts its attempts, and does the waiting. */

/** The first and the longest pause, in milliseconds. */
export interface PauseRange {
  first: number
  max: number
}

/** Enough to reach any maximum. Without a limit, the factor would overflow, and a first pause of 0 become NaN. */
const MAX_DOUBLINGS = 64

/** Returns the first pause, doubled this many times and limited to the maximum. A negative count is taken as 0. */
export function backoffMs({ first, max }: PauseRange, doublings: number): number {
  return Math.min(max, first * 2 ** Math.min(MAX_DOUBLINGS, Math.max(0, doublings)))
}

/** Shortens a pause by up to half at random, so that those who failed together do not return together. */
export function withJitter(pauseMs: number, random: () => number = Math.random): number {
  return pauseMs * (0.5 + random() / 2)
}
