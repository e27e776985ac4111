/**
 * Derives what the counted votes reveal about one signer's arrival order. A vote lists every
 * conflicting batch that arrived earlier, so it also places batches on which the signer has no
 * counted vote. If those were left out, every later batch would move down in the signer's column,
 * and the diagram would show a disagreement that never happened.
 */
import type { OrderBatch } from '../batch/diagram-data.js'
import { orderedGroups, sortTopologically } from '../verification/partial-order.js'

/** One signer's arrival order, as far as it is known. */
export interface KnownArrivals<T> {
  /** The batches in a partial order: each group arrived before the next, if it arrived at all. */
  readonly groups: T[][]
  /** The batches that keep their place in `groups`, but are not drawn. */
  readonly gaps: Set<T>
}

/** Derives the arrival order of the signer with this index. `conflict` tells if two share a key. */
export function arrivalsFromVotes<T extends { readonly batch: OrderBatch }>(
  batches: readonly T[],
  signer: number,
  conflict: (a: T, b: T) => boolean,
): KnownArrivals<T> {
  const votes = new Map(
    batches.flatMap((one) => {
      const vote = one.batch.views?.find(({ signers }) => signers.includes(signer))
      return vote ? [[one, new Set(vote.before)] as const] : []
    }),
  )
  const lists = (voted: T, other: T) => votes.get(voted)?.has(other.batch.id) === true
  // A vote names the batches that its signer had executed only by their number. The describing node
  // may lack their ids, so an omission proves nothing until that node has executed one of the two.
  const omits = (voted: T, other: T) =>
    votes.has(voted) && !lists(voted, other) && conflict(voted, other) && (isExecuted(voted) || isExecuted(other))
  const precedes = (a: T, b: T) => lists(b, a) || omits(a, b)
  const groups = orderedGroups(sortTopologically(batches, precedes), precedes)
  const hasArrived = (one: T) => votes.has(one) || batches.some((voted) => lists(voted, one))
  const gaps = groups.flatMap((group) => {
    const arrived = group.filter(hasArrived)
    // One batch that is drawn alone would claim a position that it may not have.
    const isDrawn = group.length === 1 || (arrived.length > 1 && group.some((one) => votes.has(one)))
    return group.filter((one) => !isDrawn || !arrived.includes(one))
  })
  return { groups, gaps: new Set(gaps) }
}

function isExecuted({ batch }: { readonly batch: OrderBatch }): boolean {
  return batch.status === 'executed'
}
