/**
 * Detects lost records (protocol/loss.md): the store was lost, or replaced by an older one. A
 * signer that sees this stops signing.
 */
import { hasBit } from '../../base/bitmap.js'
import type { Context } from '../context.js'
import type { Certificate } from '../model/certificate.js'

/** Records are lost if a valid certificate has an own signature that they do not explain. */
export function noticeSignature(ctx: Context, certificate: Certificate): void {
  const { journal, rules, self } = ctx
  const known = journal.get(certificate.batchId)
  if (!known || !rules.oneVote || journal.hasRejoined) return
  ctx.hasLostRecords ||=
    certificate.type === 'fast'
      ? !known.vote && certificate.votes.entries.some(({ signers }) => hasBit(signers, self))
      : hasBit(certificate.signers, self) && (known.accepted?.ballot ?? -1) < certificate.ballot
}

/**
 * A batch is pruned only when every signer has said that it holds it. So records are lost if an
 * honest signer is among the `prunedBy` that have pruned a batch which is missing here.
 */
export function noticePruned(ctx: Context, prunedBy: number): void {
  const { journal, hasSeat, witnessBound, manifest } = ctx
  // Those who began from a snapshot say so too of batches that are only late here.
  const others = witnessBound + manifest.n - manifest.quorum
  ctx.hasLostRecords ||= hasSeat && prunedBy > others && !journal.hasRejoined
}
