/**
 * All facts about each batch that has arrived. They stay in memory until the batch is pruned. A
 * process that runs for long passes in `lib/memory/archived-batches.ts`, which reads old batches
 * from their records again.
 */
import type { Id } from '../../base/bytes.js'
import { invariant } from '../../base/errors.js'
import type { Certificate } from '../model/certificate.js'
import type { Value } from '../model/tally.js'
import type { Batch } from '../model/transaction.js'
import type { KeyLogs } from '../ordering/key-logs.js'
import { type BatchHead, headOf, type KnownBatch } from './known-batch.js'

/** What a journal gives to the object that keeps its batches. */
export interface KnownBatchesOptions {
  clusterId: Id
  /** The present logs. */
  logs: () => KeyLogs
  valueIn: (known: KnownBatch, certificate: Certificate) => Value
}

export class KnownBatches {
  /** All batches that are not read from records, in the order of arrival. */
  readonly inMemory = new Map<Id, KnownBatch>()

  /** All facts about a batch. Do not change them: they may be a copy. */
  get(batchId: Id): KnownBatch | undefined {
    return this.inMemory.get(batchId)
  }

  /** The certificate under which a batch is committed. */
  certificateOf(batchId: Id): Certificate | undefined {
    return this.inMemory.get(batchId)?.committed?.certificate
  }

  /** The facts about a batch that has arrived, so that a record can change them. */
  must(batchId: Id): KnownBatch {
    const known = this.inMemory.get(batchId)
    invariant(known, `batch ${batchId} arrived before anything else was recorded of it`)
    return known
  }

  /** A batch that is no longer executed, back in memory. */
  takeBack(batchId: Id): KnownBatch | undefined {
    return this.inMemory.get(batchId)
  }

  /** Takes in the number of a new record about a batch, and returns the batch. */
  said(batchId: Id, number: number): KnownBatch {
    const known = this.must(batchId)
    known.records?.push(number)
    return known
  }

  /** Takes in an executed batch whose records are on the disk. */
  restore(_place: number, _head: BatchHead, _records: readonly number[]): void {
    invariant(false, 'records can be read again')
  }

  /** The head of a batch that is not pruned. */
  headOf(batchId: Id): BatchHead | undefined {
    const known = this.inMemory.get(batchId)
    return known && headOf(known)
  }

  /** Takes out an executed batch and returns its head; all before it must be pruned. */
  prune(batchId: Id): BatchHead {
    const head = this.headOf(batchId)
    invariant(head, `batch ${batchId} is executed, and not pruned`)
    this.inMemory.delete(batchId)
    return head
  }

  /**
   * Called when records before `first` are pruned or about to be. The batches that they are about
   * stay in memory. `open`: those of these batches that may have left it.
   */
  losesBefore(_first?: number, _open?: Iterable<Id>): void {}

  /** Called when a batch was executed. */
  executed(_batch: Batch): void {}
}
