/**
 * Keeps a valid certificate as provisional, and commits its batch once `finality-conditions.ts`
 * finds it final (protocol/guard.md, GUARD-12). The specification and the records call a
 * provisional certificate a *lock*.
 */
import type { Id } from '../../../base/bytes.js'
import type { RequiredHeight } from '../../model/arrival-view.js'
import { type Certificate, rankOf } from '../../model/certificate.js'
import type { MessageOf } from '../../model/message.js'
import type { VoteSet } from '../../model/vote-set.js'
import type { Value } from '../../model/vote-tally.js'
import type { Certificates } from '../finality/handle-incoming-certificates.js'
import type { ProvisionalRules, ReceivedCertificate } from '../finality-interface.js'
import type { Decision, KnownBatch } from '../journal/batch-state.js'
import type { SignerContext } from '../shared-signer-state.js'
import { entriesWithDoubtfulHeights } from './doubtful-votes.js'
import type { GuardParts } from './guard-parts.js'
import { finalsOf } from './objections.js'
import type { Rechecks } from './rechecks.js'

export class ProvisionalCertificates implements ProvisionalRules, Rechecks {
  constructor(
    private readonly ctx: SignerContext,
    private readonly certificates: Certificates,
    private readonly parts: GuardParts,
  ) {}

  get mayHaveMissedBallots(): boolean {
    return !this.parts.conditions.hasCaughtUp
  }

  considerReplacement(from: number, certificate: Certificate): void {
    const known = certificate.type === 'slow' && this.ctx.journal.get(certificate.batchId)
    if (known) this.parts.replaced.receive(from, known, certificate)
  }

  /**
   * A Byzantine signer can make a copy of a fast certificate doubtful by adding its own vote. If
   * that copy kept the original out, the batch could not become final without a ballot (GUARD-40).
   */
  findBetter({ provisional }: KnownBatch, certificate: Certificate): Certificate | undefined {
    const { conditions } = this.parts
    const held = provisional?.certificate
    if (!held || rankOf(certificate) > rankOf(held)) return undefined
    return conditions.isDoubtful(held) && !conditions.isDoubtful(certificate) ? undefined : held
  }

  /**
   * The guard takes silence for consent. If an honest signer's objection waited here unread, this
   * signer would accept or finalize a contradicting value when its 2Δ are over (GUARD-32).
   *
   * Any certificate can object to a NOTICE for the same or a conflicting batch. That includes a
   * NOTICE that this signer has only forwarded, because its own is then ignored as a repetition.
   * Only a slow certificate can object to another certificate. The result of an announced ballot is
   * urgent too, or reports of its value could make a lower certificate final first.
   */
  isUrgent(certificate: Certificate, keys: readonly string[]): boolean {
    const { journal, rules } = this.ctx
    const { notices, inquiries } = this.parts
    if (!rules.objectionsReadAtOnce) return false
    if (certificate.type === 'slow' && notices.has(certificate.batchId)) return true
    const awaitsObjections = (batchId: Id) =>
      journal.undecided.has(batchId) &&
      (notices.has(batchId) || (certificate.type === 'slow' && inquiries.concern(batchId)))
    return [certificate.batchId, ...journal.pendingOn(keys)].some(awaitsObjections)
  }

  /** One of them may replace the committed certificate, and its sender will not repeat it. */
  onOvertaken(batchId: Id, retries: readonly (() => void)[]): void {
    this.ctx.timers.set(`postponed ${batchId}`, this.ctx.now, () => {
      for (const retry of retries) retry()
    })
  }

  onLate(certificate: Certificate): void {
    this.parts.inquiries.open(certificate)
  }

  admit({ batch, committed, provisional }: KnownBatch, { certificate, from, isVouched }: ReceivedCertificate): boolean {
    const { unevaluated } = this.parts
    if (committed || !this.ctx.rules.unevaluatedKept) unevaluated.discard(batch.id)
    if (certificate.type === 'fast') unevaluated.release(batch.id, from, certificate.votes)
    // Suppose that this signer holds the certificate of ballot 1, but has missed its NOTICE. A
    // Byzantine signer now supplies the fast certificate that ballot 1 has replaced. No NOTICE
    // speaks against that one, so it would become final (GUARD-14).
    return isVouched || !provisional || rankOf(provisional.certificate) <= rankOf(certificate)
  }

