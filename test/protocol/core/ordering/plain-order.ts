/**
 * The simplest derivation of the order, for comparison with the product's. Its time grows with the
 * cube of a component's size.
 */
import type { Id } from '../../../../src/lib/base/bytes.js'
import { componentsOf } from '../../../../src/lib/protocol/core/ordering/dependency-graph.js'
import {
  type DecidedBatch,
  type RankedPair,
  supportOf,
} from '../../../../src/lib/protocol/core/ordering/ranked-pairs.js'
import { keysConflict } from '../../../../src/lib/protocol/model/dependency-keys.js'

/**
 * The order of a whole set of decided batches: components topologically, smallest batchId first,
 * each ranked inside.
 */
export function orderOf(batches: ReadonlyMap<Id, DecidedBatch>): Id[][] {
  const edgesOf = (batchId: Id): readonly Id[] =>
    (batches.get(batchId)?.predecessors ?? []).filter((named) => batches.has(named))
  const components = componentsOf([...batches.keys()].sort(), edgesOf)
  const homes = new Map<Id, number>()
  components.forEach((component, i) => {
    for (const member of component) homes.set(member, i)
  })
  const before = components.map(
    (component, i) =>
      new Set(
        component
          .flatMap((member) => edgesOf(member).map((named) => homes.get(named) ?? i))
          .filter((home) => home !== i),
      ),
  )
  const left = new Set(components.keys())
  const ordered: Id[][] = []
  while (left.size > 0) {
    const free = [...left].filter((i) => [...(before[i] ?? [])].every((other) => !left.has(other)))
    const next = free.reduce((best, i) => ((components[i]?.[0] ?? '') < (components[best]?.[0] ?? '') ? i : best))
    left.delete(next)
    ordered.push(rankedOrder((components[next] ?? []).flatMap((member) => batches.get(member) ?? [])).order)
  }
  return ordered
}

/**
 * The order inside a component by ranked pairs (Tideman 1987), and the pairs, locked or skipped.
 */
export function rankedOrder(component: readonly DecidedBatch[]): { order: Id[]; pairs: RankedPair[] } {
  const members = [...component].sort((a, b) => (a.id < b.id ? -1 : 1))
  const pairs = rankedPairs(members)
  const places = new Map(members.map((member, i) => [member.id, i]))
  const reach = members.map(() => new Uint8Array(members.length))
  for (const pair of pairs) {
    const winner = places.get(pair.winner) ?? 0
    const loser = places.get(pair.loser) ?? 0
    if (reach[loser]?.[winner]) continue
    pair.locked = true
    if (!reach[winner]?.[loser]) connect(reach, winner, loser)
  }
  const order: Id[] = []
  const left = new Set(members.keys())
  while (left.size > 0) {
    // The batches are sorted and a Set keeps its order, so the first free batch has the smallest
    // id.
    const next = [...left].find((i) => ![...left].some((other) => reach[other]?.[i]))
    if (next === undefined) break
    left.delete(next)
    order.push(members[next]?.id ?? '')
  }
  return { order, pairs }
}

/** Every batch that reaches `winner` now also reaches `loser` and all batches after it. */
function connect(reach: readonly Uint8Array[], winner: number, loser: number): void {
  const behind = reach[loser]
  reach.forEach((row, i) => {
    if (i !== winner && !row[winner]) return
    row[loser] = 1
    behind?.forEach((reached, j) => {
      if (reached) row[j] = 1
    })
  })
}

/** The conflicting pairs with a direction, strongest first, then by winner and loser. */
function rankedPairs(members: readonly DecidedBatch[]): RankedPair[] {
  const pairs: RankedPair[] = []
  members.forEach((a, i) => {
    for (const b of members.slice(i + 1)) {
      const pair = keysConflict(a.keys, b.keys) ? pairOf(a, b) : undefined
      if (pair) pairs.push({ ...pair, locked: false })
    }
  })
  return pairs.sort((x, y) => {
    if (x.strength !== y.strength) return x.strength > y.strength ? -1 : 1
    if (x.winner !== y.winner) return x.winner < y.winner ? -1 : 1
    return x.loser < y.loser ? -1 : 1
  })
}

/**
 * Returns the direction and strength of a pair with a.id < b.id. Returns undefined if neither batch
 * lists the other, which happens only in hand-made vote sets.
 */
function pairOf(a: DecidedBatch, b: DecidedBatch): Omit<RankedPair, 'locked'> | undefined {
  const aFirst = { winner: a.id, loser: b.id }
  const bFirst = { winner: b.id, loser: a.id }
  const aNamed = b.predecessors.includes(a.id)
  const bNamed = a.predecessors.includes(b.id)
  if (!aNamed && !bNamed) return undefined
  if (!bNamed) return { ...aFirst, strength: Number.POSITIVE_INFINITY }
  if (!aNamed) return { ...bFirst, strength: Number.POSITIVE_INFINITY }
  if (a.tallies && b.tallies) {
    const [supportA, supportB] = supportOf(a, b)
    return supportA >= supportB
      ? { ...aFirst, strength: supportA - supportB }
      : { ...bFirst, strength: supportB - supportA }
  }
  // A fast value's own predecessor goes first. If neither value has tallies, the votes no longer
  // distinguish the batches.
  if (a.tallies) return { ...aFirst, strength: Number.POSITIVE_INFINITY }
  if (b.tallies) return { ...bFirst, strength: Number.POSITIVE_INFINITY }
  return { ...aFirst, strength: 0 }
}
