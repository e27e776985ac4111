/**
 * Assigns consecutive numbers to dependency keys, in order of arrival. Other tables index their
 * data about keys by these numbers. All signers of a process can share one `KeyTable`, because keys
 * are never removed and membership has no meaning by itself. With scratch space, only recently used
 * keys are in memory.
 */
import { KeyNames } from './key-names.js'
import type { ScratchSpace } from './scratch-space.js'

export class KeyTable {
  /** All keys, if there is scratch space. Without it, the cache below holds all keys. */
  readonly #stored: KeyNames | undefined
  /** The cache. A key's slot is its number modulo `#slots`. */
  readonly #slots: number
  readonly #numbers = new Map<string, number>()
  readonly #keyInSlot: string[] = []
  readonly #numberInSlot: number[] = []
  readonly #lists = new WeakMap<readonly string[], Uint32Array>()
  readonly #heights = new WeakMap<ReadonlyMap<string, number>, { keys: readonly string[]; heights: Uint32Array }>()

  /** Tables that are indexed by this table's numbers use `scratch` too. */
  constructor(readonly scratch?: ScratchSpace) {
    this.#stored = scratch && new KeyNames(scratch)
    this.#slots = scratch?.cachedKeys ?? 2 ** 30
  }

  /** Returns a table without keys that uses the same scratch space. */
  emptyCopy(): KeyTable {
    return new KeyTable(this.scratch)
  }

  /** Runs `work`, which restores a node, with this table's scratch space in `load` mode. */
  load<T>(work: () => T): T {
    return this.scratch ? this.scratch.load(work) : work()
  }

  /** Returns the number of a key, or undefined if it is not in the table. */
  get(key: string): number | undefined {
    const cached = this.#numbers.get(key)
    if (cached !== undefined) return cached
    const number = this.#stored?.get(key)
    return number === undefined ? undefined : this.#cache(key, number)
  }

  /**
   * Returns the numbers of a batch's keys, adding new ones. The result is cached per array, which
   * the signers of a process share, so the array must not change.
   */
  of(keys: readonly string[]): Uint32Array {
    let numbers = this.#lists.get(keys)
    if (!numbers) {
      numbers = new Uint32Array(keys.length)
      for (let i = 0; i < keys.length; i++) numbers[i] = this.add(keys[i] ?? '')
      this.#lists.set(keys, numbers)
    }
    return numbers
  }

  /**
   * Returns the height of each of a batch's keys, or 0 for a key without one. The result is cached
   * in the same way as in the method `of`.
   */
  heightsIn(heights: ReadonlyMap<string, number>, keys: readonly string[]): Uint32Array {
    let known = this.#heights.get(heights)
    if (known?.keys !== keys) {
      known = { keys, heights: new Uint32Array(keys.map((key) => heights.get(key) ?? 0)) }
      this.#heights.set(heights, known)
    }
    return known.heights
  }

  /** Returns the keys with these numbers, and caches the reverse mapping for `of`. */
  listOf(numbers: Uint32Array): string[] {
    const keys: string[] = []
    for (let i = 0; i < numbers.length; i++) keys.push(this.keyOf(numbers[i] ?? 0))
    this.#lists.set(keys, numbers)
    return keys
  }

  /** Returns the number of a key, adding the key if it is new. */
  add(key: string): number {
    return this.#numbers.get(key) ?? this.#cache(key, this.#stored?.add(key) ?? this.#numbers.size)
  }

  keyOf(number: number): string {
    const slot = number % this.#slots
    return (this.#numberInSlot[slot] === number ? this.#keyInSlot[slot] : this.#stored?.keyOf(number)) ?? ''
  }

  #cache(key: string, number: number): number {
    const slot = number % this.#slots
    const replaced = this.#keyInSlot[slot]
    // While loading, replacing keys in the cache costs more than finding them among all keys.
    if (replaced !== undefined && this.scratch?.isLoading) return number
    if (replaced !== undefined) this.#numbers.delete(replaced)
    this.#numbers.set(key, number)
    this.#keyInSlot[slot] = key
    this.#numberInSlot[slot] = number
    return number
  }
}
