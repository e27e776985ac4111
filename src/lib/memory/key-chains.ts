/**
 * The hash chains over the logs of keys (protocol.md, *Execution*). Of each key it keeps the latest
 * head and the one at every sixteenth height (the *marks*), from which any other head is a few
 * links away. There may be very many keys, so all of it is in flat memory, and the older part in a
 * file. `flat-logs.ts` decides when heads are worked out.
 */
import type { Id } from '../base/bytes.js'
import { type ChainLinks, HEAD_BYTES, type LatestHeads, NO_HEAD } from '../core/ordering/log-store.js'
import { PagedNumbers } from './paged-numbers.js'
import type { SpillFile } from './spill-file.js'

const WORDS = HEAD_BYTES / 4
const HEAD_EVERY = 16

/** Pieces of the marks that stay in memory: those of the latest half a million entries. */
const IN_MEMORY = 16

/** Heads that were worked out before a restart, to be restored. The numbers are those in memory. */
interface KeptHeads {
  /** How many entries have their heads worked out. */
  entries: number
  /**
   * Keys by their numbers, the height of each key's latest head, and these heads as 8 numbers each.
   */
  keys: Uint32Array
  heights: Uint32Array
  heads: Uint32Array
}

export class KeyChains {
  readonly #links: ChainLinks
  /** The latest head of each key, and its height, by the key's number. */
  readonly #heights = new PagedNumbers()
  readonly #heads = new PagedNumbers()
  /** The marks: the entry of each, ascending, and the heads in the same order. */
  #markedEntries: PagedNumbers
  #marks: PagedNumbers
  /**
   * Where the known log of a key begins: the height and the head there, by the key's number. Absent
   * where all of the log is known.
   */
  readonly #firstHeights = new PagedNumbers()
  readonly #firstHeads = new PagedNumbers()
  /**
   * The latest head of a key that was restored without marks, and its height, by the key's number.
   * Below it no head is known but that where the log begins.
   */
  readonly #leftHeights = new PagedNumbers()
  readonly #leftHeads = new PagedNumbers()
  readonly #words = new Uint32Array(WORDS)
  readonly #bytes = new Uint8Array(this.#words.buffer)
  /** How many entries have their heads worked out: the first ones. */
  entries = 0

  readonly #spill: SpillFile | undefined

  /** `spill`: the file for older heads. */
  constructor(links: ChainLinks, spill?: SpillFile) {
    this.#links = links
    this.#spill = spill
    this.#markedEntries = new PagedNumbers({ spill, pieces: IN_MEMORY / WORDS })
    this.#marks = new PagedNumbers({ spill, pieces: IN_MEMORY })
  }

  /** The height of a key's latest head, by the key's number; 0 if it has none. */
  heightOf(number: number): number {
    return this.#heights.at(number)
  }

  /** The height above which the log of a key is known. */
  firstHeightOf(number: number): number {
    return this.#firstHeights.at(number)
  }

