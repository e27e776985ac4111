/** Relates the timeouts of a manifest to the largest one-way latency that it was created for. */
import { LOCAL_TIMING, type Timing } from './manifest.js'

/** How much each timeout grows per millisecond of latency between two signers. */
export const PER_LATENCY_MS: Timing = {
  hopTimeoutMs: 20,
  orderWaitMs: 1.2,
  sequenceWaitMs: 5,
  catchUpWaitMs: 1,
  recoveryTimeoutMs: 160,
  reachBackMs: 5,
  syncIntervalMs: 0,
}

/**
 * Returns the latency that these timeouts allow for, which a manifest does not store. `hopTimeoutMs`
 * alone would overstate it, because that also grows with the number of signers on one machine.
 */
export function configuredDistanceMs(timing: Timing): number {
  const explainedBy = (name: keyof Timing) => (timing[name] - LOCAL_TIMING[name]) / PER_LATENCY_MS[name]
  return Math.max(0, Math.min(explainedBy('hopTimeoutMs'), explainedBy('reachBackMs')))
}
