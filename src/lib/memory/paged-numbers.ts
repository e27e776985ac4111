/**
 * A list of numbers from 0 to 2^32 − 1 that only grows, in pieces, so that it is never copied as a
 * whole. It takes four bytes for each number. The beginning of a long list can be moved to a spill
 * file.
 */
import type { SpillFile } from './spill-file.js'

/**
 * Numbers in one piece, a power of two. The first piece begins with FIRST numbers and doubles, for
 * many lists stay short.
 */
const BITS = 14
const PIECE = 2 ** BITS
const FIRST = 32
/** Pieces that are kept after they were read from the spill file. */
const READ = 4

/** The file for the beginning of a list, and how many pieces at its end stay in memory. */
export interface SpilledPages {
  spill: SpillFile | undefined
  pieces: number
}

export class PagedNumbers {
  /** Undefined for pieces in the spill file. */
  readonly #pieces: (Uint32Array | undefined)[] = [new Uint32Array(FIRST)]
  #length = 0
  readonly #spill: SpillFile | undefined
  readonly #inMemory: number
  /** The pieces before this one are in the spill file, at `#places`, or dropped. */
  #next = 0
  readonly #places: number[] = []
  readonly #read = new Map<number, Uint32Array>()

  /** `first`: how many numbers come before all that is put here; they are 0 and take no memory. */
  constructor({ spill, pieces }: SpilledPages = { spill: undefined, pieces: 0 }, first = 0) {
    this.#spill = spill
    this.#inMemory = pieces
    if (first === 0) return
    this.#length = first
    this.#next = first >>> BITS
    this.#pieces.length = 0
    this.#pieces[this.#next] = new Uint32Array(PIECE)
  }

  get length(): number {
    return this.#length
  }

  push(number: number): void {
    this.#room()[this.#length++ % PIECE] = number
  }

  /**
   * Appends a group. All groups of a list have the same size, a power of two up to 32, so that none
   * is in two pieces.
   */
  pushGroup(group: Uint32Array): void {
    const piece = this.#room()
    const start = this.#length % PIECE
    for (let i = 0; i < group.length; i++) piece[start + i] = group[i] ?? 0
    this.#length += group.length
  }

  /**
   * Appends any number of them. Do not change the array afterwards, for whole pieces are not
   * copied.
   */
  pushAll(numbers: Uint32Array): void {
    for (let from = 0; from < numbers.length; ) {
      const start = this.#length % PIECE
      const isWhole = start === 0 && numbers.length - from >= PIECE
      const piece = isWhole ? this.#begin(numbers.subarray(from, from + PIECE)) : this.#room()
      const part = numbers.subarray(from, from + piece.length - start)
      if (!isWhole) piece.set(part, start)
      this.#length += part.length
      from += part.length
    }
  }

  /** Reads the group at a place, which must be in the list. */
  readGroup(place: number, group: Uint32Array): void {
    const piece = this.#pieceOf(place)
    const start = place % PIECE
    for (let i = 0; i < group.length; i++) group[i] = piece?.[start + i] ?? 0
  }

  /** Puts a group at a place, as `put` does. */
  putGroup(place: number, group: Uint32Array): void {
    this.put(place + group.length - 1, group[group.length - 1] ?? 0)
    this.#pieces[place >>> BITS]?.set(group, place % PIECE)
  }

  /** Whether this group is at a place, which must be in the list. */
  isGroupAt(place: number, group: Uint32Array): boolean {
    const piece = this.#pieceOf(place)
    const start = place % PIECE
    if (!piece) return false
    for (let i = 0; i < group.length; i++) if (piece[start + i] !== group[i]) return false
    return true
  }

  /** The last piece, with room for one more number. */
  #room(): Uint32Array {
    const index = this.#length >>> BITS
    const piece = this.#pieces[index]
    if (piece && this.#length % PIECE < piece.length) return piece
    const larger = new Uint32Array(piece ? 2 * piece.length : PIECE)
    if (piece) larger.set(piece)
    return this.#begin(larger)
  }

  /** Makes this the last piece. */
  #begin(piece: Uint32Array): Uint32Array {
    const index = this.#length >>> BITS
    this.#pieces[index] = piece
    if (this.#spill && index - this.#next >= this.#inMemory) this.#moveOut(this.#spill)
    return piece
  }

  #moveOut(spill: SpillFile): void {
    const piece = this.#pieces[this.#next]
    if (piece) this.#places[this.#next] = spill.put(new Uint8Array(piece.buffer, piece.byteOffset, piece.byteLength))
    this.#pieces[this.#next++] = undefined
  }

  /**
   * Frees the memory of all before a place, which may read as 0 from then on. Not for lists with a
   * spill file.
   */
  letGo(place: number): void {
    while (this.#next < place >>> BITS) this.#pieces[this.#next++] = undefined
  }

  #pieceOf(place: number): Uint32Array | undefined {
    return this.#pieces[place >>> BITS] ?? (place < this.#length ? this.#again(place >>> BITS) : undefined)
  }

  /** Reads a piece from the spill file. */
  #again(index: number): Uint32Array | undefined {
    const known = this.#read.get(index)
    if (known) return known
    const place = this.#places[index]
    const bytes = place === undefined ? undefined : this.#spill?.get(place)
    if (!bytes) return undefined
    const piece = new Uint32Array(bytes.buffer, bytes.byteOffset, bytes.length / 4)
    const [oldest] = this.#read.size >= READ ? this.#read.keys() : []
    if (oldest !== undefined) this.#read.delete(oldest)
    this.#read.set(index, piece)
    return piece
  }

  /** The number at a place; 0 outside the list. */
  at(place: number): number {
    // Compared first, for `>>>` would wrap places above 32 bits.
    return place < this.#length ? (this.#pieceOf(place)?.[place % PIECE] ?? 0) : 0
  }

  /**
   * In an ascending list: the place of the last number that is not above `number`; −1 if there is
   * none.
   */
  lastUpTo(number: number): number {
    let [low, high] = [-1, this.#length - 1]
    while (low < high) {
      const middle = Math.ceil((low + high) / 2)
      if (this.at(middle) <= number) low = middle
      else high = middle - 1
    }
    return low
  }

  /** Puts a number at a place. If that is after the end, the places between get 0. */
  put(place: number, number: number): void {
    if (place === this.#length) return this.push(number)
    while (this.#length <= place) this.push(0)
    const index = place >>> BITS
    let piece = this.#pieces[index]
    if (!piece) {
      // From now on the piece stays in memory; it is rare that old numbers change.
      piece = this.#again(index)?.slice() ?? new Uint32Array(PIECE)
      this.#read.delete(index)
      this.#pieces[index] = piece
    }
    piece[place % PIECE] = number
  }
}
