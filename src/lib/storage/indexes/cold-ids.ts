/**
 * A compact, immutable index of the old ids in one shard of an `IdTable`. It takes 2.5 bytes of
 * memory per id, compared with 11 to 21 in the hash table, and is rebuilt when ids are added. It
 * stores only some bits of each id's fingerprint; the caller resolves the few collisions by
 * comparing the full ids.
 */
import type { SpillFile } from './spill-file.js'

/**
 * The maximum number of fingerprint bits stored per id. The leading bits select the shard and the
 * following bits the bucket, so neither needs to be stored.
 */
const LOW_BITS = 16
/** The average number of ids in a bucket lies between this number and twice as many. */
const BUCKET = 8
/** How many id numbers are written to the spill file as one page. */
const PAGE_SIZE = 4096

export class ColdIds {
  readonly count: number
  readonly #spill: SpillFile
  /** How many trailing bits of a fingerprint do not select the bucket. */
  readonly #lowBits: number
  /** The start index of each bucket, followed by the end index of the last one. */
  readonly #starts: Uint32Array
  readonly #lows: Uint16Array
  /** Spill file handles of the pages that hold the ids' numbers, in the same order as `#lows`. */
  readonly #pages: number[] = []

  /**
   * `tails` holds the last `tailBits` bits of each fingerprint, and `numbers` the ids' numbers in
   * the same order.
   */
  constructor(spill: SpillFile, tailBits: number, tails: Uint32Array, numbers: Uint32Array) {
    this.#spill = spill
    this.count = tails.length
    const bucketBits = Math.max(tailBits - LOW_BITS, Math.floor(Math.log2(Math.max(1, this.count / BUCKET))))
    this.#lowBits = Math.max(0, tailBits - bucketBits)
    this.#starts = new Uint32Array(2 ** (tailBits - this.#lowBits) + 1)
    this.#lows = new Uint16Array(this.count)
    const [starts, sorted] = [this.#starts, new Uint32Array(this.count)]
    for (const tail of tails) starts[this.#bucketOf(tail) + 1] = (starts[this.#bucketOf(tail) + 1] ?? 0) + 1
    for (let bucket = 1; bucket < starts.length; bucket++)
      starts[bucket] = (starts[bucket] ?? 0) + (starts[bucket - 1] ?? 0)
    const next = starts.slice()
    for (let i = 0; i < tails.length; i++) {
      const tail = tails[i] ?? 0
      const bucket = this.#bucketOf(tail)
      const at = next[bucket] ?? 0
      next[bucket] = at + 1
      this.#lows[at] = this.#lowOf(tail)
      sorted[at] = numbers[i] ?? 0
    }
    for (let from = 0; from < sorted.length; from += PAGE_SIZE) {
      const piece = sorted.subarray(from, from + PAGE_SIZE)
      this.#pages.push(spill.put(new Uint8Array(piece.buffer, piece.byteOffset, piece.byteLength)))
    }
  }

  #bucketOf(tail: number): number {
    return tail >>> this.#lowBits
  }

  #lowOf(tail: number): number {
    return tail & (2 ** this.#lowBits - 1)
  }

  /**
   * Returns the number of the id whose fingerprint ends in `tail`. `matches` checks whether a
   * candidate number belongs to the wanted id.
   */
  find(tail: number, matches: (number: number) => boolean): number | undefined {
    const [bucket, low] = [this.#bucketOf(tail), this.#lowOf(tail)]
    const end = this.#starts[bucket + 1] ?? 0
    for (let at = this.#starts[bucket] ?? 0; at < end; at++) {
      if (this.#lows[at] !== low) continue
      const number = this.#readPage(Math.floor(at / PAGE_SIZE))[at % PAGE_SIZE] ?? 0
      if (matches(number)) return number
    }
    return undefined
  }

  /** Copies all fingerprint tails and id numbers to the start of these arrays. */
  copyTo(tails: Uint32Array, numbers: Uint32Array): void {
    for (let piece = 0; piece < this.#pages.length; piece++) numbers.set(this.#readPage(piece), PAGE_SIZE * piece)
    for (let bucket = 0; bucket + 1 < this.#starts.length; bucket++)
      for (let at = this.#starts[bucket] ?? 0; at < (this.#starts[bucket + 1] ?? 0); at++)
        tails[at] = ((bucket << this.#lowBits) | (this.#lows[at] ?? 0)) >>> 0
  }

  #readPage(index: number): Uint32Array {
    const bytes = this.#spill.get(this.#pages[index] ?? 0)
    return new Uint32Array(bytes.buffer, bytes.byteOffset, bytes.length / 4)
  }
}
