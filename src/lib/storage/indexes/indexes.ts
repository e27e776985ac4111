/**
 * Builds the compact data structures that a long-running process gives to its journals: tables that
 * its signers share, a spill file for old entries, and a reader for records on disk.
 */

import { KnownBatches } from '../../core/journal/batch-table.js'
import type { JournalMemory } from '../../core/journal/storage-interfaces.js'
import type { RecordReader } from './archive.js'
import { ArchivedBatches } from './archived-batches.js'
import { CompactExecutedIds } from './executed-ids.js'
import { IdTable } from './id-table.js'
import { CompactKeyLogs } from './key-logs.js'
import { KeyTable } from './key-table.js'
import type { SpillFile } from './spill-file.js'

export interface CompactMemoryOptions {
  /** Tables that number the transaction ids and the keys. Several journals may share them. */
  ids?: IdTable
  keys?: KeyTable
  /** A file for older entries. Without it they stay in memory. */
  spill?: SpillFile
  /** Reads records back from disk. Without it, batches stay in memory until they are pruned. */
  records?: RecordReader | undefined
}

export function compactMemory({
  ids = new IdTable(),
  keys = new KeyTable(),
  spill,
  records,
}: CompactMemoryOptions = {}): JournalMemory {
  return {
    logs: (chain) => new CompactKeyLogs(chain, keys, spill),
    executedIds: () => new CompactExecutedIds(ids, spill),
    batches: (options) => (records ? new ArchivedBatches(options, records) : new KnownBatches()),
  }
}
