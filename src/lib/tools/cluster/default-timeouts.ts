/**
 * Derives the timeouts of a new manifest from the number of signers and the latency between them, and
 * the default timeout of a command's write from the manifest.
 */
import { MusigError } from '../../base/errors.js'
import { DEFAULT_TIMEOUT_MS } from '../../client/client-options.js'
import { PER_LATENCY_MS } from '../../protocol/model/configured-distance.js'
import { isOneThird, LOCAL_TIMING, type Manifest, parseTolerance, type Timing } from '../../protocol/model/manifest.js'
import { isWide } from '../../protocol/model/wide-process.js'
import { hostOf, isThisMachine } from '../../system/address-validation.js'

/** The maximum number of undecided batches per root signer. */
export const WINDOW = 4
/** Δ of the synchrony guard for signers on one machine or local network. */
export const LOCAL_DELTA_MS = 50

/** The largest number of signers for which one machine is fast enough for `LOCAL_TIMING`. */
const MAX_SIGNERS_AT_LOCAL_TIMING = 16
const MAX_SLOWDOWN = 16

/**
 * Returns the timeouts for n signers that share a machine. `distanceMs` is the largest one-way
 * latency between two signers. The timeouts grow with both values, and do not depend on the machine
 * that computes them.
 */
export function timingFor(n: number, distanceMs = 0): Timing {
  const slowdown = Math.min(MAX_SLOWDOWN, Math.max(1, n / MAX_SIGNERS_AT_LOCAL_TIMING))
  const wait = (name: keyof Timing, slow = slowdown) =>
    Math.round(LOCAL_TIMING[name] * slow + PER_LATENCY_MS[name] * distanceMs)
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
 * Returns the distance between signers whose creator has given none. Throws `BAD_INPUT` if they are on
 * several hosts, because timeouts that assume no delay would slow a distant signer down permanently.
 */
export function defaultDistanceMs(addresses: readonly string[]): number {
  const hosts = new Set(
    addresses.map((address) => hostOf(new URL(address))).map((host) => (isThisMachine(host) ? '' : host)),
  )
  if (hosts.size < 2) return 0
  throw new MusigError(
    'BAD_INPUT',
    `the signers are on ${hosts.size} hosts, and the cluster’s permanent timeouts depend on the delay between them; add --distance MS with half of the longest ping time between two signers, or --distance 0 if all are in one data centre`,
  )
}

/**
 * Returns how long a command waits for a write by default. The signers of a wide cluster allow each other
 * up to 16 s for one hop, so the usual ten seconds would give up on a write that they still find timely.
 */
export function writeTimeoutMs({ n, timing }: Pick<Manifest, 'n' | 'timing'>): number {
  return isWide(n) ? Math.max(DEFAULT_TIMEOUT_MS, 2 * timing.hopTimeoutMs) : DEFAULT_TIMEOUT_MS
}

/** Returns the timeouts for any number of signers that each have their own machine. */
export function deploymentTiming(distanceMs: number): Timing {
  return timingFor(1, distanceMs)
}

/**
 * Returns Δ for the given one-way latency: the local Δ plus twice the latency, because a message
 * may be retransmitted. The tolerance 1/3 has no synchrony guard, so its Δ is 0.
 */
export function deltaFor(distanceMs: number, tolerance: string): number {
  return isOneThird(parseTolerance(tolerance)) ? 0 : LOCAL_DELTA_MS + 2 * distanceMs
}
