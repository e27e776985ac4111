/** The waits of a new manifest, which follow from the number of signers and their distance. */
import { LOCAL_TIMING, type Timing } from '../core/model/manifest.js'

/** The most undecided batches of one initiator. */
export const WINDOW = 4
/** Δ of the synchrony guard for signers in one place. */
export const LOCAL_DELTA_MS = 50

/** The most signers for which one machine is fast enough for `LOCAL_TIMING`. */
const SNAPPY_SIGNERS = 16
const MAX_SLOWNESS = 16

/** What each wait grows by with every millisecond between two signers. */
const WITH_DISTANCE: Timing = {
  hopTimeoutMs: 20,
  orderWaitMs: 1.2,
  sequenceWaitMs: 5,
  catchUpWaitMs: 1,
  recoveryTimeoutMs: 160,
  reachBackMs: 5,
  syncIntervalMs: 0,
}

/**
 * Timing for n signers. `distanceMs`: the longest way of a message between two of them. The more
 * signers, the longer each step takes. It depends on these two alone, not on the machine.
 */
export function timingFor(n: number, distanceMs = 0): Timing {
  const slowness = Math.min(MAX_SLOWNESS, Math.max(1, n / SNAPPY_SIGNERS))
  const wait = (name: keyof Timing, slow = slowness) =>
    Math.round(LOCAL_TIMING[name] * slow + WITH_DISTANCE[name] * distanceMs)
  return {
    hopTimeoutMs: wait('hopTimeoutMs'),
    orderWaitMs: wait('orderWaitMs'),
    sequenceWaitMs: wait('sequenceWaitMs'),
    catchUpWaitMs: wait('catchUpWaitMs'),
    recoveryTimeoutMs: wait('recoveryTimeoutMs'),
    reachBackMs: wait('reachBackMs', 1),
    syncIntervalMs: wait('syncIntervalMs'),
  }
}

/**
 * Δ for signers that are so far apart: twice the way of a message, for it may be sent again, beside
 * what it takes in one place.
 */
export function deltaFor(distanceMs: number): number {
  return LOCAL_DELTA_MS + 2 * distanceMs
}
