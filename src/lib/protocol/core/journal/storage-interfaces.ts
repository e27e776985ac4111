/**
 * Selects the data structures in which a journal keeps its history. `PLAIN_MEMORY` uses ordinary
 * maps. Nodes use `protocol/indexes/`, which behaves identically and keeps the history on disk.
 */
import { PLAIN_TABLES, type Tables } from '../ordering/tables.js'
import { KnownBatches, type KnownBatchesOptions } from './batch-table.js'
import { type ExecutedIds, IdsInMap } from './executed-transactions.js'

export interface JournalMemory {
  /** Returns empty tables for a journal, which keeps them across garbage collections. */
  tables: () => Tables
  /** Returns empty tables for key logs. */
  logs: () => Tables
  executedIds(): ExecutedIds
  batches(options: KnownBatchesOptions): KnownBatches
}

export const PLAIN_MEMORY: JournalMemory = {
  tables: () => PLAIN_TABLES,
  logs: () => PLAIN_TABLES,
  executedIds: () => new IdsInMap(),
  batches: () => new KnownBatches(),
}
