/**
 * An index of old executed batches that are kept on disk instead of in memory. It stores the
 * numbers of each batch's records, and reads them again when the batch is requested.
 * `archived-batches.ts` decides which batches move here.
 */
import type { Id } from '../../base/bytes.js'
import { bytes, fromCbor } from '../../base/codec.js'
import { getOrAdd } from '../../base/collections.js'
import { invariant } from '../../base/errors.js'
import { type BatchHead, type BatchStateRecord, batchIdIn, type KnownBatch } from '../../core/journal/batch-state.js'
import { emptyView } from '../../core/model/arrival-view.js'
import type { Certificate } from '../../core/model/certificate.js'
import { LIMITS, MAX_BATCH_BYTES } from '../../core/model/protocol-limits.js'
import { type BatchSummary, undecodedBatch } from '../../core/model/transaction.js'
import { recordCodecWith } from '../../core/model/write-ahead-log-records.js'
import type { CacheCapacity } from './batch-cache.js'

/** Reads the signer's records from disk. Records are numbered from 0, including pruned ones. */
export interface RecordReader {
  /** The number of the first record that is not pruned. */
  readonly first: number
  /** The number of records that are known to be durable. */
  readonly durable: number
  /** Returns an encoded record. Throws `STORE_FAILED` if it cannot be read. */
  recordAt(number: number): Uint8Array
  /**
   * How much of the most recently executed data stays in memory. Defaults to `DEFAULT_CAPACITY`.
   */
  readonly room?: CacheCapacity
}

/** A record codec that leaves the batch encoded, because its transactions are rarely needed. */
const recordCodec = recordCodecWith(bytes({ max: MAX_BATCH_BYTES }))

/**
 * The archive keeps four numbers per batch: three record numbers and a header. Most batches have at
 * most three records.
 */
const GROUP = 4
const IN_GROUP = GROUP - 1
/** The number of batches whose groups share one array. */
const BATCHES_PER_PAGE = 256
/**
 * Record numbers are stored modulo this number, so that they fit into 32 bits. Pruning lets a node
 * write far more records than that, but it never holds as many.
 */
const RECORD_MODULUS = 2 ** 32 - 1
/**
 * How many recently read batches stay decoded, because a batch is usually requested several times
 * in a row.
 */
const MAX_CACHED_BATCHES = 8

export class Archive {
  readonly #clusterId: Id
  readonly #records: RecordReader
  /**
   * `GROUP` numbers per batch, by its position in the execution order. The first three are record
   * numbers + 1, or 0 for none. The last is the header: 2 × root signer + 1, plus 1 for a fast
   * certificate, or 0 if the batch is not archived. Pruned batches have no page.
   */
  readonly #pages = new Map<number, Uint32Array>()
  #firstPage = 0
  /** The record numbers of batches that have more than three records, by batch position. */
  readonly #overflowRecords = new Map<number, readonly number[]>()
  readonly #cache = new Map<Id, KnownBatch>()

  constructor(clusterId: Id, records: RecordReader) {
    this.#clusterId = clusterId
    this.#records = records
  }

