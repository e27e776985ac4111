/**
 * The hash chains over the key logs (protocol/execution.md, *Execution*). For each key this class
 * keeps the latest chain head and saves the head at every sixteenth height, from which any other
 * head is a few hashes away. There may be very many keys, so older and rarely used heads are in
 * files. `key-logs.ts` decides when heads are computed.
 */
import type { Id } from '../../base/bytes.js'
import { type ChainLinks, HEAD_BYTES } from '../../core/ordering/storage-for-dependency-key-logs.js'
import { PagedNumbers } from './paged-numbers.js'
import { FileBackedRows } from './rows.js'
import type { ScratchSpace } from './scratch-space.js'
import type { SpillFile } from './spill-file.js'

const WORDS = HEAD_BYTES / 4
const HEAD_EVERY = 16

/**
 * The number of pages of saved heads that stay in memory, enough for the latest 500,000 log
 * entries.
 */
const IN_MEMORY = 16

/** A head with its height. */
type HeadAt = [height: number, head: Uint8Array]

/** A row holds a head and then its height. A row of zeros is the head of an empty log. */
const [ROW_WORDS, HEIGHT] = [WORDS + 1, WORDS]

export class KeyChains {
  readonly #links: ChainLinks
  /** The latest chain head of each key, indexed by key number. */
  readonly #latest: FileBackedRows
  /** The saved heads: the log entry of each in ascending order, and the heads in the same order. */
  #markedEntries: PagedNumbers
  #marks: PagedNumbers
  /**
   * For a key whose older history was garbage-collected, the head at which its known log starts.
   */
  readonly #first: FileBackedRows
  /**
   * For a key that was restored without saved heads, its head at the restore. No lower head is
   * known, except at the start of the log.
   */
  #restored: FileBackedRows
  /** One row, and two views of its head. */
  readonly #row = new Uint32Array(ROW_WORDS)
  readonly #words = this.#row.subarray(0, WORDS)
  readonly #bytes = new Uint8Array(this.#row.buffer, 0, HEAD_BYTES)
  /** The number of log entries, from the first on, whose heads have been computed. */
  entries = 0

  readonly #spill: SpillFile | undefined
  readonly #scratch: ScratchSpace | undefined

  /** `spill` is the file for older heads, and `scratch` holds the heads of rarely used keys. */
  constructor(links: ChainLinks, spill: SpillFile | undefined, scratch: ScratchSpace | undefined) {
    this.#links = links
    this.#spill = spill
    this.#scratch = scratch
    this.#latest = new FileBackedRows(ROW_WORDS, scratch)
    this.#first = new FileBackedRows(ROW_WORDS, scratch)
    this.#restored = new FileBackedRows(ROW_WORDS, scratch)
    this.#markedEntries = new PagedNumbers({ spill, pieces: IN_MEMORY / WORDS })
    this.#marks = new PagedNumbers({ spill, pieces: IN_MEMORY })
  }

  /** Returns the height of a key's latest computed head, or 0 if it has none. */
  heightOf(number: number): number {
    return this.#latest.at(number, HEIGHT)
  }

  /** Returns a key's latest computed head. The next call of any method overwrites the result. */
  peekLatest(number: number): Uint8Array {
    this.#latest.read(number, this.#words)
    return this.#bytes
  }

  /** Returns the height above which the log of a key is known. */
  firstHeightOf(number: number): number {
    return this.#first.at(number, HEIGHT)
  }

  /** Declares that a key's known log starts above `height`, where the chain head is `head`. */
  beginAt(number: number, height: number, head: Uint8Array): void {
    this.#write(this.#first, number, height, head)
    this.#latest.write(number, this.#row)
  }

