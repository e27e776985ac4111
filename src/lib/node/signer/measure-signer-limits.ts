/** Measures the limits of a signer. */
import type { Journal } from '../../core/journal/journal.js'
import { heightBytesOf } from '../../core/model/arrival-view.js'
import { LIMITS } from '../../core/model/protocol-limits.js'
import type { LimitMeasure } from '../process/limit-monitor.js'
import { type LimitUsage, usageOf } from '../process/limit-warnings.js'
import { diskSpaceOf, type MeasuredNode, nodeLimitMeasures } from '../process/measure-node-limits.js'
import type { CheckpointManager } from '../store/restart-replay-and-pruning.js'
import { diskUsageOf } from '../store/store-folder.js'

/** The number of keys from which the mean size of a key is estimated. */
const SAMPLED_KEYS = 64

/** Returns the measures that apply to a signer. */
export function signerLimitMeasures(node: MeasuredNode, checkpoints: CheckpointManager): LimitMeasure[] {
  const { folder, journal } = node
  const hasRetention = () => journal().manifest.retentionSeconds !== undefined
  return [
    ...nodeLimitMeasures(node),
    () => [usageOf('snapshot-size', checkpoints.estimateSnapshotBytes(), LIMITS.snapshotBytes)],
    () => {
      if (hasRetention()) return []
      const bytes = diskUsageOf(folder)
      return [usageOf('unbounded-store', bytes, bytes + diskSpaceOf(folder).free)]
    },
    // Nodes of earlier releases cannot read a manifest with retention.
    () => (hasRetention() ? [] : version1Limits(journal())),
  ]
}

/** Measures the limits of version 1 reconfigurations (protocol/epochs.md). */
function version1Limits({ logs, manifest, epochStartPosition }: Journal): LimitUsage[] {
  const { size } = logs.store
  const samples = Math.min(SAMPLED_KEYS, size)
  const keys = Array.from({ length: samples }, (_, i) => Math.floor((i * size) / samples)).flatMap((at) =>
    logs.store.keys(at, at + 1),
  )
  const maxBytes = Math.min(LIMITS.changeViewBytes / 2, LIMITS.keysBeforeChange / manifest.n)
  const fitting = size === 0 ? maxBytes : (maxBytes * samples) / heightBytesOf(keys)
  return [
    usageOf('version-1-keys', size, Math.min(LIMITS.keysPerChange / 2, fitting)),
    usageOf('version-1-keyless-batches', logs.keylessFrom(epochStartPosition).length, LIMITS.keylessBeforeChange),
  ]
}
