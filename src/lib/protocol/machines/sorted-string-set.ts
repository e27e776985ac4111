/**
 * A sorted set of string keys, for listing by prefix. Inserting into a million keys takes a
 * microsecond, because only the few hundred keys of one block move.
 */

/** The size of a block after a split; a block is split at twice this size. */
const BLOCK = 512

export class SortedKeys {
  /**
   * The blocks are in order, and so are the keys within each. A block is empty only if it is the
   * only one.
   */
  #blocks: string[][] = [[]]

  /** Inserts a key that is not in the set yet. */
  add(key: string): void {
    const number = this.#blockOf(key)
    const block = this.#blocks[number] ?? []
    block.splice(lowerBound(block, key), 0, key)
    if (block.length === 2 * BLOCK) this.#blocks.splice(number + 1, 0, block.splice(BLOCK))
  }

  /** Removes a key that is in the set. */
  delete(key: string): void {
    const number = this.#blockOf(key)
    const block = this.#blocks[number] ?? []
    block.splice(lowerBound(block, key), 1)
    if (block.length === 0 && this.#blocks.length > 1) this.#blocks.splice(number, 1)
  }

  clear(): void {
    this.#blocks = [[]]
  }

  /** Yields the keys that start with a prefix, in order, starting after the key `after`. */
  *beginningWith(prefix: string, after = ''): Generator<string> {
    const from = after > prefix ? after : prefix
    for (let number = this.#blockOf(from); number < this.#blocks.length; number++) {
      const block = this.#blocks[number] ?? []
      for (let at = lowerBound(block, from); at < block.length; at++) {
        const key = block[at] ?? ''
        if (!key.startsWith(prefix)) return
        if (key !== after) yield key
      }
    }
  }

  /** The index of the block in which a key belongs. */
  #blockOf(key: string): number {
    return Math.max(0, binarySearch(this.#blocks.length, (i) => (this.#blocks[i]?.[0] ?? '') > key) - 1)
  }
}

/** Returns the index of a key in a sorted list, or the index at which it would be inserted. */
function lowerBound(keys: readonly string[], key: string): number {
  return binarySearch(keys.length, (i) => (keys[i] ?? '') >= key)
}

/**
 * Returns the first index below `count` for which `holds` is true. `holds` must be true for all
 * later indexes too.
 */
function binarySearch(count: number, holds: (at: number) => boolean): number {
  let [low, high] = [0, count]
  while (low < high) {
    const middle = (low + high) >>> 1
    if (holds(middle)) high = middle
    else low = middle + 1
  }
  return low
}
