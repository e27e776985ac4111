/**
 * Rebuilds the executor's index of applied batches and transaction outcomes from history entries,
 * at a start from a checkpoint and after a garbage collection.
 */
import { fromHex, type Id } from '../base/bytes.js'
import type { EntrySummary, HistoryEntry } from '../core/journal/execution-history-entries.js'
import type { IdTable } from '../storage/indexes/id-table.js'
import { PagedNumbers } from '../storage/indexes/paged-numbers.js'
import type { SpillFile } from '../storage/indexes/spill-file.js'
import { Outcomes } from './transaction-outcomes.js'

export class RestoredHistory {
  readonly outcomes: Outcomes
  /** The batches after the garbage-collection horizon, in order. */
  readonly batches: Id[] = []
  /** For each batch, the number of outcomes before it. */
  readonly starts = new PagedNumbers()
  /** The numbers of batches and transactions that garbage collection has discarded. */
  discarded = { batches: 0, transactions: 0 }
  /** The XOR of the ids of all transactions in the history. */
  readonly sumOfIds = new Uint8Array(32)

  /** `entryAt` rereads an entry by its zero-based number when one of its outcomes is requested. */
  constructor(
    readonly spill: SpillFile,
    readonly ids: IdTable,
    entryAt?: (number: number) => HistoryEntry,
  ) {
    this.outcomes = new Outcomes(this.batches, spill, ids, entryAt)
  }

  /** Adds the next entry of the history. */
  add(entry: EntrySummary): void {
    if (entry.type === 'renewal') this.discarded = { batches: entry.executed, transactions: entry.forgotten }
    if (entry.type === 'batch') {
      this.batches.push(entry.id)
      this.starts.push(this.outcomes.size)
    }
    this.outcomes.restoreEntry(entry)
    if (entry.type === 'keyless') this.#addToSum(fromHex(entry.txId))
    else if ('transactions' in entry) this.#addToSum(entry.transactions.txIds)
  }

  #addToSum(ids: Uint8Array): void {
    const sum = this.sumOfIds
    for (let i = 0; i < ids.length; i++) sum[i & 31] = (sum[i & 31] ?? 0) ^ (ids[i] ?? 0)
  }
}
