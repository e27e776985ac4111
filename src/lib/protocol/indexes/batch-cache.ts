/**
 * Limits the memory of executed batches in two stages. First the decoded transactions of the oldest
 * batches are freed; later the whole batches move to the archive.
 */
import type { Batch } from '../model/transaction.js'

/** How much of the most recently executed data stays in memory. */
export interface CacheCapacity {
  /**
   * The number of transactions that stay decoded, because their clients are about to request them.
   */
  transactions: number
  /**
   * The bytes of older batches that stay in memory in encoded form, for signers that fetch them.
   * Each batch also counts `OVERHEAD_BYTES` for its votes and certificate.
   */
  bytes: number
}

const DEFAULT_CAPACITY: CacheCapacity = { transactions: 2048, bytes: 4 * 1024 * 1024 }
const OVERHEAD_BYTES = 4096
/**
 * Byzantine signers can pad the ORDER messages and certificates of a batch. Each such amount of
 * their memory therefore takes the room of one transaction, and later of another `OVERHEAD_BYTES`.
 */
const UNIT_BYTES = 16 * 1024

export class BatchCache {
  readonly #decoded: { batch: Batch; count: number; units: number }[] = []
  #transactions = 0
  readonly #encoded: { batch: Batch; cost: number }[] = []
  #bytes = 0
  readonly #evict: (batch: Batch) => boolean

  readonly #capacity: CacheCapacity

  /** `evict` removes a batch from memory, and returns false if that is not possible yet. */
  constructor(evict: (batch: Batch) => boolean, room = DEFAULT_CAPACITY) {
    this.#evict = evict
    this.#capacity = room
  }

  /** `statementBytes` is the memory of the ORDER messages and certificates kept with the batch. */
  executed(batch: Batch, statementBytes = 0): void {
    const units = Math.floor(statementBytes / UNIT_BYTES)
    const count = Math.max(batch.transactions.length, units)
    this.#decoded.push({ batch, count, units })
    this.#transactions += count
    for (
      let [oldest] = this.#decoded;
      oldest && this.#transactions > this.#capacity.transactions;
      [oldest] = this.#decoded
    ) {
      oldest.batch.rest()
      this.#transactions -= oldest.count
      this.#decoded.shift()
      this.addEncoded(oldest.batch, oldest.units)
    }
  }

  /** Adds a batch that is in memory without its decoded transactions. */
  addEncoded(batch: Batch, units = 0): void {
    const cost = batch.bytes.length + (1 + units) * OVERHEAD_BYTES
    this.#encoded.push({ batch, cost })
    this.#bytes += cost
    // The new batch is never evicted, because it is about to be used.
    for (
      let [oldest] = this.#encoded;
      oldest && oldest.batch !== batch && this.#bytes > this.#capacity.bytes && this.#evict(oldest.batch);
      [oldest] = this.#encoded
    ) {
      this.#bytes -= oldest.cost
      this.#encoded.shift()
    }
  }
}
