/**
 * Sends, verifies and responds to the messages of the synchrony guard (protocol/guard.md), which
 * delays finality until no competing decision can exist. `synchrony-guard.ts` decides when a
 * certificate is final.
 * - NOTICE announces to all signers that a slow-path round has started for a batch.
 * - INQUIRE asks other signers whether they know of a higher ballot or a competing decision.
 * - FINALS lists the values that the sender considers final.
 */
import { countBits, hasBit, isBitmap } from '../../base/bitmap.js'
import type { Id } from '../../base/bytes.js'
import { getOrAdd, inChunks } from '../../base/collections.js'
import type { KnownBatch } from '../journal/batch-state.js'
import { heightsOn } from '../model/arrival-view.js'
import { areSignedDigests, type Certificate, digestsOf, type Order, rankOf } from '../model/certificate.js'
import { isReconfiguration } from '../model/dependency-keys.js'
import { validateSignatures } from '../model/manifest.js'
import type { MessageOf } from '../model/message.js'
import { LIMITS } from '../model/protocol-limits.js'
import { prepareDigest, timeoutDigest, valueDigest } from '../model/signed-statement-digests.js'
import { omitsBatch } from '../model/vote-tally.js'
import type { NoticeUpcalls, SignerContext } from '../shared-signer-state.js'
import { EarlyNotices } from './early-notices.js'
import type { Certificates } from './handle-incoming-certificates.js'
import type { SynchronyGuard } from './synchrony-guard.js'

/**
 * Limits the size of the response to a NOTICE: with n signers, the response holds at most n times
 * this many certificates. The value equals the number of undecided batches that one signer may have
 * proposed.
 */
const MAX_CERTIFICATES_PER_SIGNER = LIMITS.undecidedPerInitiator
/** The maximum number of conflicting batches scanned when responding to one notice. */
const MAX_SCANNED_CONFLICTS = 64 * 1024

type ListedBatch = Pick<KnownBatch['batch'], 'id' | 'keys'>

export class GuardMessages implements NoticeUpcalls {
  /**
   * The batches about which this signer will broadcast an INQUIRE message after the current event.
   * Each batch id maps to the rank of the certificate held for the batch; later ballots rank
   * higher.
   */
  #pendingInquiries = new Map<Id, number>()
  /** For each signer, the batches for which it was sent the voiding batches on the current link. */
  readonly #warned = new Map<number, WeakSet<KnownBatch>>()
  readonly #certificateMessages = new WeakMap<Certificate, MessageOf<'certificate'>>()
  readonly #early: EarlyNotices

