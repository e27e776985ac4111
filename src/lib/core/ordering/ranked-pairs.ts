/**
 * The order inside a component, by ranked pairs (protocol.md, *Execution*; Tideman 1987): pairs are
 * locked by falling strength, and one that would close a cycle is skipped. Pure.
 */
import type { Id } from '../../base/bytes.js'
import { conflictsWith } from '../model/dependency-keys.js'
import { Precedence, smallestFirst } from './precedence.js'

/** A batch with its decided value, from which the order is derived. */
export interface DecidedBatch {
  id: Id
  keys: readonly string[]
  predecessors: readonly Id[]
  tallies: { m: number; inc: ReadonlyMap<Id, number> } | null
}

/** A conflicting pair of batches in a component. */
export interface RankedPair {
  winner: Id
  loser: Id
  /** Infinity where the values alone decide the direction. */
  strength: number
  /** Whether the pair was locked; else it was skipped, for it would have closed a cycle. */
  locked: boolean
}

/** The order inside a component, and its pairs. */
export function rankedOrder(component: readonly DecidedBatch[]): { order: Id[]; pairs: RankedPair[] } {
  // Most components are a single batch.
  if (component.length < 2) return { order: component.map(({ id }) => id), pairs: [] }
  const members = [...component].sort((a, b) => (a.id < b.id ? -1 : 1))
  const pairs = rankedPairs(members)
  const places = new Map(members.map(({ id }, i) => [id, i]))
  const precedence = new Precedence(members.length)
  const before = members.map((): number[] => [])
  for (const pair of pairs) {
    const winner = places.get(pair.winner) ?? 0
    const loser = places.get(pair.loser) ?? 0
    pair.locked = precedence.add(winner, loser)
    if (pair.locked) before[loser]?.push(winner)
  }
  return { order: smallestFirst(before).flatMap((i) => members[i]?.id ?? []), pairs }
}

/**
 * The conflicting pairs with their directions, strongest first, then by winner and loser. `members`
 * must be sorted by id.
 */
function rankedPairs(members: readonly DecidedBatch[]): RankedPair[] {
  const named = members.map(({ predecessors }) => new Set(predecessors))
  // Members are sorted by id. The losers of each are pushed in the order of their ids too: first
  // those before it, then those after it.
  const won = members.map((): RankedPair[] => [])
  members.forEach((a, i) => {
    const conflicts = conflictsWith(a.keys)
    for (let j = i + 1; j < members.length; j++) {
      const b = members[j]
      const aNamed = named[j]?.has(a.id)
      const bNamed = b && named[i]?.has(b.id)
      // Two conflicting batches that do not name each other occur only in vote sets made by hand.
      if (!b || !(aNamed || bNamed) || !conflicts(b.keys)) continue
      const lead = aNamed && bNamed ? leadOf(a, b) : aNamed ? Number.POSITIVE_INFINITY : Number.NEGATIVE_INFINITY
      if (lead >= 0) won[i]?.push({ winner: a.id, loser: b.id, strength: lead, locked: false })
      else won[j]?.push({ winner: b.id, loser: a.id, strength: -lead, locked: false })
    }
  })
  return won.flat().sort((x, y) => (x.strength === y.strength ? 0 : y.strength - x.strength))
}

/**
 * By how much `a` leads over `b`, or less than 0 if `b` leads. Each names the other, and a.id <
 * b.id.
 */
function leadOf(a: DecidedBatch, b: DecidedBatch): number {
  if (a.tallies && b.tallies) {
    const [supportA, supportB] = supportOf(a, b)
    return supportA - supportB
  }
  // A batch that a fast value names goes before it. Where both values are fast the votes cannot
  // tell, and 0 puts the smaller id first.
  if (a.tallies) return Number.POSITIVE_INFINITY
  return b.tallies ? Number.NEGATIVE_INFINITY : 0
}

/** The support for "a before b" and for "b before a". Both batches need tallies. */
export function supportOf(
  a: Pick<DecidedBatch, 'id' | 'tallies'>,
  b: Pick<DecidedBatch, 'id' | 'tallies'>,
): [number, number] {
  const [mA, mB] = [a.tallies?.m ?? 0, b.tallies?.m ?? 0]
  const bBeforeA = a.tallies?.inc.get(b.id) ?? 0
  const aBeforeB = b.tallies?.inc.get(a.id) ?? 0
  return [mA - bBeforeA + aBeforeB, bBeforeA + mB - aBeforeB]
}
