/**
 * Finds the batches that a subscriber lacks although its watermark covers them (protocol/reads.md,
 * READ-18). That happens when a root signer uses a sequence number twice or fills an old gap. The
 * exclusive or of their ids is the difference between the cursor's history and the expected one.
 */
import type { Id } from '../../../base/bytes.js'
import { historyBits } from '../../../protocol/contract/cursor.js'
import type { Journal } from '../../../protocol/core/journal/journal.js'
import type { ExecutedWatermark } from '../../../protocol/model/executed-batches-watermark.js'
import { THRESHOLDS } from '../../../protocol/model/thresholds.js'

/** What a node knows about a cursor. Positions count batches in its order of execution. */
export interface CursorFacts {
  reached: ExecutedWatermark
  /** The positions before `next` that the watermark does not cover. */
  lacking: ReadonlySet<number>
  next: number
  difference: bigint
}

/**
 * Returns the positions of all covered batches that the subscriber may lack, or undefined if no set
 * of batches explains the cursor.
 */
export function findHiddenPositions(journal: Journal, facts: CursorFacts): number[] | undefined {
  const { logs, pruned } = journal
  const { lacking, next, difference } = facts
  const isCovered = (position: number) => position >= logs.first && position < next && !lacking.has(position)
  const ambiguous = journal.ambiguousPositions(facts.reached).filter(isCovered)
  // The order on a key excludes no explanation: a cursor that was built from proofs can cover a
  // batch without an earlier one on its keys.
  const explain = (positions: Iterable<number>) => {
    const sorted = [...new Set(positions)].sort((a, b) => a - b)
    const ids = sorted.map((position) => logs.idAt(position) ?? '')
    const indexes = findSubsets(ids, difference)
    return indexes && sorted.filter((_, index) => indexes.has(index))
  }
  const hidden = explain(ambiguous.filter((position) => position >= pruned))
  if (hidden) return hidden
  const latest: number[] = []
  for (let at = next - 1; at >= logs.first && latest.length < THRESHOLDS.batchesSearchedForCursor; at--)
    if (isCovered(at)) latest.push(at)
  return explain([...ambiguous, ...latest])
}

/**
 * Returns the indexes of the ids that are in some subset whose exclusive or is `difference`, by
 * Gaussian elimination over GF(2). A Byzantine signer can make several subsets fit.
 */
function findSubsets(ids: readonly Id[], difference: bigint): Set<number> | undefined {
  /** `bits` is the exclusive or of the ids of the rows whose bit is set in `rows`. */
  type Sum = { bits: bigint; rows: bigint }
  const basis: (Sum & { index: number })[] = []
  const reduce = (start: bigint) =>
    basis.reduce<Sum>(
      (sum, { bits, rows }) => ((sum.bits ^ bits) < sum.bits ? { bits: sum.bits ^ bits, rows: sum.rows ^ rows } : sum),
      { bits: start, rows: 0n },
    )
  const indexes = new Set<number>()
  let usedRows = 0n
  for (const [index, id] of ids.entries()) {
    const { bits, rows } = reduce(historyBits(id))
    if (bits === 0n) {
      // These ids cancel each other, so the history cannot show whether the subscriber has them.
      indexes.add(index)
      usedRows |= rows
    } else basis.push({ bits, rows: rows | (1n << BigInt(basis.length)), index })
  }
  const solution = reduce(difference)
  if (solution.bits !== 0n) return undefined
  for (const [row, { index }] of basis.entries())
    if (((usedRows | solution.rows) >> BigInt(row)) & 1n) indexes.add(index)
  return indexes
}
