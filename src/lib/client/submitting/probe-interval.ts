/**
 * Decides how often a client probes the signer at which its transactions wait. A probe gets the same
 * time for its response, and the client leaves a signer that misses one (decision 0033).
 */
import { API_LIMITS } from '../../protocol/contract/api-constants.js'

/** A signer gets this multiple of the time that is usual. */
const FACTOR = 4
const MIN_INTERVAL_MS = 300
/** A slow state machine lengthens the writes, but not the probes, and must not delay a failover beyond this. */
const USUAL_MAX_INTERVAL_MS = API_LIMITS.healthCheckMs
/** Even among slow signers, most of the time that is left must remain for the next signer. */
const MAX_PART_OF_TIME_LEFT = 1 / 4

/** What the interval depends on, in milliseconds. */
export interface ProbeTimes {
  /** The average latency of the client's writes. */
  readonly latencyMs: number
  /** How long the transactions had waited before they were sent to this signer. */
  readonly waitedMs: number
  /** The longest time that a signer has recently needed to pass a probe. */
  readonly probeMs: number
  readonly timeoutMs: number
}

export function probeIntervalMs(times: ProbeTimes): number {
  const usualMs = Math.min(USUAL_MAX_INTERVAL_MS, Math.max(MIN_INTERVAL_MS, FACTOR * times.latencyMs))
  return Math.max(usualMs, starvedIntervalMs(times))
}

/**
 * Signers that are short of processor time need seconds for a probe. If the client took one for frozen, a second
 * signer would propose the same transactions, miss its probes too, and so on until nothing is decided in time.
 */
export function starvedIntervalMs({ latencyMs, waitedMs, probeMs, timeoutMs }: ProbeTimes): number {
  // After a sudden rise of the load, the average is out of date until the first results arrive.
  const writeMs = Math.max(latencyMs, waitedMs)
  return Math.min(FACTOR * probeMs, FACTOR * writeMs, MAX_PART_OF_TIME_LEFT * (timeoutMs - waitedMs))
}
