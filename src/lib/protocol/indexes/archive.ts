/**
 * An index of old executed batches that are kept on disk instead of in memory. It stores the
 * numbers of each batch's records, and reads them again when the batch is requested.
 * `archived-batches.ts` decides which batches move here.
 */
import type { Id } from '../../base/bytes.js'
import { bytes, fromCbor } from '../../base/codec.js'
import { getOrAdd } from '../../base/collections.js'
import { invariant } from '../../base/errors.js'
import { type BatchStateRecord, batchIdIn, type KnownBatch } from '../core/journal/batch-state.js'
import type { Numbers, Tables } from '../core/ordering/tables.js'
import { emptyView } from '../model/arrival-view.js'
import type { Certificate } from '../model/certificate.js'
import { LIMITS, MAX_BATCH_BYTES } from '../model/protocol-limits.js'
import { type BatchSummary, undecodedBatch } from '../model/transaction.js'
import { recordCodecWith } from '../model/write-ahead-log-records.js'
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

/** The number of batches that share a table, which is dropped once all of them are pruned. */
const BATCHES_PER_TABLE = 2 ** 16
/**
 * How many recently read batches stay decoded, because a batch is usually requested several times
 * in a row.
 */
const MAX_CACHED_BATCHES = 8

export class Archive {
  readonly #clusterId: Id
  readonly #records: RecordReader
  /**
   * A table begins with one number for each of its batches: 0 if the batch is not archived, and
   * otherwise the index of a count that is followed by as many record numbers.
   */
  readonly #lists = new Map<number, Numbers>()
  readonly #state: { pruned: number }
  readonly #cache = new Map<Id, KnownBatch>()

  constructor(
    clusterId: Id,
    records: RecordReader,
    private readonly tables: Tables,
  ) {
    this.#clusterId = clusterId
    this.#records = records
    this.#state = tables.state({ pruned: 0 })
  }

  /** Archives the batch at a position, given the numbers of its records. */
  put(position: number, records: readonly number[]): void {
    const list = this.#listOf(position)
    if (this.has(position) && list.at(list.at(position % BATCHES_PER_TABLE)) === records.length) return
    const start = Math.max(BATCHES_PER_TABLE, list.length)
    list.put(position % BATCHES_PER_TABLE, start)
    for (const [i, number] of [records.length, ...records].entries()) list.put(start + i, number)
  }

  has(position: number): boolean {
    return position >= this.#state.pruned && this.#listOf(position).at(position % BATCHES_PER_TABLE) !== 0
  }

  #listOf(position: number): Numbers {
    const table = tableOf(position)
    return getOrAdd(this.#lists, table, () => this.tables.group(`${table}`).numbers('records'))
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
    if (this.has(position)) this.#listOf(position).put(position % BATCHES_PER_TABLE, 0)
    this.#cache.delete(id)
  }

  /** Removes the first `executed` batches. */
  prune(executed: number): void {
    for (let table = tableOf(this.#state.pruned); table < tableOf(executed); table++) {
      this.#lists.delete(table)
      this.tables.group(`${table}`).drop()
    }
    this.#state.pruned = executed
  }

  /** The numbers of an archived batch's records. */
  recordsOf(position: number): number[] {
    const list = this.#listOf(position)
    const start = list.at(position % BATCHES_PER_TABLE)
    return Array.from({ length: list.at(start) }, (_, i) => list.at(start + 1 + i))
  }
}

function tableOf(position: number): number {
  return Math.floor(position / BATCHES_PER_TABLE)
}

function isLater(record: { type: string }): record is BatchStateRecord {
  return record.type !== 'batch'
}
