/** Decides whether a certificate is final (protocol/guard.md, *When a certificate is final*). */

import { type Certificate, rankOf } from '../../model/certificate.js'
import type { Batch } from '../../model/transaction.js'
import { omitsBatch, type Value } from '../../model/vote-tally.js'
import { requiredConfirmations } from '../finality/other-signers.js'
import type { Decision, KnownBatch } from '../journal/batch-state.js'
import type { SignerContext } from '../shared-signer-state.js'
import type { LogSync } from '../sync/log-sync.js'
import { entriesWithDoubtfulHeights } from './doubtful-votes.js'
import type { FinalityPolls } from './finality-polls.js'
import type { FinalityReports } from './finality-reports.js'
import type { Inquiries } from './inquiries.js'
import type { LinkWaits } from './link-waits.js'
import type { Notices } from './notices.js'
import { conflictsOf } from './void-certificates.js'

/**
 * Returns how many correct signers can have missed a ballot that this signer has missed too,
 * because they entered the epoch late. Their silence about that ballot means nothing.
 */
export function maxLateSigners({ manifest }: SignerContext): number {
  return Math.max(0, manifest.crashBound - 1)
}

export class FinalityConditions {
  constructor(
    private readonly ctx: SignerContext,
    private readonly notices: Notices,
    private readonly waits: LinkWaits,
    private readonly reports: FinalityReports,
    private readonly polls: FinalityPolls,
    private readonly inquiries: Inquiries,
    private readonly logSync: LogSync,
  ) {}

  /** Whether this signer has read enough logs to know what it missed while offline (GUARD-20). */
  get hasCaughtUp(): boolean {
    return this.logSync.hasScannedLogs(requiredConfirmations(this.ctx) + maxLateSigners(this.ctx))
  }

  /** Whether a certificate is fast, and perhaps no correct signer can ever count it (GUARD-40). */
  isDoubtful(certificate: Certificate): boolean {
    if (certificate.type !== 'fast') return false
    // Log verification also asks about earlier epochs, whose f_s may have been lower.
    const manifest = this.ctx.journal.epochs.manifestOf(certificate.epoch) ?? this.ctx.manifest
    return entriesWithDoubtfulHeights(certificate.votes, manifest).length > 0
  }

  isFinal(known: KnownBatch, { certificate, value }: Decision): boolean {
    const { batchId } = certificate
    if (this.reports.isFinalElsewhere(batchId, value)) return true
    if (!this.#canBeDefended(certificate)) return false
    if (this.polls.confirms(batchId, value)) return true
    if (this.#mayYetHearNotice(known) || this.#isChallenged(certificate)) return false
    return certificate.type === 'slow' || !this.#mayBecomeVoid(known, value)
  }

  /**
   * A signer defends a final certificate by sending it to each signer that sends a NOTICE. But the
   * others disregard a doubtful one that they cannot count, and would decide another value. Unless
   * others report it as final, it must wait until a correct signer has executed the batch, and so
   * can object instead. A node outside the signer set defends nothing in any case (GUARD-40).
   */
  #canBeDefended(certificate: Certificate): boolean {
    return (
      !this.ctx.isInSignerSet || this.reports.isExecutedElsewhere(certificate.batchId) || !this.isDoubtful(certificate)
    )
  }

  /** Whether the other signers may still be repeating a NOTICE that this one has missed. */
  #mayYetHearNotice({ batch, committed }: KnownBatch): boolean {
    // Only log verification asks about a committed batch, and it waits for responses by itself.
    if (this.waits.awaitsQuorum && !committed) return true
    return this.ctx.heardUntil < this.waits.finalityResumesAt || this.inquiries.isOpen(batch.id)
  }

  /** Whether a ballot has been announced whose result would replace the certificate. */
  #isChallenged(certificate: Certificate): boolean {
    const announced = this.notices.highestOf(certificate.batchId)?.ballot ?? -1
    return this.ctx.rules.noHigherNotice && announced > rankOf(certificate)
  }

  /** Whether a slow round of a conflicting batch could make a fast certificate void (GUARD-16). */
  #mayBecomeVoid({ batch, committed }: KnownBatch, value: Value): boolean {
    const { rules, isInSignerSet } = this.ctx
    if (!rules.noticedConflicts) return false
    // The others may have executed that batch while this signer was down, and then repeat no NOTICE
    // for it. This signer learns of it from their logs, or from a correct voter of the certificate
    // (GUARD-30), whose link may be the one that is still opening.
    const awaitsVoter = isInSignerSet && !committed && rules.quorumAwaited && this.waits.awaitsAnyLink
    if (awaitsVoter && !this.hasCaughtUp) return true
    return this.notices.awaitsAnyBatch || !this.#areConflictsOrderedAfter(batch, value)
  }

  /**
   * Checks that making this batch's fast-path certificate final cannot leave two conflicting
   * batches unordered. Conflicting batches that the certificate orders before this batch are safe.
   * Every other conflicting batch that has been decided, has a slow certificate, or was announced
   * in a NOTICE, must be final and ordered after this batch.
   */
  #areConflictsOrderedAfter(batch: Batch, value: Value): boolean {
    const { journal } = this.ctx
    for (const named of conflictsOf(journal, batch, value)) {
      const isContender =
        journal.isDecided(named) ||
        this.notices.has(named) ||
        journal.get(named)?.provisional?.certificate.type === 'slow'
      if (!isContender) continue
      if (!omitsBatch(value, named, journal.logs)) continue
      const decided = journal.get(named)?.committed
      if (!decided || omitsBatch(decided.value, batch.id, journal.logs)) return false
    }
    return true
  }
}
