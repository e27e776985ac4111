/**
 * Chooses the fence that ends an epoch (protocol/epochs.md, *Closing the epoch*). Several fences
 * can be decided in one epoch, for example if two operators submit at the same time. They are
 * ordered among themselves like any conflicting batches, and only the first one is executed.
 */
import type { Id } from '../../../base/bytes.js'
import { componentsOf } from './dependency-graph.js'
import { type DecidedBatch, rankedOrder } from './ranked-pairs.js'

/**
 * Returns the first fence of the order, or undefined while too little is decided to tell. `fences`
 * holds the committed fences. `isReady` tells whether a predecessor of a fence is committed.
 *
 * Of any two fences, at least one lists the other. The first fence is therefore a direct or
 * indirect predecessor of every other one, and it does not matter where the search starts.
 */
export function findFirstFence(fences: readonly DecidedBatch[], isReady: (batchId: Id) => boolean): Id | undefined {
  const byId = new Map(fences.map((fence) => [fence.id, fence]))
  const predecessorsOf = (batchId: Id) => byId.get(batchId)?.predecessors ?? []
  for (const { id } of fences) {
    const components = componentsOf([id], (batchId) => predecessorsOf(batchId).filter((named) => byId.has(named)))
    if (!components.flat().every((batchId) => predecessorsOf(batchId).every(isReady))) continue
    return rankedOrder((components[0] ?? []).flatMap((batchId) => byId.get(batchId) ?? [])).order[0]
  }
  return undefined
}
