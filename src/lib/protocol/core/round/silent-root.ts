/**
 * Recognizes a root signer that has fallen silent in the middle of a round (protocol/recovery.md,
 * TIMEOUT-17). If its machine has vanished, its links stay open for several seconds, and each step
 * of the recovery would otherwise wait for it again.
 */
import type { Batch } from '../../model/transaction.js'
import type { SignerContext } from '../shared-signer-state.js'

/** An honest root signer may say nothing for one round trip and one measured wait (LOCK-13). */
const SILENT_WAITS = 2

/**
 * Returns the time of the latest message of a batch's root signer, if this signer expects the next
 * one directly from it. In a deep tree, most signers never hear from the root signer.
 */
export function rootHeardAt(ctx: SignerContext, batch: Batch): number | undefined {
  const isDirect = ctx.manifest.hasLockRound && ctx.treeOf(batch).depthBelow(batch.initiator) === 1
  return isDirect ? ctx.heardAt.get(batch.initiator) : undefined
}

/** Whether a signer has left one of its batches undecided, and has sent nothing for a while. */
export function isSilentRoot(ctx: SignerContext, signer: number): boolean {
  const { journal, now, usualResponseMs } = ctx
  // A measured wait is longer than a round trip, so this spares the search for most signers.
  if (now - (ctx.heardAt.get(signer) ?? now) <= SILENT_WAITS * usualResponseMs) return false
  for (const batchId of journal.undecided) {
    const batch = journal.get(batchId)?.batch
    if (batch?.initiator !== signer) continue
    if (now - (rootHeardAt(ctx, batch) ?? now) > SILENT_WAITS * ctx.levelWaitMs(batch)) return true
  }
  return false
}
