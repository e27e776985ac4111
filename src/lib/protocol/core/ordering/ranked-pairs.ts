/**
 * Orders batches that depend on each other in a cycle, that is, one strongly connected component of
 * the dependency graph. It uses the ranked pairs voting method (protocol/execution.md, *Execution*;
 * Tideman 1987). Each pair of conflicting batches has a preferred order. These preferences are
 * adopted from strongest to weakest, skipping any that would create a cycle.
 */

import type { Id } from '../../../base/bytes.js'
import { present } from '../../../base/errors.js'
import { conflictsWith } from '../../model/dependency-keys.js'
import { compareInTie, type TiedBatch } from '../../model/signer-priority.js'
import { Precedence, smallestFirst } from './transitive-closure.js'

/** A batch with the parts of its decided value from which the execution order is derived. */
export interface DecidedBatch extends TiedBatch {
  keys: readonly string[]
  predecessors: readonly Id[]
  tallies: { m: number; inc: ReadonlyMap<Id, number> } | null
}

/** The pairwise preference between two conflicting batches: `winner` goes before `loser`. */
export interface RankedPair {
  winner: Id
  loser: Id
  /**
   * The margin in votes by which `winner` is preferred to go first. Infinity if the order of the
   * pair follows from the decided values without comparing vote counts.
   */
  strength: number
  /**
   * Whether the preference was applied. False if it was skipped because it would create a cycle.
   */
  locked: boolean
}

/**
 * Returns the execution order of the batches in one strongly connected component of the dependency
 * graph, and the pairwise preferences that produced this order.
 */
export function rankedOrder(component: readonly DecidedBatch[]): { order: Id[]; pairs: RankedPair[] } {
  // In the common case there is no dependency cycle, so there is only one batch to order.
  if (component.length < 2) return { order: component.map(({ id }) => id), pairs: [] }
  const batches = [...component].sort(compareInTie)
  const pairs = rankedPairs(batches)
  const indexes = new Map(batches.map(({ id }, i) => [id, i]))
  const precedence = new Precedence(batches.length)
  const before = batches.map((): number[] => [])
  for (const pair of pairs) {
    const winner = present(indexes.get(pair.winner), 'the winner of a pair')
    const loser = present(indexes.get(pair.loser), 'the loser of a pair')
    pair.locked = precedence.add(winner, loser)
    if (pair.locked) before[loser]?.push(winner)
  }
  return { order: smallestFirst(before).map((i) => present(batches[i], 'a ranked batch').id), pairs }
}

/**
 * Returns, for each pair of conflicting batches, which batch should go first and by what margin.
 * The pairs are sorted by descending margin, then by winner and loser in the order of `batches`,
 * which must be sorted by `compareInTie`.
 */
function rankedPairs(batches: readonly DecidedBatch[]): RankedPair[] {
  const named = batches.map(({ predecessors }) => new Set(predecessors))
  // Each winner's list is filled with the losers in the order of `batches`. The stable sort below
  // preserves that order among pairs of equal strength.
  const won = batches.map((): RankedPair[] => [])
  batches.forEach((a, i) => {
    const conflicts = conflictsWith(a.keys)
    for (let j = i + 1; j < batches.length; j++) {
      const b = batches[j]
      const aNamed = named[j]?.has(a.id)
      const bNamed = b && named[i]?.has(b.id)
      // Skip a pair of batches that do not conflict, or of which neither lists the other as a
      // predecessor. In a real cluster, one of two conflicting batches always lists the other; only
      // hand-written votes can violate this.
      if (!b || !(aNamed || bNamed) || !conflicts(b.keys)) continue
      const lead = aNamed && bNamed ? leadOf(a, b) : aNamed ? Number.POSITIVE_INFINITY : Number.NEGATIVE_INFINITY
      if (lead >= 0) won[i]?.push({ winner: a.id, loser: b.id, strength: lead, locked: false })
      else won[j]?.push({ winner: b.id, loser: a.id, strength: -lead, locked: false })
    }
  })
  return won.flat().sort((x, y) => (x.strength === y.strength ? 0 : y.strength - x.strength))
}

/**
 * Returns the margin in votes for executing batch `a` before batch `b`; it is negative if `b`
 * should go first. Requires that each batch lists the other as a predecessor, and that a wins a
 * tie.
 */
function leadOf(a: DecidedBatch, b: DecidedBatch): number {
  if (a.tallies && b.tallies) {
    const [supportA, supportB] = supportOf(a, b)
    return supportA - supportB
  }
  // At least one of the two batches was decided on the fast path, so its value has no vote counts
  // to compare. If exactly one was, the slow-path batch goes first, because a quorum voted that it
  // precedes the fast-path batch. If both were, return the margin 0, which is a tie.
  if (a.tallies) return Number.POSITIVE_INFINITY
  return b.tallies ? Number.NEGATIVE_INFINITY : 0
}

/**
 * Returns the number of votes for "a before b" and for "b before a", summed over the votes on both
 * batches. The decided values of both batches must contain vote counts.
 */
export function supportOf(
  a: Pick<DecidedBatch, 'id' | 'tallies'>,
  b: Pick<DecidedBatch, 'id' | 'tallies'>,
): [number, number] {
  const [mA, mB] = [a.tallies?.m ?? 0, b.tallies?.m ?? 0]
  const bBeforeA = a.tallies?.inc.get(b.id) ?? 0
  const aBeforeB = b.tallies?.inc.get(a.id) ?? 0
  return [mA - bBeforeA + aBeforeB, bBeforeA + mB - aBeforeB]
}
