/**
 * Maintains the transitive closure of a "precedes" relation over numbered elements, and rejects any
 * pair that would create a cycle. `ranked-pairs.ts` decides which pairs are added and in which
 * order.
 */
import { invariant, present } from '../../../base/errors.js'

/** A square bit matrix in which each row is a set of elements. Row i always contains element i. */
class BitMatrix {
  readonly #words: number
  readonly #bits: Int32Array

  constructor(members: number) {
    this.#words = (members + 31) >>> 5
    this.#bits = new Int32Array(members * this.#words)
    for (let i = 0; i < members; i++) this.#bits[i * this.#words + (i >>> 5)] = 1 << (i & 31)
  }

  has(row: number, member: number): boolean {
    return (((this.#bits[row * this.#words + (member >>> 5)] ?? 0) >>> (member & 31)) & 1) === 1
  }

  /** Returns the elements that are in row `row` but not in row `other`. */
  difference(row: number, other: number): number[] {
    const members: number[] = []
    for (let word = 0; word < this.#words; word++) {
      let bits = (this.#bits[row * this.#words + word] ?? 0) & ~(this.#bits[other * this.#words + word] ?? 0)
      for (; bits !== 0; bits &= bits - 1) members.push(word * 32 + 31 - Math.clz32(bits & -bits))
    }
    return members
  }

  /** Adds the elements of row `added` to row `row`. */
  join(row: number, added: number): void {
    for (let word = 0; word < this.#words; word++) {
      const at = row * this.#words + word
      this.#bits[at] = (this.#bits[at] ?? 0) | (this.#bits[added * this.#words + word] ?? 0)
    }
  }
}

export class Precedence {
  /**
   * The elements that precede and that follow each element. Both sets include the element itself.
   */
  readonly #before: BitMatrix
  readonly #after: BitMatrix

  constructor(members: number) {
    this.#before = new BitMatrix(members)
    this.#after = new BitMatrix(members)
  }

  /**
   * Records that `first` precedes `second`, together with everything that follows transitively.
   * Returns false, and changes nothing, if `second` already precedes `first`. The total cost stays
   * low because the relation only grows, so no two matrix rows are ever merged twice.
   */
  add(first: number, second: number): boolean {
    if (this.#after.has(second, first)) return false
    if (this.#after.has(first, second)) return true
    const earlier = this.#before.difference(first, second)
    const later = this.#after.difference(second, first)
    for (const member of earlier) this.#after.join(member, second)
    for (const member of later) this.#before.join(member, first)
    return true
  }
}

/**
 * Sorts the numbers 0…n−1 topologically, choosing the smallest number whenever there is a choice.
 * `before[i]` lists the numbers that must precede i, and must not form a cycle.
 */
export function smallestFirst(before: readonly (readonly number[])[]): number[] {
  const waitsFor = before.map(({ length }) => length)
  const after = before.map((): number[] => [])
  before.forEach((earlier, i) => {
    for (const one of earlier) after[one]?.push(i)
  })
  const order: number[] = []
  for (let next = waitsFor.indexOf(0); next >= 0; next = waitsFor.indexOf(0)) {
    order.push(next)
    waitsFor[next] = -1
    for (const one of present(after[next], 'an element')) waitsFor[one] = present(waitsFor[one], 'a successor') - 1
  }
  invariant(order.length === before.length, 'the relation to sort has a cycle')
  return order
}
