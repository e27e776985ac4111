/** Tells from a journal when the next garbage-collection epoch is due (protocol/retention.md). */
import { decodeReconfiguration } from '../../model/reconfiguration.js'
import { clockMarginSeconds, cutOffAt, renewalDueAt } from '../../model/retention.js'
import type { Journal } from './journal.js'

/**
 * Returns the Unix time in seconds from which the next garbage-collection epoch is due. Returns
 * undefined if the cluster has no retention, or has executed nothing since the latest one.
 */
export function nextRenewalAt({ manifest, epochs, logs, epochStartPosition }: Journal): number | undefined {
  if (manifest.retentionSeconds === undefined) return undefined
  const latest = epochs.reconfigurations.at(-1)
  const isFresh = !latest || decodeReconfiguration(latest.transaction).step.type === 'renew'
  if (isFresh && logs.count === epochStartPosition) return undefined
  return renewalDueAt(manifest.retentionSeconds, epochs.renewedAt)
}

/** Tells the core when a renewal before its due time would make snapshots much smaller. */
export interface EarlyRenewalPolicy {
  /** Whether this signer is to request one now. */
  isWanted(): boolean
  /** Whether this signer's own history justifies one with this cut-off time. */
  isUseful(cutOff: number): boolean
}

/** How far the cut-off time of an early renewal stays behind the latest one that is allowed. */
export const EARLY_CUT_OFF_SLACK_SECONDS = 5

/**
 * Returns the cut-off time for an early renewal when the clock shows `time`, or undefined if there
 * can be none (RETAIN-29). No later epoch executes at a time before the latest execution time.
 */
export function earlyCutOff(
  { manifest: { retentionSeconds }, epochs, logs }: Journal,
  time: number,
): number | undefined {
  if (retentionSeconds === undefined || time >= renewalDueAt(retentionSeconds, epochs.renewedAt)) return undefined
  const executedAt = Math.min(time, Math.floor(logs.latestTimeMs / 1000))
  const cutOff = Math.max(executedAt, cutOffAt(retentionSeconds, time)) - EARLY_CUT_OFF_SLACK_SECONDS
  return cutOff >= epochs.renewedAt + clockMarginSeconds(retentionSeconds) ? cutOff : undefined
}
