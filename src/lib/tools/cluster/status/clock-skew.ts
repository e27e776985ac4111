/** Finds the signers whose clocks are wrong, from what all signers have measured. */
import { SKEW_WARNING_MS, skewText } from '../../../base/time.js'
import type { ClockStatus } from '../../../protocol/contract/status.js'

/** A signer's clock, as `cluster status --json` prints it. */
export interface SignerClock {
  /**
   * How many milliseconds the signer's clock is ahead of cluster time (negative: behind), as the
   * median of the signers' measurements. Null if no signer has measured it.
   */
  clockSkewMs: number | null
  /** Whether a quorum has confirmed the signer's cluster time; null if it does not say. */
  knowsClusterTime: boolean | null
}

/**
 * Returns the median of the measurements of one signer's clock. Of two middle ones it takes the
 * smaller, so that one node cannot cause a warning about another.
 */
export function medianSkewMs(reports: readonly ClockStatus[], signer: number): number | null {
  const measured = reports.flatMap(({ skewMs }) => skewMs[signer] ?? []).sort((a, b) => Math.abs(a) - Math.abs(b))
  return measured[(measured.length - 1) >> 1] ?? null
}

interface Clocks {
  timeBoundMs: number | null
  signers: readonly (SignerClock & { index: number; state: string })[]
}

/** Returns a warning for each signer whose clock is wrong, or that lacks cluster time. */
export function clockWarnings({ timeBoundMs, signers }: Clocks): string[] {
  const effect =
    timeBoundMs === null
      ? 'This cluster has no time bound, so that signer’s batches carry the wrong time, and locks may end early or late'
      : 'The signer uses cluster time instead, which stays right while most clocks are'
  return signers.flatMap(({ index, state, clockSkewMs, knowsClusterTime }) => {
    if (clockSkewMs !== null && Math.abs(clockSkewMs) >= SKEW_WARNING_MS)
      return `The clock of signer ${index} is ${skewText(clockSkewMs)} cluster time. ${effect}; synchronize the clock of its host with NTP`
    return timeBoundMs !== null && state === 'ready' && knowsClusterTime === false
      ? `Signer ${index} cannot determine cluster time, because too few clocks agree, so its batches may not be executed; synchronize the clocks of all hosts with NTP`
      : []
  })
}
