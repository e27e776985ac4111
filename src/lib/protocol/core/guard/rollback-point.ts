/** Finds how much of its log a signer can keep at a rollback (protocol/guard.md, RESTART-10). */
import type { Id } from '../../../base/bytes.js'
import type { Journal } from '../journal/journal.js'

/** How many settled batches are searched for a further member of a dependency cycle. */
const CYCLE_SEARCH = 1024

/**
 * Returns the number of batches that precede all of those at which the logs differ. An undefined
 * entry means that the point of divergence is unknown. In that case only the oldest part of the
 * log is kept: the pruned batches, and the first `kept` unless they end inside a dependency cycle.
 */
export function countValidBatches(journal: Journal, differing: readonly (Id | undefined)[], kept = 0): number {
  const { logs, pruned } = journal
  const positions = [...new Set(differing)].flatMap((batchId) =>
    batchId === undefined ? 0 : (logs.positionOf(batchId) ?? []),
  )
  return Math.max(pruned, startOfCycle(journal, kept), positions.length === 0 ? 0 : Math.min(...positions))
}

/**
 * Returns the position at which the dependency cycle of the batch at `position` begins, because the
 * order of the whole cycle depends on that batch's value. The settled prefix may end inside the
 * cycle. Log verification, which follows every rollback, covers a cycle that outlasts the search.
 */
export function startOfCycle(journal: Journal, position: number): number {
  const { logs, pruned, settled } = journal
  let start = position
  for (let earlier = position - 1; earlier >= Math.max(pruned, Math.min(start, settled) - CYCLE_SEARCH); earlier--)
    if (predecessorsOf(journal, logs.idAt(earlier)).some((named) => (logs.positionOf(named) ?? -1) >= start))
      start = earlier
  return start
}

export function predecessorsOf(journal: Journal, batchId: Id | undefined): readonly Id[] {
  return (batchId && journal.get(batchId)?.committed?.value.predecessors) || []
}