  onUnevaluable({ certificate, from, retry }: ReceivedCertificate, on: RequiredHeight): void {
    if (certificate.type === 'fast' && !this.parts.conditions.isDoubtful(certificate))
      this.parts.unevaluated.hold(certificate.batchId, from, { votes: certificate.votes, on, retry })
  }

  evaluateAgain(): void {
    this.parts.unevaluated.retryReached()
  }

  findDoubtfulVotes(votes: VoteSet): VoteSet['entries'] {
    return entriesWithDoubtfulHeights(votes, this.ctx.manifest)
  }

  onSent(to: number, known: KnownBatch): void {
    const items = finalsOf(this.ctx, known)
    if (items.length > 0) this.ctx.send(to, { type: 'finals', items })
  }

  onCertified(known: KnownBatch, received: ReceivedCertificate, value: Value): void {
    const { unevaluated, replaced, conditions } = this.parts
    const { certificate, from, isVouched } = received
    unevaluated.discard(certificate.batchId)
    const unreached = replaced.findUnreachedBase(known, value)
    if (unreached) this.certificates.awaitHistory(received, unreached)
    else if (isVouched || conditions.isFinal(known, { certificate, value }))
      return this.#commit(known, { certificate, value }, from, isVouched)
    if (!this.findBetter(known, certificate)) this.ctx.persist({ type: 'lock', certificate })
    if (conditions.isDoubtful(certificate)) this.ctx.upcalls.ballots.onBlocking(certificate.batchId, false)
    this.ctx.upcalls.rounds.onBatchCommitted(certificate, from)
  }

  /** Records the values that another signer reports as final. */
  onFinals(from: number, { items }: MessageOf<'finals'>): void {
    // A committed batch can become undecided again. Its old reports would then count, unless this
    // signer has also recorded the withdrawals that arrived in between.
    const open = items.filter(({ batchId }) => !this.ctx.journal.isExecuted(batchId))
    for (const { batchId, valueDigest } of from === this.ctx.self ? [] : open) {
      this.parts.reports.recordFinal(from, batchId, valueDigest)
      this.parts.polls.onReport(from, batchId, valueDigest)
    }
    for (const batchId of new Set(open.map((item) => item.batchId))) this.recheck(batchId)
  }

  /** Records that a signer has executed these batches, perhaps by starting from a snapshot. */
  onPage(from: number, { ids }: MessageOf<'page'>): void {
    for (const batchId of new Set(ids)) {
      const provisional = this.#undecided(batchId)?.provisional
      if (!provisional || !this.parts.conditions.isDoubtful(provisional.certificate)) continue
      this.parts.reports.recordExecuted(from, batchId)
      this.recheck(batchId)
    }
  }

  recheck(batchId: Id): void {
    if (this.ctx.journal.undecided.has(batchId))
      this.certificates.runInTurn(batchId, () => this.#commitIfFinal(batchId))
  }

  recheckAll(): void {
    for (const batchId of [...this.ctx.journal.undecided]) this.recheck(batchId)
  }

  /**
   * After a restart, makes the certificates of committed but unexecuted batches provisional again.
   * The other signers may have replaced them while this signer could not object, and comparing logs
   * reveals that only for executed batches. A closing certificate proves that its fence is final.
   */
  reopenUnexecuted(): void {
    const { journal, rules } = this.ctx
    if (!rules.unexecutedRechecked || journal.closingReconfiguration !== undefined) return
    for (const batchId of [...journal.waiting.keys()]) {
      const known = journal.get(batchId)
      if (known?.committed && !known.closing)
        this.ctx.persist({ type: 'lock', certificate: known.committed.certificate })
    }
  }

  /** Leaves out the batches that an earlier epoch left undecided, which are never committed. */
  #undecided(batchId: Id): KnownBatch | undefined {
    const { journal } = this.ctx
    return journal.undecided.has(batchId) ? journal.get(batchId) : undefined
  }

  #commitIfFinal(batchId: Id): void {
    const known = this.#undecided(batchId)
    if (!known?.provisional || this.parts.replaced.findUnreachedBase(known, known.provisional.value)) return
    if (this.parts.conditions.isFinal(known, known.provisional)) this.#commit(known, known.provisional, this.ctx.self)
  }

  #commit(known: KnownBatch, decision: Decision, from: number, isVouched = false): void {
    if (!this.parts.replaced.makeRoomFor(known, decision)) return
    this.parts.missedBallots.beforeCommit(known, decision.certificate)
    this.parts.objections.beforeCommit(known.batch.id)
    this.certificates.commit(known, decision.certificate, from, isVouched)
  }
}
