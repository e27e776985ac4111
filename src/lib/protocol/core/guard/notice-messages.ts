/**
 * Sends and verifies NOTICE, with which a signer announces a slow round to all others before it
 * accepts a value (protocol/guard.md, *Announcing a slow round*). `objections.ts` responds.
 */
import { hasBit } from '../../../base/bitmap.js'
import type { Id } from '../../../base/bytes.js'
import { heightsOn } from '../../model/arrival-view.js'
import { areSignedDigests, digestsOf, type Order } from '../../model/certificate.js'
import type { Message, MessageOf } from '../../model/message.js'
import { prepareDigest } from '../../model/signed-statement-digests.js'
import type { Batch } from '../../model/transaction.js'
import type { Certificates } from '../finality/handle-incoming-certificates.js'
import type { AnnouncementRules } from '../finality-interface.js'
import type { KnownBatch } from '../journal/batch-state.js'
import { hasEnoughTimeouts } from '../recovery/timeout-proof.js'
import type { SignerContext } from '../shared-signer-state.js'
import { EarlyNotices } from './early-notices.js'
import type { GuardParts } from './guard-parts.js'
import { forwardNotice } from './notices.js'
import { ResponseWait } from './response-wait.js'

export class NoticeMessages implements AnnouncementRules {
  readonly #early: EarlyNotices

  constructor(
    private readonly ctx: SignerContext,
    private readonly certificates: Certificates,
    private readonly parts: Pick<GuardParts, 'notices' | 'waits' | 'objections'>,
  ) {
    this.#early = new EarlyNotices(ctx, certificates)
  }

  get waitMs(): number {
    return 2 * this.ctx.manifest.deltaMs
  }

  awaitsBatch(batchId: Id): boolean {
    return this.parts.notices.awaitsBatch(batchId)
  }

  onBatchArrived(batchId: Id): void {
    for (const [from, notice] of this.#early.take(batchId)) this.onNotice(from, notice)
  }

  /**
   * Broadcasts NOTICE when this signer first sees an ORDER message of ballot 0. The caller has
   * verified the message's signature.
   *
   * An ORDER of a higher ballot triggers no NOTICE. Every signer coordinates some higher ballot of
   * every batch, so a Byzantine signer could sign such an ORDER at any time. Only a PREPARE
   * message, which carries other signers' signed timeouts, proves that a higher ballot has started.
   */
  onOrderSeen(known: KnownBatch, order: Order): void {
    const { batchId, ballot, proof } = order
    if (ballot > 0 || this.parts.notices.hasAnnounced(batchId, ballot)) return
    const { manifest, voteSets } = this.ctx
    // Verify the votes before assuming that the voters already have the batch. Otherwise a
    // Byzantine coordinator could list signers that never voted, and this signer would not send the
    // batch to them.
    const areVotesValid = proof.type === 'votes' && voteSets.validate(batchId, proof.votes) === undefined
    const voters = (areVotesValid ? proof.votes.entries : []).map(({ signers }) => signers)
    this.#broadcastNotice(known, ballot, { type: 'order', ...digestsOf(manifest, order) }, voters)
  }

  /**
   * Broadcasts NOTICE when this signer first sees a PREPARE, which the caller has fully verified.
   */
  onPrepareSeen(known: KnownBatch, { ballot, timeouts, signature }: MessageOf<'prepare'>): void {
    this.#broadcastNotice(known, ballot, { type: 'prepare', timeouts, signature }, [timeouts.signers])
  }

  /**
   * Whether this signer has promised the ballot but has not yet broadcast a NOTICE announcing the
   * ballot, which happens after a restart. Until that NOTICE is sent, the signer accepts no ORDER
   * message in the ballot.
   */
  isOutstanding({ batch, promised }: KnownBatch, ballot: number): boolean {
    return promised === ballot && !this.parts.notices.hasAnnounced(batch.id, ballot)
  }

  #broadcastNotice(
    known: KnownBatch,
    ballot: number,
    round: MessageOf<'notice'>['round'],
    holders: readonly Uint8Array[],
  ): void {
    const { batch } = known
    const heights = heightsOn(this.ctx.journal.scopeOf(batch.keys), this.ctx.journal.logs)
    const notice = { type: 'notice', batchId: batch.id, ballot, heights, round } as const
    const noticed = this.parts.notices.record(notice)
    if (noticed.announced.has(ballot)) return
    noticed.announced.set(ballot, new ResponseWait(this.ctx).begin())
    const haves = [...this.certificates.withFirstFence([batch.id])]
      .flatMap((batchId) => this.ctx.journal.get(batchId) ?? [])
      .map((one) => ({ type: 'have', batch: one.batch, certificate: null }) as const)
    const mayLeaveAtOnce = !this.#dependsOnOwnRecords(known, ballot, haves)
    const send = (to: number, message: Message) =>
      mayLeaveAtOnce ? this.ctx.sendImmediately(to, message) : this.ctx.send(to, message)
    for (let signer = 0; signer < this.ctx.manifest.n; signer++) {
      if (signer === this.ctx.self) continue
      // Send the batch before the NOTICE to each signer that may not have the batch. The recipient
      // needs the batch's dependency keys to report conflicting batches, and has no time to fetch
      // the batch within the message delay bound Δ.
      const holds = signer === batch.initiator || holders.some((signers) => hasBit(signers, signer))
      if (!holds) for (const have of haves) send(signer, have)
      // A NOTICE without a report before it says that its sender holds no final value. The others
      // would then not send this signer the certificate that replaces its own (GUARD-39).
      if (known.committed) this.certificates.sendCertificate(signer, known)
      send(signer, notice)
    }
  }

