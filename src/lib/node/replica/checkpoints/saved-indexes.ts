/**
 * Saves the indexes of a node's journal and executor with a checkpoint, and opens them again at a
 * start. Neither step reads or writes the entries that have not changed.
 */
import { fromHex, type Id, toHex } from '../../../base/bytes.js'
import { bytes, fromCbor, list, nullable, object, toCbor } from '../../../base/codec.js'
import { invariant } from '../../../base/errors.js'
import type { HistoryEntry } from '../../../protocol/core/journal/execution-history-entries.js'
import type { Journal } from '../../../protocol/core/journal/journal.js'
import { knownBatchCodec } from '../../../protocol/core/journal/snapshot.js'
import { archivedBatchesIn } from '../../../protocol/indexes/archived-batches.js'
import { Capture } from '../../../protocol/indexes/catalog.js'
import { CompactExecutedIds } from '../../../protocol/indexes/executed-ids.js'
import type { Indexes, SavedIndexes } from '../../../protocol/indexes/indexes.js'
import { TableGroup } from '../../../protocol/indexes/table-group.js'
import { closingCertificateCodec } from '../../../protocol/model/epoch-closing-certificate.js'
import { watermarkCodec } from '../../../protocol/model/executed-batches-watermark.js'
import type { Executor } from '../../execution/executor.js'
import { Outcomes } from '../../execution/transaction-outcomes.js'
import { MAX_BYTES } from '../../storage/checkpoint-format.js'

export interface IndexCapture {
  /**
   * Call this at the moment when the executor has applied exactly the captured batches. It returns
   * the argument of `Indexes.load` once the pages are durable.
   */
  finish(executor: Executor): Promise<Uint8Array>
  /** Call this once the result of `finish` is durable and has replaced the previous one. */
  commit(): void
}

/** The executed batches that cannot be read back from their records. */
function batchesCodec(clusterId: Id) {
  return list(object({ known: knownBatchCodec(clusterId), closing: nullable(closingCertificateCodec) }), 2 ** 24)
}

const progressCodec = object({
  reached: nullable(watermarkCodec),
  restored: nullable(watermarkCodec),
  sumOfIds: bytes(32),
})

/** What is saved besides the tables, in hex. */
function extrasIn({ tables }: Outcomes): { batches: string; progress: string } {
  return tables.group('extras').state({ batches: '', progress: '' })
}

export function groupsOf(journal: Journal): Record<'own' | 'logs' | 'executed', TableGroup> {
  const { own, logs, executedIds } = journal.tables
  invariant(
    own instanceof TableGroup && logs instanceof TableGroup && executedIds instanceof CompactExecutedIds,
    'the journal of a node keeps its history in indexes',
  )
  return { own, logs, executed: executedIds.tables }
}

/** Call this at the moment of `journal.snapshot()`. It abandons any earlier uncommitted capture. */
export function captureIndexes(indexes: Indexes, journal: Journal): IndexCapture {
  const unarchived = archivedBatchesIn(journal)
    .archiveAll()
    .map((known) => ({ known, closing: known.closing ?? null }))
  const batches = toHex(toCbor(batchesCodec(journal.manifest.clusterId), unarchived))
  const [capture, groups] = [new Capture(indexes.catalog), groupsOf(journal)]
  for (const group of Object.values(groups)) capture.add(group)
  return {
    finish({ outcomes, machine, reached = null, restored = null }) {
      const sumOfIds = machine.watch.history?.sum ?? new Uint8Array(32)
      const progress = toHex(toCbor(progressCodec, { reached, restored, sumOfIds }))
      Object.assign(extrasIn(outcomes), { batches, progress })
      outcomes.endBlock()
      capture.add(outcomes.tables)
      return indexes.finish(capture, { ...groups, outcomes: outcomes.tables })
    },
    commit: () => capture.commit(),
  }
}

/**
 * Restores an empty node whose state machine has the checkpoint's state already. `snapshot` is the
 * journal's, and `entryAt` reads the batch summaries that the node had at the capture.
 */
export function restoreIndexes(
  saved: SavedIndexes,
  {
    node,
    executor,
  }: { node: { journal: Journal; restoreSnapshot(history: [], snapshot: Uint8Array): void }; executor: Executor },
  snapshot: Uint8Array,
  entryAt?: (number: number) => HistoryEntry,
): void {
  const { journal } = node
  const outcomes = new Outcomes(saved('outcomes'), entryAt)
  const { batches, progress } = extrasIn(outcomes)
  journal.reopen({ own: saved('own'), logs: saved('logs'), executedIds: new CompactExecutedIds(saved('executed')) })
  for (const { known, closing } of fromCbor(batchesCodec(journal.manifest.clusterId), fromHex(batches), MAX_BYTES))
    archivedBatchesIn(journal).restore(closing ? { ...known, closing } : known)
  node.restoreSnapshot([], snapshot)
  const { reached, restored, sumOfIds } = fromCbor(progressCodec, fromHex(progress), MAX_BYTES)
  executor.replaceHistory(outcomes, journal.logs.captureHeights())
  executor.reached = reached ?? undefined
  executor.restored = restored ?? undefined
  executor.machine.watch.history?.skip(sumOfIds, executor.machineDigest)
}
