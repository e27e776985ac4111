/**
 * Old ids of one part of an `IdTable`. They take 2.5 bytes of memory each, against 11 to 21 in hash
 * slots. A list cannot grow; it is built anew when ids are added. An id is stored as some bits of
 * its mark. Others with the same bits are few, and the caller tells them apart by the ids
 * themselves.
 */
import type { SpillFile } from './spill-file.js'

/**
 * Bits of a mark that are stored for each id. All marks of a part begin alike, and the bits after
 * that choose the bucket; at most these many are left.
 */
const LOW_BITS = 16
/** Ids in a bucket: on average between this number and twice as many. */
const BUCKET = 8
/** Numbers in one piece outside memory. */
const PIECE = 4096

export class ColdIds {
  readonly count: number
  readonly #spill: SpillFile
  /** How many bits at the end of a mark do not choose the bucket. */
  readonly #lowBits: number
  /** Where each bucket begins, and where the last one ends. */
  readonly #starts: Uint32Array
  readonly #lows: Uint16Array
  /** The numbers of the ids, in the same order, in pieces outside memory. */
  readonly #pieces: number[] = []

  /**
   * `tails`: the last `tailBits` bits of the marks; `numbers`: the ids' numbers, in the same order.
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
    for (let from = 0; from < sorted.length; from += PIECE) {
      const piece = sorted.subarray(from, from + PIECE)
      this.#pieces.push(spill.put(new Uint8Array(piece.buffer, piece.byteOffset, piece.byteLength)))
    }
  }

  #bucketOf(tail: number): number {
    return tail >>> this.#lowBits
  }

  #lowOf(tail: number): number {
    return tail & (2 ** this.#lowBits - 1)
  }

  /**
   * The number of the id whose mark ends in `tail`. `isIt` tells whether a number is that of the
   * wanted id.
   */
  find(tail: number, isIt: (number: number) => boolean): number | undefined {
    const [bucket, low] = [this.#bucketOf(tail), this.#lowOf(tail)]
    const end = this.#starts[bucket + 1] ?? 0
    for (let at = this.#starts[bucket] ?? 0; at < end; at++) {
      if (this.#lows[at] !== low) continue
      const number = this.#piece(Math.floor(at / PIECE))[at % PIECE] ?? 0
      if (isIt(number)) return number
    }
    return undefined
  }

  /** Writes all tails and numbers to the beginning of these lists. */
  copyTo(tails: Uint32Array, numbers: Uint32Array): void {
    for (let piece = 0; piece < this.#pieces.length; piece++) numbers.set(this.#piece(piece), PIECE * piece)
    for (let bucket = 0; bucket + 1 < this.#starts.length; bucket++)
      for (let at = this.#starts[bucket] ?? 0; at < (this.#starts[bucket + 1] ?? 0); at++)
        tails[at] = ((bucket << this.#lowBits) | (this.#lows[at] ?? 0)) >>> 0
  }

  #piece(index: number): Uint32Array {
    const bytes = this.#spill.get(this.#pieces[index] ?? 0)
    return new Uint32Array(bytes.buffer, bytes.byteOffset, bytes.length / 4)
  }
}