  /**
   * Archives the batch at a position, given the numbers of its records. Returns false, and does
   * nothing, while one of these records is not durable.
   */
  put(position: number, { initiator, isFast }: BatchHead, records: readonly number[]): boolean {
    if (records.some((number) => number >= this.#records.durable)) return false
    const group = [
      ...Array.from({ length: IN_GROUP }, (_, i) => ((records[i] ?? -1) % RECORD_MODULUS) + 1),
      2 * initiator + Number(isFast) + 1,
    ]
    getOrAdd(this.#pages, pageOf(position), () => new Uint32Array(GROUP * BATCHES_PER_PAGE)).set(
      group,
      offsetOf(position),
    )
    if (records.length > IN_GROUP) this.#overflowRecords.set(position, records.slice(IN_GROUP))
    return true
  }

  has(position: number): boolean {
    return this.#at(position, IN_GROUP) !== 0
  }

  /** Returns one number from the group of the batch at a position. */
  #at(position: number, index: number): number {
    return this.#pages.get(pageOf(position))?.[offsetOf(position) + index] ?? 0
  }

  /**
   * Returns the root signer and path of the batch at a position, or undefined if it is not
   * archived.
   */
  headOf(position: number): BatchHead | undefined {
    const head = this.#at(position, IN_GROUP) - 1
    return head < 0 ? undefined : { initiator: head >>> 1, isFast: head % 2 === 1 }
  }

  /**
   * Reads an archived batch back from its records. `learn` applies each record to the batch's
   * state, as it did originally.
   */
  read(
    position: number,
    { id, keys }: Omit<BatchSummary, 'initiator'>,
    learn: (known: KnownBatch, record: BatchStateRecord) => void,
  ): KnownBatch {
    const latest = this.#cache.get(id)
    if (latest) return latest
    const records = this.recordsOf(position)
    const read = records.map((number) => this.#recordAt(number))
    const arrival = read.find((record) => record.type === 'batch')
    invariant(arrival, `batch ${id} has a record of its arrival`)
    const batch = undecodedBatch(this.#clusterId, arrival.batch, { id, keys })
    const known: KnownBatch = { batch, frozen: emptyView(), promised: 0, orders: new Map(), records }
    for (const record of read) {
      if (!isLater(record)) continue
      invariant(batchIdIn(record) === id, `the records of batch ${id} are its own`)
      learn(known, record)
    }
    // Only a vote records the arrival view, so a batch without a vote has lost it, and the signer
    // must not sign for that batch.
    if (!known.vote) known.isForgotten = true
    const [oldest] = this.#cache.size >= MAX_CACHED_BATCHES ? this.#cache.keys() : []
    if (oldest !== undefined) this.#cache.delete(oldest)
    this.#cache.set(id, known)
    return known
  }

  /**
   * Reads only the certificate of the batch at a position. It searches backwards, because the
   * certificate is usually the last record.
   */
  certificateAt(position: number): Certificate | undefined {
    for (const number of this.recordsOf(position).reverse()) {
      const record = this.#recordAt(number)
      if (record.type === 'certificate') return record.certificate
    }
    return undefined
  }

  #recordAt(number: number) {
    return fromCbor(recordCodec, this.#records.recordAt(number), LIMITS.recordBytes, `record ${number}`)
  }

  /** Removes a batch from the archive, because another record about it will be written. */
  remove(position: number, id: Id): void {
    this.#pages.get(pageOf(position))?.set([0], offsetOf(position) + IN_GROUP)
    this.#overflowRecords.delete(position)
    this.#cache.delete(id)
  }

  /** Removes a pruned batch. All earlier batches must have been pruned already. */
  prune(position: number, id: Id): void {
    this.remove(position, id)
    if (pageOf(position) === this.#firstPage) return
    this.#firstPage = pageOf(position)
    for (const page of this.#pages.keys()) if (page < this.#firstPage) this.#pages.delete(page)
  }

  /** The numbers of a batch's records. */
  recordsOf(position: number): number[] {
    const last = this.#records.durable - 1
    const inGroup = Array.from({ length: IN_GROUP }, (_, i) => this.#at(position, i) - 1)
      .filter((remainder) => remainder >= 0)
      .map((remainder) => last - ((last - remainder) % RECORD_MODULUS))
    return [...inGroup, ...(this.#overflowRecords.get(position) ?? [])]
  }
}

function pageOf(position: number): number {
  return Math.floor(position / BATCHES_PER_PAGE)
}

function offsetOf(position: number): number {
  return GROUP * (position % BATCHES_PER_PAGE)
}

function isLater(record: { type: string }): record is BatchStateRecord {
  return record.type !== 'batch'
}
