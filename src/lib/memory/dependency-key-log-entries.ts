/**
 * The entries of all key logs, in typed arrays. The layout suits many keys with short logs, a few
 * keys with very long logs, and many signers in one process. Each batch has one entry per key,
 * which links to lower entries of the same key. Keys, entries and batches are numbered from 0;
 * entries and batches in execution order.
 */

import { PagedNumbers } from './paged-uint32-array.js'
import type { SpillFile } from './spill-file.js'

/** The number of pages of entries that stay in memory, enough for the latest 500,000 entries. */
const IN_MEMORY = 128

export class LogEntries {
  /**
   * Four numbers per entry: its key, its height, a link to the entry one height below, and a skip
   * link to the height with the lowest set bit cleared. Skip links make the search for any height
   * logarithmic. A link to entry e is stored as e + 1, and 0 means none.
   */
  readonly #entries: PagedNumbers
  readonly #entry = new Uint32Array(4)
  /** For each key, a link to its highest entry, and the height of that entry. */
  readonly #tops = new PagedNumbers()
  readonly heights = new PagedNumbers()
  /** The numbers of all keys that have a log. */
  readonly keys: number[] = []
  /** For each batch, the number of the first entry after its own entries. */
  readonly #ends = new PagedNumbers()

  /** `spill` is the file for older entries. */
  constructor(spill?: SpillFile) {
    this.#entries = new PagedNumbers({ spill, pieces: IN_MEMORY })
  }

  /** Declares that a key's known log starts above this height. */
  beginAt(key: number, height: number): void {
    this.keys.push(key)
    this.heights.put(key, height)
  }

  /** Appends the next batch to the log of each of its keys. */
  append(keys: Uint32Array): void {
    for (let i = 0; i < keys.length; i++) this.#push(keys[i] ?? 0)
    this.#ends.push(this.length)
  }

  #push(key: number): void {
    const top = this.#tops.at(key)
    const height = this.heights.at(key) + 1
    if (height === 1) this.keys.push(key)
    this.#entry[0] = key
    this.#entry[1] = height
    this.#entry[2] = top
    this.#entry[3] = height % 2 === 1 ? top : this.#downTo(height & (height - 1), top)
    this.#entries.pushGroup(this.#entry)
    this.#tops.put(key, this.length)
    this.heights.put(key, height)
  }

  /**
   * Follows links down from a higher entry of a key, and returns the link to its entry at `height`.
   */
  #downTo(height: number, from: number): number {
    let entry = from
    while (entry !== 0) {
      const at = 4 * (entry - 1)
      const above = this.#entries.at(at + 1)
      if (above <= height) return entry
      entry = this.#entries.at(at + ((above & (above - 1)) >= height ? 3 : 2))
    }
    return 0
  }

  /** The total number of log entries. */
  get length(): number {
    return this.#entries.length / 4
  }

  /** Returns the number of a key's entry at a height, or −1 if it is not known. */
  at(key: number, height: number): number {
    return height < 1 || height > this.heights.at(key) ? -1 : this.#downTo(height, this.#tops.at(key)) - 1
  }

  /**
   * Returns the height of a key's last entry before the entry `end`, or undefined if it has none.
   * No entry is read if the key has none from `end` on.
   */
  heightBefore(key: number, end: number): number | undefined {
    let link = this.#tops.at(key)
    if (link <= end) return this.heights.at(key)
    while (link > end) {
      const skip = this.#entries.at(4 * link - 1)
      link = skip > end ? skip : this.#entries.at(4 * link - 2)
    }
    return link === 0 ? undefined : this.heightOf(link - 1)
  }

  keyOf(entry: number): number {
    return this.#entries.at(4 * entry)
  }

  heightOf(entry: number): number {
    return this.#entries.at(4 * entry + 1)
  }

  /**
   * Returns the position of the batch that an entry belongs to. For an entry number past the end,
   * returns the number of batches.
   */
  batchOf(entry: number): number {
    return this.#ends.lastUpTo(entry) + 1
  }

  /** Returns the number of a batch's first entry. */
  beginOf(batch: number): number {
    return batch === 0 ? 0 : this.#ends.at(batch - 1)
  }

  /** Returns the number of the entry after a batch's last entry. */
  endOf(batch: number): number {
    return this.#ends.at(batch)
  }

  /** The keys of the entries from `begin` up to, not including, `end`. */
  keysOf(begin: number, end: number): Uint32Array {
    const keys = new Uint32Array(end - begin)
    for (let i = 0; i < keys.length; i++) keys[i] = this.keyOf(begin + i)
    return keys
  }
}
