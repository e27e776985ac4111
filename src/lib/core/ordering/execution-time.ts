/**
 * Derives the time at which a batch is executed (protocol/time.md, *The execution time*). It
 * depends only on the batch, its decided value and the batches before it on its keys, so it is the
 * same at all nodes.
 */
import type { ExecutedBatch } from '../events-and-effects.js'
import { isReconfiguration } from '../model/dependency-keys.js'
import { fairThresholdsOf, majorityTimesMsOf } from '../model/fair-order.js'
import type { Manifest } from '../model/manifest.js'
import type { Value } from '../model/vote-tally.js'
import type { KeyLogs, LoggedTime } from './dependency-key-logs.js'

/** A committed batch. `timestampMs` is absent in a cluster without a time bound. */
export interface TimestampedBatch {
  keys: readonly string[]
  value: Value
  timestampMs?: number | undefined
}

/** Returns the execution time of the batch that is appended to the logs next. */
export function executionTimeOf({ keys, value, timestampMs }: TimestampedBatch, logs: KeyLogs): LoggedTime {
  if (timestampMs === undefined) return {}
  if (isReconfiguration(keys)) return { timeMs: logs.latestTimeMs }
  if (keys.length === 0) return { timeMs: logs.epochStartTimeMs }
  let timeMs = Math.max(logs.epochStartTimeMs, value.untimely ? 0 : timestampMs)
  for (const key of keys) {
    // No key has a later time. This is the usual case, and it needs no lookup.
    if (timeMs >= logs.latestTimeMs) break
    const previous = logs.batchAt(key, logs.heightOf(key))
    if (previous !== undefined) timeMs = Math.max(timeMs, logs.timeMsOf(previous) ?? 0)
  }
  return value.untimely ? { timeMs, untimely: true } : { timeMs }
}

/**
 * Returns the execution time of each transaction of an executed batch with arrival reports: its
 * majority time, unless an earlier batch on one of the batch's keys has a later time.
 */
export function transactionTimesOf(
  { batch, heights, timeMs = 0 }: ExecutedBatch,
  manifest: Manifest,
  logs: KeyLogs,
): number[] | undefined {
  let earliestMs = logs.epochStartTimeMs
  // Under retention, `heights` also count the batches before the key logs restarted.
  const { offset } = logs.segmentAt(logs.positionOf(batch.id) ?? 0)
  for (const [key, height] of heights) {
    const previous = height - offset > 1 ? logs.batchAt(key, height - offset - 1) : undefined
    if (previous !== undefined) earliestMs = Math.max(earliestMs, logs.timeMsOf(previous) ?? 0)
  }
  const majorityTimesMs = majorityTimesMsOf(batch, fairThresholdsOf(manifest))
  return majorityTimesMs?.map((majorityMs) => Math.min(Math.max(majorityMs, earliestMs), timeMs))
}

/** For tests only: the execution time without the rule that it never decreases. */
export function ownTimeOf({ value, timestampMs }: TimestampedBatch): LoggedTime {
  return { timeMs: timestampMs, untimely: value.untimely }
}
