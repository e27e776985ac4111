/** Counts the other signers that can still confirm something in the current epoch. */
import { decodeReconfiguration, removedKeyOf, signerIndexOf } from '../../model/reconfiguration.js'
import type { SignerContext } from '../shared-signer-state.js'

/** Returns the signer that the executed reconfiguration removes, which may be this one. */
export function removedSigner({ journal, manifest }: SignerContext): number | undefined {
  const [reconfiguration] = journal.get(journal.closingReconfiguration ?? '')?.batch.transactions ?? []
  const removed = reconfiguration && removedKeyOf(decodeReconfiguration(reconfiguration).step)
  return removed && signerIndexOf(manifest, removed)
}

/**
 * Returns the removed signer if it is not this one. Once it has moved to the next epoch, it no
 * longer responds to signers in the current epoch.
 */
export function evictedSigner(ctx: SignerContext): number | undefined {
  const removed = removedSigner(ctx)
  return removed === ctx.self ? undefined : removed
}

/** Returns the number of other signers that can be expected to respond. */
export function otherSignerCount(ctx: SignerContext): number {
  return ctx.manifest.n - (evictedSigner(ctx) === undefined ? 1 : 2)
}

/**
 * Returns the number of other signers whose confirmation is required: one more than may be
 * Byzantine, so that at least one is honest. If there are fewer other signers, all are required.
 */
export function requiredConfirmations(ctx: SignerContext): number {
  return Math.min(ctx.manifest.syncByzantineBound + 1, otherSignerCount(ctx))
}
