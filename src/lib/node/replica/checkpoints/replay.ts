/** Replays the records that a node stored after the checkpoint from which it starts. */
import type { ExecutedBatch } from '../../../protocol/core/events-and-effects.js'
import type { Journal } from '../../../protocol/core/journal/journal.js'
import {
  type DurableRecord,
  decodeRecord,
  isRollbackRecord,
  recordCodec,
} from '../../../protocol/model/write-ahead-log-records.js'
import type { StoredRecords } from '../../storage/record-chain.js'

export interface ReplayTarget {
  /** Applies a record, and returns the batches that it executes. */
  apply(record: DurableRecord): ExecutedBatch[]
  /** `stands` is false if a later record rolls the batch back. */
  onExecuted(executed: ExecutedBatch, stands: boolean): void
  /** Called after an `epoch` record that no later record rolls back. */
  onEpochStarted(): void
}

/** Decodes one record at a time, because all of them may not fit into memory. */
export function replayRecords(records: StoredRecords, { manifest, pruned, logs }: Journal, target: ReplayTarget): void {
  const codec = recordCodec(manifest.clusterId)
  const rollbacks = rollbacksIn(records).map((stands) => Math.max(pruned, stands))
  let position = logs.count
  let standing = Math.min(...rollbacks)
  for (const encoded of records) {
    const record = decodeRecord(codec, encoded)
    for (const executed of target.apply(record)) target.onExecuted(executed, position++ < standing)
    if (record.type === 'epoch' && position < standing) target.onEpochStarted()
    if (record.type !== 'forget') continue
    position = rollbacks.shift() ?? position
    standing = Math.min(...rollbacks)
  }
}

/** Returns, for each rollback in the records, the number of executed batches that it kept. */
export function rollbacksIn(records: StoredRecords): number[] {
  // The encoding of a rollback does not depend on the cluster.
  const codec = recordCodec('0'.repeat(64))
  const kept: number[] = []
  for (const encoded of records) {
    const record = isRollbackRecord(encoded) ? decodeRecord(codec, encoded) : undefined
    if (record?.type === 'forget') kept.push(record.stands)
  }
  return kept
}
