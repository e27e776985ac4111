/**
 * Derives the time at which a batch is executed (protocol/time.md, *The execution time*). It
 * depends only on the batch, its decided value and the batches before it on its keys, so it is the
 * same at all nodes.
 */
import { isReconfiguration } from '../model/dependency-keys.js'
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

/** For tests only: the execution time without the rule that it never decreases. */
export function ownTimeOf({ value, timestampMs }: TimestampedBatch): LoggedTime {
  return { timeMs: timestampMs, untimely: value.untimely }
}