  /** That height, and the head there. */
  beginningOf(number: number): [height: number, head: Uint8Array] {
    const height = this.firstHeightOf(number)
    return [height, height === 0 ? NO_HEAD : this.#headIn(this.#firstHeads, number)]
  }

  /** The log of a key is known from above this height on; `head` is the head there. */
  beginAt(number: number, height: number, head: Uint8Array): void {
    this.#bytes.set(head)
    this.#firstHeights.put(number, height)
    this.#heights.put(number, height)
    this.#firstHeads.putGroup(WORDS * number, this.#words)
    this.#heads.putGroup(WORDS * number, this.#words)
  }

  /**
   * Forgets all heads but those where logs begin, so that they can be worked out from there again.
   */
  beginAnew(keys: readonly number[]): void {
    for (const key of keys) {
      this.#firstHeads.readGroup(WORDS * key, this.#words)
      this.#heads.putGroup(WORDS * key, this.#words)
      this.#heights.put(key, this.firstHeightOf(key))
      this.#leftHeights.put(key, 0)
    }
    this.#markedEntries = new PagedNumbers({ spill: this.#spill, pieces: IN_MEMORY / WORDS })
    this.#marks = new PagedNumbers({ spill: this.#spill, pieces: IN_MEMORY })
    this.entries = 0
  }

  /**
   * Works out the heads of the next batch. `keys`: by their numbers; `nameOf`: the key with a
   * number.
   */
  add(keys: Uint32Array, nameOf: (number: number) => string, batchId: Id): void {
    for (const number of keys) {
      const height = this.#heights.at(number) + 1
      this.#heads.readGroup(WORDS * number, this.#words)
      this.#bytes.set(this.#links.after(this.#bytes, nameOf(number), height, batchId))
      this.#heads.putGroup(WORDS * number, this.#words)
      this.#heights.put(number, height)
      if (height % HEAD_EVERY === 0) {
        this.#markedEntries.push(this.entries)
        this.#marks.pushGroup(this.#words)
      }
      this.entries++
    }
  }

  /**
   * The nearest known head at or below a height of a key, and its height. Undefined where it takes
   * `beginAnew` first. `entryAt`: the number of the entry at a height.
   */
  below(
    number: number,
    height: number,
    entryAt: (height: number) => number,
  ): [from: number, head: Uint8Array] | undefined {
    const latest = this.heightOf(number)
    if (height >= latest) return [latest, this.#headIn(this.#heads, number)]
    const from = height - (height % HEAD_EVERY)
    const [first, left] = [this.beginningOf(number), this.#leftHeights.at(number)]
    if (from > Math.max(first[0], left))
      return [from, this.#headIn(this.#marks, this.#markedEntries.lastUpTo(entryAt(from)))]
    if (left > first[0] && height >= left) return [left, this.#headIn(this.#leftHeads, number)]
    return from <= first[0] ? first : undefined
  }

  #headIn(heads: PagedNumbers, index: number): Uint8Array {
    heads.readGroup(WORDS * index, this.#words)
    return this.#bytes.slice()
  }

  /** The heads for the next start. `keys`: all keys with a log. */
  kept(keys: readonly number[]): KeptHeads {
    const known = Uint32Array.from(keys.filter((key) => this.heightOf(key) > 0))
    const heads = new Uint32Array(WORDS * known.length)
    known.forEach((key, i) => {
      this.#heads.readGroup(WORDS * key, this.#words)
      heads.set(this.#words, WORDS * i)
    })
    return {
      entries: this.entries,
      keys: known,
      heights: known.map((key) => this.heightOf(key)),
      heads,
    }
  }

  /** How many marks there are. */
  get marked(): number {
    return this.#markedEntries.length
  }

  /** The marks from one of them on: first all their entries, then all their heads. */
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

  /** Restores the latest heads alone, which are those of the first `entries` entries. */
  restoreLatest(entries: number, keys: Uint32Array, { heights, heads }: LatestHeads): void {
    keys.forEach((key, i) => {
      this.#bytes.set(heads.subarray(HEAD_BYTES * i, HEAD_BYTES * (i + 1)))
      this.#heads.putGroup(WORDS * key, this.#words)
      this.#heights.put(key, heights[i] ?? 0)
      this.#leftHeights.put(key, heights[i] ?? 0)
      this.#leftHeads.putGroup(WORDS * key, this.#words)
    })
    this.entries = entries
  }

  /**
   * Restores what was worked out of the same logs before a restart; nothing may be worked out yet.
   * `marks`: in parts, as `marksFrom` gives them.
   */
  restore({ entries, keys, heights, heads }: KeptHeads, marks: Iterable<Uint32Array>): void {
    keys.forEach((key, i) => {
      this.#heights.put(key, heights[i] ?? 0)
      for (let word = 0; word < WORDS; word++) this.#heads.put(WORDS * key + word, heads[WORDS * i + word] ?? 0)
    })
    for (const part of marks) {
      const count = part.length / (1 + WORDS)
      this.#markedEntries.pushAll(part.subarray(0, count))
      this.#marks.pushAll(part.subarray(count))
    }
    this.entries = entries
  }
}