  constructor(
    private readonly ctx: SignerContext,
    private readonly guard: SynchronyGuard,
    private readonly certificates: Certificates,
  ) {
    this.#early = new EarlyNotices(ctx, certificates)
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
    if (ballot > 0 || !this.ctx.isGuarded || this.guard.hasSentNotice(batchId, ballot)) return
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
  isNoticeOutstanding({ batch, promised }: KnownBatch, ballot: number): boolean {
    return this.ctx.isGuarded && promised === ballot && !this.guard.hasSentNotice(batch.id, ballot)
  }

  /** Discards notices that were received after their batch was executed. */
  discard(batchId: Id): void {
    if (this.ctx.journal.isExecuted(batchId)) this.guard.onBatchesExecuted([batchId])
  }

  #broadcastNotice(
    known: KnownBatch,
    ballot: number,
    round: MessageOf<'notice'>['round'],
    holders: readonly Uint8Array[],
  ): void {
    if (!this.ctx.isGuarded) return
    const { batch } = known
    const notice = { type: 'notice', batchId: batch.id, ballot, heights: this.#heightsOf(known), round } as const
    const noticed = this.guard.recordNotice(notice)
    if (noticed.sightedAt.has(ballot)) return
    noticed.sightedAt.set(ballot, this.ctx.now)
    const haves = [...this.certificates.withFirstFence([batch.id])]
      .flatMap((batchId) => this.ctx.journal.get(batchId) ?? [])
      .map((one) => ({ type: 'have', batch: one.batch, certificate: null }) as const)
    for (let signer = 0; signer < this.ctx.manifest.n; signer++) {
      if (signer === this.ctx.self) continue
      // Send the batch before the NOTICE to each signer that may not have the batch. The recipient
      // needs the batch's dependency keys to report conflicting batches, and has no time to fetch
      // the batch within the message delay bound Δ.
      const holds = signer === batch.initiator || holders.some((signers) => hasBit(signers, signer))
      if (!holds) for (const have of haves) this.ctx.send(signer, have)
      // A NOTICE without this report says that its sender holds no final value (GUARD-39).
      if (known.committed) this.sendCertificate(signer, known)
      this.ctx.send(signer, notice)
    }
  }

  onNotice(from: number, notice: MessageOf<'notice'>): void {
    const { journal, events } = this.ctx
    if (!this.ctx.isGuarded) return
    const known = this.certificates.requireBatch(notice.batchId)
    if (!known) return this.guard.recordUnknownBatchNotice(from, notice.batchId, this.#early.hold(from, notice))
    // A NOTICE carries proof that its ballot has started. Verify that proof only once per ballot.
    if (!this.guard.hasSeenProof(notice.batchId, notice.ballot) && !this.#hasValidProof(known, notice))
      return this.ctx.suspect(from, 'a NOTICE without proof', notice.batchId)
    if (journal.isExecuted(notice.batchId) && !this.ctx.isVerifyingLog)
      return this.ctx.rules.noticeAnswered ? this.sendCertificate(from, known) : undefined
    if (!known.committed) this.#repeatForgottenNotice(known, notice)
    const noticed = this.guard.recordNotice(notice)
    if (!known.committed) events.onSlowPath(notice.batchId)
    const answered = getOrAdd(noticed.respondedTo, from, () => new Set())
    if (from === this.ctx.self || answered.has(notice.ballot)) return
    answered.add(notice.ballot)
    if (!this.ctx.rules.noticeAnswered) return
    this.sendCertificate(from, known)
    const { finals, isComplete } = this.#conflictingFinals(known, notice.heights)
    for (const certificate of finals) {
      if (this.guard.beginWarning(from, certificate))
        this.certificates.onFetch(from, { type: 'fetch', ids: [certificate.batchId] })
      this.ctx.send(from, this.#messageWith(certificate))
    }
    // The sender may only have forwarded this NOTICE, and its own may have higher heights.
    if (!isComplete) answered.delete(notice.ballot)
  }

  /**
   * Each signer relies on getting the NOTICE from an acceptor. After a restart, the acceptor may have
   * opened links before it got the NOTICE back (GUARD-19).
   */
  #repeatForgottenNotice({ batch, accepted }: KnownBatch, notice: MessageOf<'notice'>): void {
    const held = this.guard.noticeOf(batch.id)?.ballot ?? -1
    if (!accepted || held >= Math.min(accepted.ballot, notice.ballot)) return
    for (const signer of this.ctx.connected) {
      this.certificates.onFetch(signer, { type: 'fetch', ids: [batch.id] })
      this.#resendNotice(signer, notice)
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

  #heightsOf({ batch }: KnownBatch): Map<string, number> {
    const { journal } = this.ctx
    return heightsOn(journal.scopeOf(batch.keys), journal.logs)
  }

  /**
   * Returns the final certificates of the batches that conflict with the given batch and were
   * decided without listing it as a predecessor. Batches that the recipient has already executed
   * are skipped. `heights` identifies them by giving the recipient's log length for each dependency
   * key. `isComplete` is false if a limit has cut the result short.
   */
  #conflictingFinals(
    { batch }: KnownBatch,
    heights: ReadonlyMap<string, number>,
  ): { finals: Certificate[]; isComplete: boolean } {
    const { journal } = this.ctx
    const named = new Set(journal.pendingOn(batch.keys))
    for (const executed of journal.executedAbove(batch.keys, heights)) {
      if (named.size > MAX_SCANNED_CONFLICTS) break
      named.add(executed)
    }
    named.delete(batch.id)
    const finals: Certificate[] = []
    for (const id of named) {
      // Load batches one at a time and stop at the limit, because old batches are read from disk.
      if (finals.length === MAX_CERTIFICATES_PER_SIGNER * this.ctx.manifest.n) return { finals, isComplete: false }
      const committed = journal.get(id)?.committed
      if (committed && omitsBatch(committed.value, batch.id, journal.logs)) finals.push(committed.certificate)
    }
    return { finals, isComplete: named.size < MAX_SCANNED_CONFLICTS }
  }

  /**
   * Sends a batch's certificate to another signer. If this signer considers the certificate final,
   * it also sends a FINALS message to say so.
   */
  sendCertificate(to: number, known: KnownBatch): void {
    const held = known.committed ?? known.provisional
    if (!held || to === this.ctx.self) return
    this.ctx.send(to, this.#messageWith(held.certificate))
    const items = this.#finalsOf(known)
    if (items.length > 0 && this.ctx.isGuarded) this.ctx.send(to, { type: 'finals', items })
  }

  /** Every late signer gets the same message object, so that it is encoded only once. */
  #messageWith(certificate: Certificate): MessageOf<'certificate'> {
    const message = this.#certificateMessages.get(certificate) ?? { type: 'certificate', certificate }
    this.#certificateMessages.set(certificate, message)
    return message
  }

  /**
   * Returns the entry for a FINALS message that reports this batch as final, or no entry if the
   * batch must not be reported yet. A reconfiguration of the current epoch is not reported until
   * this signer has executed the reconfiguration that ends the epoch. Other signers would take an
   * earlier report as a sign that this signer no longer needs their help in this epoch.
   */
  #finalsOf({ batch, committed }: KnownBatch): MessageOf<'finals'>['items'] {
    const { journal, manifest, isVerifyingLog } = this.ctx
    const isEarly =
      isReconfiguration(batch.keys) && batch.epoch === manifest.epoch && journal.closingReconfiguration === undefined
    return committed && !isVerifyingLog && !isEarly
      ? [{ batchId: batch.id, valueDigest: valueDigest(manifest.clusterId, committed.value) }]
      : []
  }

  /**
   * Records the values that another signer reports as final, and rechecks whether this signer's
   * certificates for those batches have become final.
   */
  onFinals(from: number, { items }: MessageOf<'finals'>): void {
    // A committed batch can become undecided again, so a withdrawal must still be recorded.
    const open = items.filter(({ batchId }) => !this.ctx.journal.isExecuted(batchId))
    for (const { batchId, valueDigest: digest } of open) this.guard.recordFinalityReport(from, batchId, digest)
    // Recheck each batch only once, even if the message lists it repeatedly.
    for (const batchId of new Set(open.map((item) => item.batchId))) this.certificates.recheckFinality(batchId)
  }

  /**
   * Queues an INQUIRE message, which is broadcast after the current event. The message asks all
   * signers whether they know of a higher ballot or a conflicting decision that could override this
   * certificate.
   */
  inquire(certificate: Certificate): void {
    this.#queueInquiry(certificate.batchId, rankOf(certificate) + 1)
  }

  /**
   * Asks all signers for the outcome of an undecided batch. The request may need repeating, because
   * signers that are verifying their logs after a restart do not report outcomes.
   */
  inquireAboutBatch({ batch, provisional }: KnownBatch): void {
    if (this.ctx.isGuarded) return this.#queueInquiry(batch.id, provisional ? rankOf(provisional.certificate) + 1 : 0)
    // A batch that an epoch left unexecuted is in no log, but a reconfiguration may wait for it.
    const isAwaited = [...this.ctx.journal.waiting.values()].some((on) => 'batchId' in on && on.batchId === batch.id)
    if (isAwaited) for (const signer of this.ctx.connected) this.ctx.send(signer, { type: 'fetch', ids: [batch.id] })
  }

  beginPoll(known: KnownBatch): void {
    this.guard.polls.begin(known)
  }

  #queueInquiry(about: Id, rankHeld: number): void {
    const { timers, now } = this.ctx
    this.#pendingInquiries.set(about, rankHeld)
    timers.set('inquire', now, () => {
      const items = [...this.#pendingInquiries].map(([batchId, rank]) => ({ batchId, rank }))
      this.#pendingInquiries = new Map()
      this.#sendInquiries(this.ctx.connected, items)
      const dueAt = this.ctx.now + 2 * this.ctx.manifest.deltaMs
      for (const { batchId } of items)
        timers.set(`inquired ${batchId}`, dueAt, () => this.certificates.recheckFinality(batchId))
    })
  }

  /** Sends the same message object to all signers, so that it is encoded only once. */
  #sendInquiries(signers: Iterable<number>, items: { batchId: Id; rank: number }[]): void {
    for (const part of inChunks(items, LIMITS.idsPerPage)) {
      const request = { type: 'inquire', items: part } as const
      for (const signer of signers) this.ctx.send(signer, request)
    }
  }

  #resendNotice(to: number, notice: MessageOf<'notice'>): void {
    const known = this.ctx.journal.get(notice.batchId)
    if (known) this.ctx.send(to, { ...notice, heights: this.#heightsOf(known) })
  }

  onInquire(from: number, { items }: MessageOf<'inquire'>): void {
    const { journal } = this.ctx
    const finals: { batchId: Id; valueDigest: Id }[] = []
    // Handle each batch only once, even if the message lists it repeatedly.
    const ranks = new Map(items.map((item) => [item.batchId, item.rank]))
    const listed: ListedBatch[] = []
    const undecided: KnownBatch[] = []
    // Old batches are read from disk, one at a time, because together they could fill the memory.
    for (const [batchId, rank] of ranks) {
      const known = journal.get(batchId)
      if (!known) continue
      listed.push({ id: batchId, keys: known.batch.keys })
      if (journal.undecided.has(batchId)) undecided.push(known)
      const held = known.committed ?? known.provisional
      if (held && rankOf(held.certificate) + 1 > rank) this.ctx.send(from, this.#messageWith(held.certificate))
      finals.push(...this.#finalsOf(known))
    }
    for (const notice of this.#noticesAgainst(listed, ranks)) this.#resendNotice(from, notice)
    if (finals.length > 0) this.ctx.send(from, { type: 'finals', items: finals })
    if (!this.ctx.isGuarded || !this.ctx.rules.inquiryWarned) return
    // Once is enough, because a connected signer gets a NOTICE for every later decision.
    const warned = getOrAdd(this.#warned, from, () => new WeakSet())
    const unwarned = undecided.filter((known) => !warned.has(known))
    for (const known of unwarned) warned.add(known)
    // Send the batches too, because the inquirer has no time to fetch them. Each gets a response of
    // its own, so that large batches cannot crowd out the one that matters.
    for (const batchId of new Set(unwarned.flatMap((known) => this.#batchesVoiding(known))))
      this.certificates.onFetch(from, { type: 'fetch', ids: [batchId] })
  }

  /**
   * Returns the batches that would make a fast certificate for an undecided batch void, if that
   * certificate agrees with this signer's vote: those that the vote leaves out and that were
   * decided by accepts without the undecided batch. Once they are executed, no NOTICE mentions them
   * any more.
   */
  #batchesVoiding(known: KnownBatch): Id[] {
    const { vote } = known
    if (!vote) return []
    return this.#conflictingFinals(known, vote.view.heights)
      .finals.filter(({ type, batchId }) => type === 'slow' && !vote.view.pending.includes(batchId))
      .map(({ batchId }) => batchId)
  }

  /**
   * Returns the NOTICE messages that announce ballots which could override the certificates listed
   * in an INQUIRE message. These are higher ballots of the listed batches, and ballots of
   * conflicting batches. All batches are looked up in one pass, because an INQUIRE may list a
   * thousand batches with a thousand keys each.
   */
  #noticesAgainst(listed: readonly ListedBatch[], ranks: ReadonlyMap<Id, number>): MessageOf<'notice'>[] {
    const { journal } = this.ctx
    /** For each key, how many of the batches listed in the INQUIRE use that key. */
    const counts = new Map<string, number>()
    for (const { keys } of listed) for (const key of keys) counts.set(key, (counts.get(key) ?? 0) + 1)
    const reconfigurations = listed.filter(({ keys }) => isReconfiguration(keys))
    const pending =
      listed.length > 0 ? journal.pendingOn(reconfigurations[0]?.keys ?? [...counts.keys()]) : new Set<Id>()
    return [...new Set([...listed.map(({ id }) => id), ...pending])].flatMap((batchId) => {
      const notice = this.guard.noticeOf(batchId)
      const rank = ranks.get(batchId)
      if (!notice || rank === undefined || notice.ballot + 1 > rank) return notice ?? []
      const keys = journal.get(batchId)?.batch.keys ?? []
      const conflicts =
        reconfigurations.length > 0 || isReconfiguration(keys) || keys.some((key) => (counts.get(key) ?? 0) > 1)
      return listed.length > 1 && pending.has(batchId) && conflicts ? notice : []
    })
  }

  /**
   * Sends a newly connected signer what it may have missed: NOTICE messages, and certificates that
   * are not final yet. Also asks that signer whether it knows of a ballot or decision that could
   * override those certificates.
   */
  onConnected(signer: number): void {
    if (!this.ctx.isGuarded) return
    const { journal, rules } = this.ctx
    // An accept waits only 2Δ for the response, so the signer has no time to fetch the batch.
    if (this.guard.awaitsLinkTo(signer))
      for (const { batchId } of this.guard.notices) this.certificates.onFetch(signer, { type: 'fetch', ids: [batchId] })
    this.guard.onConnected(signer)
    this.#warned.delete(signer)
    if (rules.noticeAnsweredAgain) this.guard.resetResponsesTo(signer)
    for (const notice of this.guard.notices) this.#resendNotice(signer, notice)
    const items = []
    for (const batchId of journal.undecided) {
      if (!this.guard.isInquiredAbout(batchId)) continue
      const provisional = journal.get(batchId)?.provisional
      if (provisional) this.ctx.send(signer, { type: 'certificate', certificate: provisional.certificate })
      items.push({ batchId, rank: provisional ? rankOf(provisional.certificate) + 1 : 0 })
    }
    this.#sendInquiries([signer], items)
    this.certificates.missedBallots.onConnected(signer)
  }
}

/** Whether the PREPARE proves that enough signers requested exactly this ballot with TIMEOUT. */
export function hasEnoughTimeouts(
  { manifest, crypto, byzantineBound: witnessBound }: SignerContext,
  { batchId, ballot, timeouts }: Pick<MessageOf<'prepare'>, 'batchId' | 'ballot' | 'timeouts'>,
): boolean {
  const { signers, signature } = timeouts
  if (!isBitmap(signers, manifest.n) || countBits(signers) <= witnessBound) return false
  const entries = [{ message: timeoutDigest(manifest, batchId, ballot), signers }]
  return validateSignatures(crypto, manifest, { entries, signature }) === undefined
}
