/**
 * Keeps a small batch from overtaking a larger one of the same root signer, in a cluster whose trees
 * follow the size of a batch (BATCH-15). The small batch would reach all signers first. They would
 * find a gap in the sequence, and all fetch the large batch from the root signer, whose uplink the
 * deep tree is meant to spare.
 */
import type { Id } from '../../../base/bytes.js'
import { depthWith, fanoutOf } from '../../model/aggregation-tree.js'
import { sizeOf } from '../../model/transaction.js'
import type { SignerContext } from '../shared-signer-state.js'
import type { QueuedTransaction } from './transaction-selection.js'

/** Bounds the delay that a stalled batch causes, in `hopTimeoutMs`. */
const MAX_WAIT_HOPS = 2

/**
 * Returns until when a batch of these transactions should wait, or 0. `undecided` has the times of
 * this signer's proposals, and `inFlight` those that are still on the fast path.
 */
export function mayOvertakeUntil(
  ctx: SignerContext,
  next: ReadonlySet<QueuedTransaction>,
  undecided: ReadonlyMap<Id, number>,
  inFlight: ReadonlySet<Id>,
): number {
  const { manifest, journal } = ctx
  if (manifest.treeBytes === undefined || inFlight.size === 0 || next.size === 0) return 0
  const depthOf = (bytes: number): number => depthWith(fanoutOf(manifest, bytes), manifest.n)
  const nextDepth = depthOf([...next].reduce((sum, { transaction }) => sum + sizeOf(transaction), 0))
  let until = 0
  for (const [batchId, proposedAt] of undecided) {
    const batch = inFlight.has(batchId) && journal.get(batchId)?.batch
    if (!batch) continue
    const depth = depthOf(batch.bytes.length)
    const waitMs = Math.min(depth * ctx.transferWaitMs(batch), MAX_WAIT_HOPS * manifest.timing.hopTimeoutMs)
    if (depth > nextDepth) until = Math.max(until, proposedAt + waitMs)
  }
  return until
}
