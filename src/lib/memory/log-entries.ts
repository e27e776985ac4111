/**
 * The logs of all keys in flat memory. There may be many keys with short logs, a few with very long
 * ones, and many signers in one process. Each batch has an entry for each of its keys, which links
 * to lower entries of the same key. Keys, entries and batches are numbers from 0; entries and
 * batches count in the order of execution.
 */

import { PagedNumbers } from './paged-numbers.js'
import type { SpillFile } from './spill-file.js'

/** Pieces of entries that stay in memory: the latest half a million. */
const IN_MEMORY = 128

export class LogEntries {
  /**
   * Four numbers for each entry: its key, its height, the entry one height below, and the entry at
   * its height without the lowest bit set. The last one makes the way down to any height short. A
   * link to entry e is stored as e + 1, and 0 is none.
   */
  readonly #entries: PagedNumbers
  readonly #entry = new Uint32Array(4)
  /** The highest entry of each key, stored as a link, and its height. */
  readonly #tops = new PagedNumbers()
  readonly heights = new PagedNumbers()
  /** Keys that have a log. */
  readonly keys: number[] = []
  /** The end of each batch's entries, by batch: the number of the next entry. */
  readonly #ends = new PagedNumbers()

  /** `spill`: the file for older entries. */
  constructor(spill?: SpillFile) {
    this.#entries = new PagedNumbers({ spill, pieces: IN_MEMORY })
  }

  /** The log of a key is known from above this height on. */
  beginAt(key: number, height: number): void {
    this.keys.push(key)
    this.heights.put(key, height)
  }

  /** Puts the next batch at the end of the log of each of its keys. */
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

  /** The link to a key's entry at a height, found from a higher entry of the key. */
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

  /** How many entries there are. */
  get length(): number {
    return this.#entries.length / 4
  }

  /** The entry of a key at a height; −1 if none is known. */
  at(key: number, height: number): number {
    return height < 1 || height > this.heights.at(key) ? -1 : this.#downTo(height, this.#tops.at(key)) - 1
  }

  keyOf(entry: number): number {
    return this.#entries.at(4 * entry)
  }

  heightOf(entry: number): number {
    return this.#entries.at(4 * entry + 1)
  }

  /** The batch of an entry. For the entry that comes next it is the number of batches. */
  batchOf(entry: number): number {
    return this.#ends.lastUpTo(entry) + 1
  }

  /** The first entry of a batch. */
  beginOf(batch: number): number {
    return batch === 0 ? 0 : this.#ends.at(batch - 1)
  }

  /** The entry after the last one of a batch. */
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
