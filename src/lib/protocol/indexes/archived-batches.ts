/**
 * The journal's table of batches for a node that can read its records back from disk. Batches that
 * were executed long ago move from memory to the archive.
 */
import type { Id } from '../../base/bytes.js'
import { invariant } from '../../base/errors.js'
import { memoryOf } from '../core/held-messages.js'
import { applyToBatch, type Decision, type KnownBatch } from '../core/journal/batch-state.js'
import { KnownBatches, type KnownBatchesOptions } from '../core/journal/batch-table.js'
import type { Journal } from '../core/journal/journal.js'
import type { KeyLogs } from '../core/ordering/dependency-key-logs.js'
import type { Certificate } from '../model/certificate.js'
import type { Batch } from '../model/transaction.js'
import type { Value } from '../model/vote-tally.js'
import { Archive, type RecordReader } from './archive.js'
import { BatchCache } from './batch-cache.js'

/** Returns a journal's table of batches, which must be one with an archive. */
export function archivedBatchesIn({ batches }: Journal): ArchivedBatches {
  invariant(batches instanceof ArchivedBatches, 'a process reads old batches from their records')
  return batches
}

export class ArchivedBatches extends KnownBatches {
  readonly #options: KnownBatchesOptions
  readonly #records: RecordReader
  readonly #archive: Archive
  readonly #batchCache: BatchCache

  constructor(options: KnownBatchesOptions, records: RecordReader) {
    super()
    this.#options = options
    this.#records = records
    this.#archive = new Archive(options.clusterId, records, options.tables)
    this.#batchCache = new BatchCache((batch) => this.#moveToArchive(batch), records.room)
  }

  override get(batchId: Id): KnownBatch | undefined {
    return this.inMemory.get(batchId) ?? this.#archived(batchId)
  }

  override certificateOf(batchId: Id): Certificate | undefined {
    const position = this.#positionOf(batchId)
    const isArchived = position !== undefined && !this.inMemory.has(batchId) && this.#archive.has(position)
    return isArchived ? this.#archive.certificateAt(position) : super.certificateOf(batchId)
  }

  override getExisting(batchId: Id): KnownBatch {
    const known = this.inMemory.get(batchId)
    if (known) return known
    const archived = this.reload(batchId)
    invariant(archived, `batch ${batchId} arrived before anything else was recorded of it`)
    this.#batchCache.addEncoded(archived.batch)
    return archived
  }

  override reload(batchId: Id): KnownBatch | undefined {
    const known = this.get(batchId)
    const position = this.#positionOf(batchId)
    if (!known || position === undefined) return known
    this.#archive.remove(position, batchId)
    this.inMemory.set(batchId, known)
    return known
  }

  /**
   * Prepares a checkpoint by entering the executed batches in memory into the archive too. Returns
   * those that their records do not describe, which the checkpoint must hold in full.
   */
  archiveAll(): KnownBatch[] {
    return [...this.inMemory.values()].filter((known) => {
      const position = this.#positionOf(known.batch.id)
      if (position !== undefined && isArchivable(known)) this.#archive.put(position, known.records)
      return position !== undefined && !isArchivable(known)
    })
  }

  /** Restores a batch that `archiveAll` returned. */
  restore(known: KnownBatch): void {
    known.committed &&= this.#decisionOf(known, known.committed.certificate)
    this.inMemory.set(known.batch.id, known)
  }

  override prune(executed: number, logs: KeyLogs): void {
    super.prune(executed, logs)
    this.#archive.prune(executed)
  }

  override prepareRecordDeletion(first = this.#records.first, open: Iterable<Id> = []): void {
    const isLost = (number: number) => number < first
    // Batches in memory are handled first, because each batch that returns from the archive pushes
    // another one into it.
    for (const known of this.inMemory.values()) if (known.records?.some(isLost)) delete known.records
    for (const batchId of open) {
      const position = this.#positionOf(batchId)
      // The record numbers are dropped at once, because a batch that still had them could return to
      // the archive.
      if (position !== undefined && this.#archive.has(position) && this.#archive.recordsOf(position).some(isLost))
        delete this.getExisting(batchId).records
    }
  }

  /** Notes an executed batch, which moves to the archive once enough later batches are executed. */
  override onBatchExecuted(batch: Batch): void {
    const { committed, accepted, superseded, endorsed, acceptedLock, orders } = this.inMemory.get(batch.id) ?? {}
    const statements = [committed?.certificate, accepted, superseded, endorsed, acceptedLock, orders]
    this.#batchCache.executed(batch, memoryOf(statements))
  }

  #positionOf(batchId: Id): number | undefined {
    return this.#options.logs().positionOf(batchId)
  }

  #archived(batchId: Id): KnownBatch | undefined {
    const position = this.#positionOf(batchId)
    if (position === undefined || !this.#archive.has(position)) return undefined
    return this.#archive.read(position, { id: batchId, keys: this.#options.logs().keysOf(batchId) }, (known, record) =>
      applyToBatch(known, record, (_, certificate) => this.#decisionOf(known, certificate)),
    )
  }

  /** Computes the value lazily, because that is slow and few callers need it. */
  #decisionOf(known: KnownBatch, certificate: Certificate): Decision {
    const { valueIn } = this.#options
    let value: Value | undefined
    return {
      certificate,
      get value() {
        value ??= valueIn(known, certificate)
        return value
      },
    }
  }

  /** Moves a batch from memory to the archive. Returns false if it must be tried again later. */
  #moveToArchive({ id }: Batch): boolean {
    const known = this.inMemory.get(id)
    const position = this.#positionOf(id)
    // A batch that is pruned, rolled back, or not fully described by its records cannot be
    // archived.
    if (!known || !isArchivable(known) || position === undefined) return true
    if (known.records.some((number) => number >= this.#records.durable)) return false
    this.#archive.put(position, known.records)
    return this.inMemory.delete(id)
  }
}

function isArchivable(known: KnownBatch): known is KnownBatch & { records: number[] } {
  return known.records !== undefined && !known.isForgotten
}
