/** Finds those who are interested in a key, or in a prefix of it. */
import { getOrAdd } from '../../../base/collections.js'

export class InterestIndex<Interest> {
  readonly #byKey = new Map<string, Set<Interest>>()
  readonly #byPrefix = new Map<string, Set<Interest>>()
  /** How many interests have a prefix of each length. */
  readonly #lengths = new Map<number, number>()

  /** Returns the function that removes the interest. */
  add({ text, isPrefix }: { text: string; isPrefix: boolean }, interest: Interest): () => void {
    const index = isPrefix ? this.#byPrefix : this.#byKey
    const all = getOrAdd(index, text, () => new Set<Interest>()).add(interest)
    if (isPrefix) this.#count(text.length, 1)
    return () => {
      if (!all.delete(interest)) return
      if (all.size === 0) index.delete(text)
      if (isPrefix) this.#count(text.length, -1)
    }
  }

  /** Adds whole sets, so that the work of a commit does not grow with the number of watchers. */
  collect(keys: readonly string[], due: Set<Iterable<Interest>>): void {
    const add = (all: Set<Interest> | undefined) => all && due.add(all)
    for (const key of keys) {
      add(this.#byKey.get(key))
      for (const length of this.#lengths.keys()) if (length <= key.length) add(this.#byPrefix.get(key.slice(0, length)))
    }
  }

  #count(length: number, change: number): void {
    const count = (this.#lengths.get(length) ?? 0) + change
    if (count > 0) this.#lengths.set(length, count)
    else this.#lengths.delete(length)
  }
}
