/**
 * Derives the time at which a batch is executed (protocol/time.md, *The execution time*). It
 * depends only on the batch, its decided value and the batches before it on its keys, so it is the
 * same at all nodes.
 */
import type { Id } from '../../../base/bytes.js'
import { isReconfiguration } from '../../model/dependency-keys.js'
import { fairThresholdsOf, majorityTimesMsOf } from '../../model/fair-order.js'
import type { Manifest } from '../../model/manifest.js'
import type { Batch } from '../../model/transaction.js'
import type { Value } from '../../model/vote-tally.js'
import type { KeyLogs } from './dependency-key-logs.js'
import type { LoggedTime } from './execution-order.js'

/** A committed batch. `timestampMs` is absent in a cluster without a time bound. */
export interface TimestampedBatch {
  id: Id
  keys: readonly string[]
  value: Value
  timestampMs?: number | undefined
}

/** Returns the execution time of the batch that is appended to the logs next. */
export function executionTimeOf({ keys, value, timestampMs }: TimestampedBatch, logs: KeyLogs): LoggedTime {
  if (timestampMs === undefined) return {}
  if (isReconfiguration(keys)) return { timeMs: logs.latestTimeMs }
  if (keys.length === 0) return { timeMs: logs.epochStartTimeMs }
  const timeMs = raisedToEarlierBatches(value.untimely ? 0 : timestampMs, keys, logs)
  return value.untimely ? { timeMs, untimely: true } : { timeMs }
}

/**
 * Raises a time to the start of the epoch, and to the time of the latest batch on each key. The
 * batch with these keys must be the one that is appended next.
 */
function raisedToEarlierBatches(ownMs: number, keys: readonly string[], logs: KeyLogs): number {
  let timeMs = Math.max(logs.epochStartTimeMs, ownMs)
  for (const key of keys) {
    // No key has a later time. This is the usual case, and it needs no lookup.
    if (timeMs >= logs.latestTimeMs) break
    const previous = logs.batchAt(key, logs.heightOf(key))
    if (previous !== undefined) timeMs = Math.max(timeMs, logs.timeMsOf(previous) ?? 0)
  }
  return timeMs
}

/**
 * Returns the execution time of each transaction of the batch that is appended next, if the batch
 * has arrival reports: its majority time, unless an earlier batch on one of the keys is later.
 */
export function transactionTimesOf(batch: Batch, manifest: Manifest, logs: KeyLogs): number[] | undefined {
  const majorityTimesMs = majorityTimesMsOf(batch, fairThresholdsOf(manifest))
  if (batch.keys.length === 0) return majorityTimesMs?.map(() => logs.epochStartTimeMs)
  const earliestMs = raisedToEarlierBatches(majorityTimesMs?.[0] ?? 0, batch.keys, logs)
  return majorityTimesMs?.map((majorityMs) => Math.max(majorityMs, earliestMs))
}

/** For tests only: the execution time without the rule that it never decreases. */
export function ownTimeOf({ value, timestampMs }: TimestampedBatch): LoggedTime {
  return { timeMs: timestampMs, untimely: value.untimely }
}