  /** Discards all heads except those at the start of each log, so that they can be recomputed. */
  resetHeads(): void {
    for (let key = 0; key < this.#latest.length; key++) {
      this.#first.read(key, this.#row)
      this.#latest.write(key, this.#row)
    }
    this.#restored = new FileBackedRows(ROW_WORDS, this.#scratch)
    this.#markedEntries = new PagedNumbers({ spill: this.#spill, pieces: IN_MEMORY / WORDS })
    this.#marks = new PagedNumbers({ spill: this.#spill, pieces: IN_MEMORY })
    this.entries = 0
  }

  /**
   * Extends the chains of the next batch's keys. `keys` holds key numbers, and `nameOf` maps a
   * number to its key.
   */
  add(keys: Uint32Array, nameOf: (number: number) => string, batchId: Id): void {
    for (const number of keys) {
      this.#latest.read(number, this.#row)
      const height = (this.#row[HEIGHT] ?? 0) + 1
      this.#write(this.#latest, number, height, this.#links.after(this.#bytes, nameOf(number), height, batchId))
      if (height % HEAD_EVERY === 0) {
        this.#markedEntries.push(this.entries)
        this.#marks.pushGroup(this.#words)
      }
      this.entries++
    }
  }

  /**
   * Returns the nearest known head at or below a height of a key. Returns undefined if the heads
   * must first be recomputed with `resetHeads`. `entryAt` maps a height to its log entry.
   */
  below(number: number, height: number, entryAt: (height: number) => number): HeadAt | undefined {
    if (height >= this.heightOf(number)) return this.#read(this.#latest, number)
    const from = height - (height % HEAD_EVERY)
    const [first, restored] = [this.#read(this.#first, number), this.#read(this.#restored, number)]
    if (from > Math.max(first[0], restored[0])) {
      this.#marks.readGroup(WORDS * this.#markedEntries.lastUpTo(entryAt(from)), this.#words)
      return [from, this.#bytes.slice()]
    }
    if (restored[0] > first[0] && height >= restored[0]) return restored
    return from <= first[0] ? first : undefined
  }

  #read(heads: FileBackedRows, number: number): HeadAt {
    heads.read(number, this.#row)
    return [this.#row[HEIGHT] ?? 0, this.#bytes.slice()]
  }

  /** Writes a row, and leaves it in `#row`. */
  #write(heads: FileBackedRows, number: number, height: number, head: Uint8Array): void {
    this.#bytes.set(head)
    this.#row[HEIGHT] = height
    heads.write(number, this.#row)
  }

  /** The number of saved heads. */
  get marked(): number {
    return this.#markedEntries.length
  }

  /**
   * Exports the saved heads from number `first` on: all their log entries, followed by all the
   * heads.
   */
  marksFrom(first: number): Uint32Array {
    const count = this.#markedEntries.length - first
    const marks = new Uint32Array((1 + WORDS) * count)
    for (let i = 0; i < count; i++) {
      marks[i] = this.#markedEntries.at(first + i)
      this.#marks.readGroup(WORDS * (first + i), this.#words)
      marks.set(this.#words, count + WORDS * i)
    }
    return marks
  }

  /** Restores a key's latest head, without the saved heads below it. */
  restoreLatest(number: number, height: number, head: Uint8Array): void {
    this.#write(this.#latest, number, height, head)
    this.#restored.write(number, this.#row)
  }

  /**
   * Restores a key's latest head from `heads`. `restoreMarks` restores the saved heads below it.
   */
  restore(number: number, height: number, heads: Uint32Array, index: number): void {
    for (let word = 0; word < WORDS; word++) this.#row[word] = heads[WORDS * index + word] ?? 0
    this.#row[HEIGHT] = height
    this.#latest.write(number, this.#row)
  }

  /** Restores the saved heads from their parts, as `marksFrom` returns them. */
  restoreMarks(marks: Iterable<Uint32Array>): void {
    for (const part of marks) {
      const count = part.length / (1 + WORDS)
      this.#markedEntries.pushAll(part.subarray(0, count))
      this.#marks.pushAll(part.subarray(count))
    }
  }
}
