/** Measures the limits of a signer. */

import type { LimitUsage } from '../../protocol/contract/status.js'
import type { Journal } from '../../protocol/core/journal/journal.js'
import { nextRenewalAt } from '../../protocol/core/journal/next-garbage-collection-time.js'
import { LIMITS } from '../../protocol/model/protocol-limits.js'
import { diskSpaceOf } from '../../system/disk-space.js'
import type { LimitMeasure } from '../process/capacity-limit-monitor.js'
import { usageOf } from '../process/capacity-limit-warnings.js'
import { type MeasuredNode, nodeLimitMeasures } from '../process/measure-node-capacity-limits.js'
import type { Checkpointer } from '../replica/checkpoints/checkpointer.js'

/** The parts of a running signer whose limits are measured. */
export interface MeasuredSigner extends MeasuredNode {
  checkpoints: Checkpointer
  /** Returns the time that the protocol uses, in Unix milliseconds. */
  timeMs: () => number
}

/** A garbage-collection epoch is overdue after this part of the retention period, or this time. */
const OVERDUE_FRACTION = 0.25
const MIN_OVERDUE_SECONDS = 10
/** How far an agreed time may be ahead, beyond the time bound, because clocks differ. */
const CLOCK_SLACK_SECONDS = 10

/** Returns the measures that apply to a signer. */
export function signerLimitMeasures(signer: MeasuredSigner): LimitMeasure[] {
  const { folder, journal, checkpoints } = signer
  return [
    ...nodeLimitMeasures(signer),
    () => [usageOf('snapshot-size', checkpoints.wholeStateBytes, LIMITS.snapshotBytes)],
    () => {
      if (journal().manifest.retentionSeconds !== undefined) return []
      const bytes = signer.storeBytes()
      return [usageOf('unbounded-store', bytes, bytes + diskSpaceOf(folder).free)]
    },
    overdueEpochMeasure(journal),
    () => [timeAhead(journal(), signer.timeMs())],
  ]
}

/**
 * Measures for how long a garbage-collection epoch has been due. The time counts from the first
 * measurement that finds it due, because an idle cluster rightly lets the due time pass.
 */
function overdueEpochMeasure(journal: () => Journal): LimitMeasure {
  let seen: { dueAt: number | undefined; at: number } | undefined
  return () => {
    const { retentionSeconds } = journal().manifest
    if (retentionSeconds === undefined) return []
    const [dueAt, now] = [nextRenewalAt(journal()), Date.now() / 1000]
    if (!seen || seen.dueAt !== dueAt) seen = { dueAt, at: now }
    const seconds = dueAt === undefined ? 0 : now - Math.max(dueAt, seen.at)
    const max = Math.max(MIN_OVERDUE_SECONDS, OVERDUE_FRACTION * retentionSeconds)
    return [usageOf('garbage-collection-overdue', seconds, max)]
  }
}

/** Measures how far the times that never decrease are ahead of the signer's time. */
function timeAhead({ epochs, logs, manifest }: Journal, timeMs: number): LimitUsage {
  const aheadMs = Math.max(1000 * epochs.renewedAt, logs.latestTimeMs) - timeMs
  return usageOf('time-ahead', aheadMs / 1000, (manifest.timeBoundMs ?? 0) / 1000 + CLOCK_SLACK_SECONDS)
}
