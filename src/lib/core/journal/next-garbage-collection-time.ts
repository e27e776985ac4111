/** Tells from a journal when the next garbage-collection epoch is due (protocol/retention.md). */
import { decodeReconfiguration } from '../model/reconfiguration.js'
import { renewalDueAt } from '../model/retention.js'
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
