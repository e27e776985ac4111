/**
 * The timestamp of a batch, and which batches have theirs checked (protocol/time.md). `voter.ts`
 * compares a timestamp with the signer's clock, `vote-tally.ts` counts the verdicts, and
 * `execution-time.ts` derives the time at which a batch is executed.
 */
import { isReconfiguration } from './dependency-keys.js'
import type { Manifest } from './manifest.js'
import type { Batch } from './transaction.js'

type TimeBound = Pick<Manifest, 'timeBoundMs' | 'order'>
type Timestamp = Pick<Batch, 'time' | 'ms'>

/** Returns the timestamp fields of a batch that is proposed at this time, in Unix milliseconds. */
export function timestampAt({ timeBoundMs }: TimeBound, timeMs: number): Timestamp {
  const time = Math.floor(timeMs / 1000)
  return timeBoundMs === undefined ? { time } : { time, ms: timeMs % 1000 }
}

/** Returns the timestamp that the root signer gave a batch, in Unix milliseconds. */
export function timestampMsOf({ time, ms = 0 }: Timestamp): number {
  return 1000 * time + ms
}

/** Returns the reason why a batch's timestamp has a form that the cluster does not allow. */
export function validateTimestamp({ timeBoundMs }: TimeBound, { ms }: Timestamp): string | undefined {
  return timeBoundMs === undefined && ms !== undefined ? 'milliseconds in a cluster without a time bound' : undefined
}

/**
 * Whether a batch with these keys can be untimely. A reconfiguration must not depend on any clock,
 * and a batch without keys is in no log that could show its verdict. Their timestamps are unused.
 */
export function canBeUntimely(keys: readonly string[]): boolean {
  return keys.length > 0 && !isReconfiguration(keys)
}

/**
 * Whether signers compare timestamps with their clocks. With fair order they need not, because the
 * arrival reports determine the timestamp.
 */
export function checksTimestamps({ timeBoundMs, order }: TimeBound): boolean {
  return timeBoundMs !== undefined && order !== 'fair'
}

/** Whether signers check the timestamp of a batch with these keys. */
export function isTimestampChecked(manifest: TimeBound, keys: readonly string[]): boolean {
  return checksTimestamps(manifest) && canBeUntimely(keys)
}

/** Whether a batch's timestamp needs no check, or is within the time bound of a clock. */
export function isTimely(manifest: TimeBound, batch: Batch, clockMs: number): boolean {
  const distanceMs = Math.abs(timestampMsOf(batch) - clockMs)
  return !isTimestampChecked(manifest, batch.keys) || distanceMs <= (manifest.timeBoundMs ?? 0)
}
