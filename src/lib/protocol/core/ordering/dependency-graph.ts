/**
 * Derives the execution order from the graph in which each batch points to its predecessors
 * (protocol/execution.md, *Execution*). The graph's strongly connected components are executed in
 * topological order, and `ranked-pairs.ts` orders the batches within each component. The result
 * depends only on the decided batches, not on the order in which they arrived.
 */

import type { Id } from '../../../base/bytes.js'
import { present } from '../../../base/errors.js'
import { type DecidedBatch, type RankedPair, rankedOrder } from './ranked-pairs.js'
import { smallestFirst } from './transitive-closure.js'

/**
 * Returns the strongly connected components reachable from `starts`, predecessors first. Uses
 * Tarjan's algorithm (1972) without recursion, because dependency chains may be long. `edgesOf`
 * must omit ids that are not in the graph.
 */
export function componentsOf(starts: Iterable<Id>, edgesOf: (batchId: Id) => readonly Id[]): Id[][] {
  const components: Id[][] = []
  const indexes = new Map<Id, number>()
  const lows = new Map<Id, number>()
  const open: Id[] = []
  const isOpen = new Set<Id>()
  const path: { batchId: Id; edges: readonly Id[]; next: number }[] = []
  const enter = (batchId: Id): void => {
    indexes.set(batchId, indexes.size)
    lows.set(batchId, indexes.size - 1)
    open.push(batchId)
    isOpen.add(batchId)
    path.push({ batchId, edges: edgesOf(batchId), next: 0 })
  }
  const low = (batchId: Id): number => present(lows.get(batchId), 'a visited batch')
  for (const start of starts) {
    if (!indexes.has(start)) enter(start)
    for (let frame = path.at(-1); frame; frame = path.at(-1)) {
      const edge = frame.edges[frame.next++]
      if (edge !== undefined) {
        if (!indexes.has(edge)) enter(edge)
        else if (isOpen.has(edge))
          lows.set(frame.batchId, Math.min(low(frame.batchId), present(indexes.get(edge), 'an open batch')))
        continue
      }
      path.pop()
      const parent = path.at(-1)
      if (parent) lows.set(parent.batchId, Math.min(low(parent.batchId), low(frame.batchId)))
      if (low(frame.batchId) === indexes.get(frame.batchId))
        components.push(closeComponent(frame.batchId, open, isOpen))
    }
  }
  return components
}

function closeComponent(top: Id, open: Id[], isOpen: Set<Id>): Id[] {
  const component: Id[] = []
  for (let vertex = open.pop(); vertex !== undefined; vertex = open.pop()) {
    isOpen.delete(vertex)
    component.push(vertex)
    if (vertex === top) break
  }
  return component.sort()
}

/**
 * Computes the execution order of a complete set of decided batches. Returns the strongly connected
 * components of the dependency graph in topological order, with ties broken by the smallest batch
 * id. Each component comes with the order of its batches and the pairwise vote results that
 * produced that order.
 */
export function orderOf(batches: ReadonlyMap<Id, DecidedBatch>): { order: Id[]; pairs: RankedPair[] }[] {
  const edgesOf = (batchId: Id): readonly Id[] =>
    (batches.get(batchId)?.predecessors ?? []).filter((named) => batches.has(named))
  const components = componentsOf([...batches.keys()].sort(), edgesOf).sort(([a = ''], [b = '']) => (a < b ? -1 : 1))
  const homes = new Map(components.flatMap((component, i) => component.map((vertex): [Id, number] => [vertex, i])))
  const before = components.map((component, i) => {
    const named = new Set(
      component.flatMap((vertex) => edgesOf(vertex).map((id) => present(homes.get(id), 'a component'))),
    )
    named.delete(i)
    return [...named]
  })
  return smallestFirst(before).map((i) =>
    rankedOrder(present(components[i], 'a component').map((vertex) => present(batches.get(vertex), 'a batch'))),
  )
}
