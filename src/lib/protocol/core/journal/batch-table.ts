/**
 * Holds the state of each batch that has arrived, in memory until the batch is pruned. Nodes use
 * `protocol/indexes/archived-batches.ts` instead, which reloads old batches from their records.
 */
import type { Id } from '../../../base/bytes.js'
import { invariant } from '../../../base/errors.js'
import type { Certificate } from '../../model/certificate.js'
import type { Batch } from '../../model/transaction.js'
import type { Value } from '../../model/vote-tally.js'
import type { KeyLogs } from '../ordering/dependency-key-logs.js'
import type { Tables } from '../ordering/tables.js'
import type { KnownBatch } from './batch-state.js'

/** The dependencies that a journal passes to its table of batches. */
export interface KnownBatchesOptions {
  clusterId: Id
  tables: Tables
  /**
   * Returns the journal's per-key logs of executed batches. This is a function because a rollback
   * or garbage collection replaces the logs with a new object.
   */
  logs: () => KeyLogs
  valueIn: (known: KnownBatch, certificate: Certificate) => Value
}

export class KnownBatches {
  /** The batches held in memory rather than reloaded from records, in arrival order. */
  readonly inMemory = new Map<Id, KnownBatch>()

  /** Returns the state of a batch. Callers must not modify it, because it may be a copy. */
  get(batchId: Id): KnownBatch | undefined {
    return this.inMemory.get(batchId)
  }

  /** Returns the final certificate of a committed batch. */
  certificateOf(batchId: Id): Certificate | undefined {
    return this.inMemory.get(batchId)?.committed?.certificate
  }

  /**
   * Returns the mutable state of a batch that must have arrived, so that a record can update it.
   */
  getExisting(batchId: Id): KnownBatch {
    const known = this.inMemory.get(batchId)
    invariant(known, `batch ${batchId} arrived before anything else was recorded of it`)
    return known
  }

  /** Loads a batch back into memory after its execution was rolled back, and returns its state. */
  reload(batchId: Id): KnownBatch | undefined {
    return this.inMemory.get(batchId)
  }

  /** Removes the first `executed` batches of the logs. */
  prune(executed: number, logs: KeyLogs): void {
    for (const batchId of this.inMemory.keys())
      if ((logs.positionOf(batchId) ?? executed) < executed) this.inMemory.delete(batchId)
  }

  /**
   * Called before the stored records numbered below `first` are deleted. A batch that is not pruned
   * can then no longer be reloaded from those records, so it must be kept in memory. `open` lists
   * the ids of such batches, which may already have been evicted from memory.
   */
  prepareRecordDeletion(_first?: number, _open?: Iterable<Id>): void {}

  /** Called after a batch was executed, so that subclasses can evict it from memory. */
  onBatchExecuted(_batch: Batch): void {}
}