  /** Whether an announcement must wait for the disk. That delays the accept, whose 2Δ begin only afterwards. */
  #dependsOnOwnRecords({ batch, committed }: KnownBatch, ballot: number, haves: readonly { batch: Batch }[]): boolean {
    const { self } = this.ctx
    // The NOTICE must not overtake the certificate and the report that go before it (GUARD-39).
    if (committed) return true
    // A coordinator's NOTICE carries its signature of the ORDER. After a crash before that record is
    // durable, it could sign another ORDER in the same ballot, which would be evidence against it.
    if (this.ctx.coordinatorOf(batch, ballot) === self) return true
    // The same holds for the sequence number of a batch of its own.
    return haves.some((have) => have.batch.initiator === self)
  }

  onNotice(from: number, notice: MessageOf<'notice'>): void {
    const { journal, events } = this.ctx
    const known = this.certificates.requireBatch(notice.batchId)
    if (!known) return this.parts.notices.awaitBatch(from, notice.batchId, this.#early.hold(from, notice))
    // A NOTICE carries proof that its ballot has started. Verify that proof only once per ballot.
    if (!this.parts.notices.hasSeenProof(notice.batchId, notice.ballot) && !this.#hasValidProof(known, notice))
      return this.ctx.suspect(from, 'invalid-notice', 'a NOTICE without proof', notice.batchId)
    if (journal.isExecuted(notice.batchId) && !this.ctx.isVerifyingLog)
      return this.ctx.rules.noticeAnswered ? this.certificates.sendCertificate(from, known) : undefined
    if (!known.committed) this.#repeatForgottenNotice(known, notice)
    const noticed = this.parts.notices.record(notice)
    if (!known.committed) events.onSlowPath(notice.batchId)
    this.parts.objections.onNotice(from, known, notice, noticed)
  }

  /**
   * Suppose that this signer accepted a value, restarted, and so forgot the NOTICE. A signer that
   * connects now hears nothing from it, and could finalize the certificate that this accept helps
   * to replace. This signer therefore passes the NOTICE on as soon as it gets it back (GUARD-19).
   */
  #repeatForgottenNotice({ batch, accepted }: KnownBatch, notice: MessageOf<'notice'>): void {
    const held = this.parts.notices.highestOf(batch.id)?.ballot ?? -1
    if (!accepted || held >= Math.min(accepted.ballot, notice.ballot)) return
    for (const signer of this.ctx.connected) {
      this.certificates.onFetch(signer, { type: 'fetch', ids: [batch.id] })
      forwardNotice(this.ctx, signer, notice)
    }
  }

  /**
   * Whether a notice proves that its ballot has started. The ballot's coordinator must have signed
   * the ORDER or PREPARE in the notice, and a PREPARE must also carry enough signed timeouts.
   */
  #hasValidProof({ batch }: KnownBatch, { batchId, ballot, round }: MessageOf<'notice'>): boolean {
    const { manifest, crypto } = this.ctx
    const coordinator = this.ctx.coordinatorOf(batch, ballot)
    if (round.type === 'order')
      return ballot === 0 && areSignedDigests(crypto, manifest, coordinator, batchId, ballot, round)
    const linkKey = manifest.signers[coordinator]?.linkKey
    return (
      ballot > 0 &&
      linkKey !== undefined &&
      crypto.ed25519.verify(linkKey, prepareDigest(manifest, batchId, ballot), round.signature) &&
      hasEnoughTimeouts(this.ctx, { batchId, ballot, timeouts: round.timeouts })
    )
  }

  /** Sends a newly connected signer the notices that it may have missed (GUARD-19). */
  onConnected(signer: number): void {
    const { notices, waits } = this.parts
    // An accept waits only 2Δ for the response, so the signer has no time to fetch the batch.
    if (waits.awaitsLinkTo(signer))
      for (const { batchId } of notices.all) this.certificates.onFetch(signer, { type: 'fetch', ids: [batchId] })
    if (waits.onConnected(signer)) notices.trustAgain(signer)
    for (const notice of notices.all) forwardNotice(this.ctx, signer, notice)
  }
}
