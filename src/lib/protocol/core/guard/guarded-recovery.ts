/** What the guard adds to votes and promises (protocol/guard.md, *Changes to recovery*). */

import { type ArrivalView, abstentionOn, findKeyAhead, isAbstention } from '../../model/arrival-view.js'
import { type Certificate, justifiedBatchId, type PromiseSet, validateCertificate } from '../../model/certificate.js'
import { isFence } from '../../model/dependency-keys.js'
import { type Evaluation, invalid } from '../../model/evaluation.js'
import { voteDigest } from '../../model/signed-statement-digests.js'
import type { BatchSummary } from '../../model/transaction.js'
import { omitsBatch, type Value } from '../../model/vote-tally.js'
import type { Certificates } from '../finality/handle-incoming-certificates.js'
import type { RecoveryRules } from '../finality-interface.js'
import type { KnownBatch } from '../journal/batch-state.js'
import type { SignerContext } from '../shared-signer-state.js'
import { evaluateCertificate, evaluateJustification } from '../voting/derive-value-from-votes.js'
import type { Voter } from '../voting/voter.js'
import type { FinalityPolls } from './finality-polls.js'
import { rebuildView } from './rebuild-view.js'
import { bindingOf } from './void-certificates.js'

export class GuardedRecovery implements RecoveryRules {
  constructor(
    private readonly ctx: SignerContext,
    private readonly voter: Voter,
    private readonly certificates: Certificates,
    private readonly polls: FinalityPolls,
  ) {}

  onProgressTimeout(known: KnownBatch): void {
    this.polls.begin(known)
  }

  /**
   * A signer can commit a batch before it has voted on it. If the others then need a ballot, their
   * quorum may need this signer's promise, which must contain a vote (GUARD-37). The same holds for
   * a batch that a rollback has taken back from the archive, which keeps no unsigned view
   * (RESTART-11). Rebuilding all those views could need quadratic memory, so it waits for a ballot.
   *
   * A signer that has ever lost its records may have voted before, and must not risk a second vote.
   */
  voteLate(known: KnownBatch): void {
    const { journal, manifest, isNonVoting, upcalls } = this.ctx
    const { batch, committed } = known
    const lacksVote = committed ? !known.vote : known.isForgotten && journal.undecided.has(batch.id)
    if (!lacksVote || isNonVoting || journal.hasRejoined || this.voter.awaitsStability(batch)) return
    const view = this.#lateViewOf(known)
    if (!view) return
    const signature = this.ctx.sign(voteDigest(manifest, batch.id, view))
    this.voter.persistVote(known, view, signature)
    if (!committed) upcalls.rounds.onVoteSigned(batch.id)
  }

  #lateViewOf(known: KnownBatch): ArrivalView | undefined {
    const { journal } = this.ctx
    const { batch, isForgotten } = known
    if (journal.isExecuted(batch.id)) return abstentionOn(batch.keys, journal.recordCount)
    return this.voter.withVerdict(batch, isForgotten ? rebuildView(journal, known) : this.voter.viewForPromise(known))
  }

  certificateOf(known: KnownBatch): Certificate | undefined {
    return bindingOf(this.ctx, known)?.certificate
  }

  /**
   * Suppose that this signer voted with the height 5, and has since rolled that log back to 4. The
   * fifth batch may now have to wait for this one, so no signer can ever count the vote. The signer
   * must not vote twice, so its promise states a view that counts instead (RESTART-22).
   */
  restate(known: KnownBatch, voted: ArrivalView): ArrivalView | undefined {
    const { journal } = this.ctx
    const view = findKeyAhead(voted.heights, journal.logs) ? rebuildView(journal, known) : undefined
    if (isAbstention(voted)) return this.voter.withVerdict(known.batch, view)
    return view && voted.untimely ? { ...view, untimely: true } : view
  }

  onPromisedCertificate(from: number, certificate: Certificate): void {
    this.certificates.receive(from, certificate)
  }

  /**
   * A certificate in the promises determines the value (GUARD-26). A fast certificate is
   * disregarded, however, if the promises prove that a conflicting batch other than a fence has a
   * slow certificate, and neither batch lists the other as a predecessor.
   */
  requiredValue(
    batch: BatchSummary,
    { certificate, backings: justifications }: PromiseSet,
  ): Evaluation<Value> | undefined {
    const { ctx } = this
    const { manifest, crypto, journal, rules } = ctx
    if (!certificate || !rules.certificateFirst) return undefined
    if (certificate.batchId !== batch.id) return invalid('a certificate of another batch')
    const problem = validateCertificate(crypto, manifest, certificate)
    if (problem !== undefined) return invalid(`a certificate with ${problem}`)
    const certified = evaluateCertificate(ctx, certificate, batch.keys, 'a certificate')
    if (certified.type !== 'read' || certificate.type === 'slow' || !rules.fastIsVoid) return certified
    for (const justification of justifications) {
      const isSlow = justification.type === 'certificate' && justification.certificate.type === 'slow'
      const other = justifiedBatchId(justification)
      if (!isSlow || !omitsBatch(certified.value, other, journal.logs)) continue
      if (isFence(journal.summaryOf(other)?.keys ?? [])) continue
      const evaluation = evaluateJustification(ctx, justification, batch)
      if (evaluation.type === 'behind' || evaluation.type === 'missing') return evaluation
      if (evaluation.type === 'read' && evaluation.value) return undefined
    }
    return certified
  }
}
