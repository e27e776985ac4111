/**
 * The journal's table of batches for a node that can read its records back from disk. Batches that
 * were executed long ago move from memory to the archive.
 */
import type { Id } from '../../base/bytes.js'
import { invariant } from '../../base/errors.js'
import { applyToBatch, type BatchHead, headOf, type KnownBatch } from '../../core/journal/batch-state.js'
import { KnownBatches, type KnownBatchesOptions } from '../../core/journal/batch-table.js'
import type { Journal } from '../../core/journal/journal.js'
import type { Certificate } from '../../core/model/certificate.js'
import type { Batch } from '../../core/model/transaction.js'
import type { Value } from '../../core/model/vote-tally.js'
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
  /**
   * How many batches, from the start of the execution order, the checkpoint already covers.
   * `#laterRecords` lists the records written about them since then, as pairs of batch position and
   * record number.
   */
  #inCheckpoint = 0
  #laterRecords: number[] = []

  constructor(options: KnownBatchesOptions, records: RecordReader) {
    super()
    this.#options = options
    this.#records = records
    this.#archive = new Archive(options.clusterId, records)
    this.#batchCache = new BatchCache((batch) => this.#moveToArchive(batch), records.room)
  }

  override get(batchId: Id): KnownBatch | undefined {
    return this.inMemory.get(batchId) ?? this.#archived(batchId)
  }

  override certificateOf(batchId: Id): Certificate | undefined {
    const position = this.#positionOf(batchId)
    const isArchived = position !== undefined && this.#archive.has(position)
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
    const known = this.#archived(batchId)
    const position = this.#positionOf(batchId)
    if (!known || position === undefined) return this.inMemory.get(batchId)
    this.#archive.remove(position, batchId)
    this.inMemory.set(batchId, known)
    return known
  }

  override noteRecord(batchId: Id, number: number): KnownBatch {
    const known = super.noteRecord(batchId, number)
    const position = this.#inCheckpoint === 0 ? undefined : this.#positionOf(batchId)
    if (position !== undefined && position < this.#inCheckpoint) this.#laterRecords.push(position, number)
    return known
  }

  /**
   * Returns and clears the pairs in `#laterRecords`, and notes that the checkpoint now covers the
   * first `inCheckpoint` batches.
   */
  takeLater(inCheckpoint: number): number[] {
    this.#inCheckpoint = inCheckpoint
    return this.#laterRecords.splice(0)
  }

  /** Restores the pairs that `takeLater` returned. Their batches must be restored first. */
  restoreLater(pairs: readonly number[]): void {
    for (let i = 0; i < pairs.length; i += 2) {
      const [position = 0, number = 0] = pairs.slice(i, i + 2)
      const head = this.#archive.headOf(position)
      invariant(
        head && this.#archive.put(position, head, [...this.#archive.recordsOf(position), number]),
        'they are restored',
      )
    }
  }

  /** The numbers of the records about a batch. */
  recordsOf(batchId: Id): readonly number[] {
    const position = this.#positionOf(batchId)
    return this.inMemory.get(batchId)?.records ?? (position === undefined ? [] : this.#archive.recordsOf(position))
  }

  override restore(position: number, head: BatchHead, records: readonly number[]): void {
    invariant(this.#archive.put(position, head, records), 'what is taken back is on the disk')
    this.#inCheckpoint = position + 1
  }

  override headOf(batchId: Id): BatchHead | undefined {
    const position = this.#positionOf(batchId)
    return super.headOf(batchId) ?? (position === undefined ? undefined : this.#archive.headOf(position))
  }

  /**
   * Prunes a batch without reading its records, because very many batches may be pruned at once.
   */
  override prune(batchId: Id): BatchHead {
    const head = super.prune(batchId)
    const position = this.#positionOf(batchId)
    if (position !== undefined && this.#archive.has(position)) this.#archive.prune(position, batchId)
    return head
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
    this.#batchCache.executed(batch)
  }

  #positionOf(batchId: Id): number | undefined {
    return this.#options.logs().positionOf(batchId)
  }

  #archived(batchId: Id): KnownBatch | undefined {
    const position = this.#positionOf(batchId)
    if (position === undefined || !this.#archive.has(position)) return undefined
    const { valueIn, logs } = this.#options
    return this.#archive.read(position, { id: batchId, keys: logs().keysOf(batchId) }, (known, record) =>
      applyToBatch(known, record, (_, certificate) => {
        // The decided value is computed lazily, because that is slower than reading the certificate
        // and few callers need it.
        let value: Value | undefined
        return {
          certificate,
          get value() {
            value ??= valueIn(known, certificate)
            return value
          },
        }
      }),
    )
  }

  /** Moves a batch from memory to the archive. Returns false if it must be tried again later. */
  #moveToArchive({ id }: Batch): boolean {
    const known = this.inMemory.get(id)
    const position = this.#positionOf(id)
    // A batch that is pruned, rolled back, or not fully described by its records cannot be
    // archived.
    if (!known?.records || known.isForgotten || position === undefined) return true
    const isThere = this.#archive.put(position, headOf(known), known.records)
    if (isThere) this.inMemory.delete(id)
    return isThere
  }
}
