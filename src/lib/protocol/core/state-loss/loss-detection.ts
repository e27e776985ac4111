/**
 * Detects that a signer has lost records (protocol/loss.md), because its store was deleted or
 * replaced by an older copy. A signer that detects this stops signing.
 */
import { hasBit } from '../../../base/bitmap.js'
import type { Certificate } from '../../model/certificate.js'
import { type KnownBatch, lastAcceptOf } from '../journal/batch-state.js'
import type { SignerContext } from '../shared-signer-state.js'

/**
 * Concludes that this signer has lost records if a valid certificate contains its vote or accept,
 * but it has no record of signing that statement.
 */
export function detectLossFromCertificate(ctx: SignerContext, certificate: Certificate): void {
  const { journal, rules, self } = ctx
  const known = journal.get(certificate.batchId)
  if (!known || !rules.oneVote || journal.hasRejoined || certificate.epoch !== ctx.manifest.epoch) return
  if (!hasUnrecordedSignature(self, known, certificate)) return
  ctx.hasLostRecords = true
  ctx.isLossPresumed = false
}

export function hasUnrecordedSignature(self: number, known: KnownBatch, certificate: Certificate): boolean {
  if (certificate.type === 'fast')
    return !known.vote && certificate.votes.entries.some(({ signers }) => hasBit(signers, self))
  return hasBit(certificate.signers, self) && (lastAcceptOf(known)?.ballot ?? -1) < certificate.ballot
}

/**
 * Concludes that this signer has lost records if too many signers have pruned a batch that it
 * lacks. `prunedBy` is the number of those signers. Without retention, an honest signer prunes a
 * batch only after every signer has reported holding it, so this signer must once have held the
 * batch. Under retention, only a signer that has executed nothing assumes a loss, unless it has its
 * first store.
 */
export function detectLossFromPruning(ctx: SignerContext, prunedBy: number): void {
  const { journal, isInSignerSet, byzantineBound: witnessBound, manifest, options } = ctx
  const looksIntact = journal.logs.count > 0 || options.isFirstStore === true
  if (ctx.hasLostRecords || (manifest.retentionSeconds !== undefined && looksIntact)) return
  // Set the threshold higher than the number of Byzantine signers, because even an honest signer's
  // report can wrongly suggest a loss. A signer that started from a snapshot reports all batches in
  // that snapshot as pruned, including batches that this signer has simply not received yet.
  const others = witnessBound + manifest.n - manifest.quorum
  ctx.hasLostRecords = isInSignerSet && prunedBy > others && !journal.hasRejoined
  ctx.isLossPresumed = ctx.hasLostRecords && looksIntact
}
