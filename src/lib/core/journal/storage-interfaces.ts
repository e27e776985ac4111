/**
 * Selects the data structures in which a journal keeps its history. `PLAIN_MEMORY` uses ordinary
 * maps. Long-running processes use `lib/storage/indexes/indexes.ts`, which
 * behaves identically and needs far less memory.
 */
import { LogsInMaps, type MakeLogStore } from '../ordering/storage-for-dependency-key-logs.js'
import { KnownBatches, type KnownBatchesOptions } from './batch-table.js'
import { type ExecutedIds, IdsInMap } from './executed-transactions.js'

export interface JournalMemory {
  logs: MakeLogStore
  executedIds(): ExecutedIds
  batches(options: KnownBatchesOptions): KnownBatches
}

export const PLAIN_MEMORY: JournalMemory = {
  logs: (chain) => new LogsInMaps(chain),
  executedIds: () => new IdsInMap(),
  batches: () => new KnownBatches(),
}
