/**
 * Holds the state of each batch that has arrived, in memory until the batch is pruned. Long-running
 * processes use `lib/storage/indexes/archived-batches.ts` instead, which reloads old batches from
 * their stored records.
 */
import type { Id } from '../../base/bytes.js'
import { invariant } from '../../base/errors.js'
import type { Certificate } from '../model/certificate.js'
import type { Batch } from '../model/transaction.js'
import type { Value } from '../model/vote-tally.js'
import type { KeyLogs } from '../ordering/dependency-key-logs.js'
import { type BatchHead, headOf, type KnownBatch } from './batch-state.js'

/** The dependencies that a journal passes to its table of batches. */
export interface KnownBatchesOptions {
  clusterId: Id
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

  /**
   * Adds the number of a newly stored record to the list of records about a batch, and returns the
   * batch's state.
   */
  noteRecord(batchId: Id, number: number): KnownBatch {
    const known = this.getExisting(batchId)
    known.records?.push(number)
    return known
  }

  /** Registers an executed batch whose records are on disk. Only subclasses support this. */
  restore(_position: number, _head: BatchHead, _records: readonly number[]): void {
    invariant(false, 'only a batch table that can reload records restores unpruned batches')
  }

  /** Returns the root signer and certificate type of a batch that is not pruned. */
  headOf(batchId: Id): BatchHead | undefined {
    const known = this.inMemory.get(batchId)
    return known && headOf(known)
  }

  /**
   * Removes an executed batch and returns its root signer and certificate type. All earlier batches
   * must already be pruned.
   */
  prune(batchId: Id): BatchHead {
    const head = this.headOf(batchId)
    invariant(head, `batch ${batchId} is executed, and not pruned`)
    this.inMemory.delete(batchId)
    return head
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
