/** The tree of sums by which a node compares its callers (`fair-shares.ts`). */
import { getOrAdd } from '../base/collections.js'
import { invariant } from '../base/errors.js'

/** What the callers below one name have together. A name that has nothing is forgotten. */
export class Tally<Item = never> {
  amount = 0
  readonly below = new Map<string, Tally<Item>>()
  #items: Set<Item> | undefined

  /** The items of the caller whose last name this is. The oldest is first. */
  get items(): Set<Item> {
    this.#items ??= new Set()
    return this.#items
  }

  /** Returns the tally of the last name. */
  add(names: readonly string[], amount: number, level = 0): Tally<Item> {
    invariant(Number.isInteger(amount) && this.amount + amount >= 0, 'a tally is not a count')
    this.amount += amount
    const name = names[level]
    if (name === undefined) return this
    const next = getOrAdd(this.below, name, () => new Tally<Item>())
    if (next.amount + amount === 0) this.below.delete(name)
    return next.add(names, amount, level + 1)
  }

  get largest(): Tally<Item> | undefined {
    let largest: Tally<Item> | undefined
    for (const one of this.below.values()) if (one.amount > (largest?.amount ?? 0)) largest = one
    return largest
  }

  /** Returns the tallies with this many names that have more than `amount`. */
  above(amount: number, names: number): Tally<Item>[] {
    if (this.amount <= amount) return []
    return names === 0 ? [this] : [...this.below.values()].flatMap((one) => one.above(amount, names - 1))
  }

  /** Follows the largest sum at each level. */
  get itemsOfLargest(): Set<Item> {
    return this.largest?.itemsOfLargest ?? this.items
  }

  /** Follows at each level the name that has the least in `used`, or the oldest of several such. */
  itemsOfLeast(used: Tally | undefined): Set<Item> {
    let least: { name: string; tally: Tally<Item>; amount: number } | undefined
    for (const [name, tally] of this.below) {
      const amount = used?.below.get(name)?.amount ?? 0
      if (!least || amount < least.amount) least = { name, tally, amount }
      if (amount === 0) break
    }
    return least ? least.tally.itemsOfLeast(used?.below.get(least.name)) : this.items
  }

  /** For each name, its amount and the group in which it competes. */
  along(names: readonly string[]): { own: number; group: Tally<Item> | undefined }[] {
    let next: Tally<Item> | undefined = this
    return names.map((name) => {
      const group = next
      next = group?.below.get(name)
      return { own: next?.amount ?? 0, group }
    })
  }
}
