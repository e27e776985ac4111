/**
 * Runs ballot 0 of each batch along a tree of signers (protocol/ballot-0.md, *Ballot 0*). PROPOSE
 * goes down the tree and votes come up. Then a certificate goes down, or else an ORDER message goes
 * down and accepts come up. With a lock round, endorsements come up and a lock goes down before
 * that.
 *
 * This file takes a round from phase to phase. `subtree-requests.ts` sends messages down the tree,
 * `share-collector.ts` sends signatures up, and `open-rounds.ts` keeps the rounds.
 * `choose-fast-or-slow-path.ts` makes the root signer's decisions, and `acceptor.ts` decides
 * whether to accept an ORDER message. `direct-signatures.ts` shortens the lock round.
 */

import { bitmapOf, emptyBitmap, hasBit, isBitmap, unionOf } from '../../../base/bitmap.js'
import type { Id } from '../../../base/bytes.js'
import { invariant } from '../../../base/errors.js'
import { emptyView, pendingLimit, validateView } from '../../model/arrival-view.js'
import { validateTimestamp } from '../../model/batch-time.js'
import { type Certificate, isSignedOrder, type Order, rankOf } from '../../model/certificate.js'
import { ballotValueOf, endorsedSignatureOf, type Lock, validateLockForm } from '../../model/lock.js'
import type { MessageOf } from '../../model/message.js'
import { isContested } from '../../model/ordering-score.js'
import type { ValuePhase } from '../../model/signed-statement-digests.js'
import type { Batch } from '../../model/transaction.js'
import type { Certificates } from '../finality/handle-incoming-certificates.js'
import { supportedOrdersOf } from '../journal/batch-state.js'
import type { RoundUpcalls, SignerContext } from '../shared-signer-state.js'
import type { BatchAdmission } from '../voting/batch-admission.js'
import type { Voter } from '../voting/voter.js'
import type { Acceptor } from './acceptor.js'
import { RootSigner } from './choose-fast-or-slow-path.js'
import { DirectSignatures } from './direct-signatures.js'
import { GatheredOrders } from './gathered-orders.js'
import { OpenRounds } from './open-rounds.js'
import type { Round } from './round-state.js'
import { ShareCollector } from './share-collector.js'
import { SubtreeRequests } from './subtree-requests.js'

export class Rounds implements RoundUpcalls {
  readonly #root: RootSigner
  readonly #direct: DirectSignatures
  readonly #rounds: OpenRounds
  readonly #orders: GatheredOrders
  readonly #shares: ShareCollector
  readonly #subtrees: SubtreeRequests

  constructor(
    private readonly ctx: SignerContext,
    private readonly admission: BatchAdmission,
    private readonly voter: Voter,
    private readonly acceptor: Acceptor,
    private readonly certificates: Certificates,
  ) {
    this.#root = new RootSigner(
      ctx,
      certificates,
      (round, order) => this.#handleOrder(round, order),
      (round, lock) => this.#handleLock(round, lock),
    )
    this.#direct = new DirectSignatures(ctx, certificates, (round, lock) => {
      if (round.lock) return
      round.accepts.addRequester(round.batch.initiator)
      this.#handleLock(round, lock)
    })
    this.#rounds = new OpenRounds(ctx, admission)
    this.#orders = new GatheredOrders(ctx, this.#rounds, (round, order) => this.#accept(round, order))
    this.#shares = new ShareCollector(ctx, this.#rounds, this.#root)
    this.#subtrees = new SubtreeRequests(ctx, this.#shares)
  }

  start(): void {
    this.#subtrees.start()
  }

  get(batchId: Id): Round | undefined {
    return this.#rounds.get(batchId)
  }

  /**
   * Phase 1a at the root signer: proposes this signer's batch. The proposal includes the
   * conflicting batches that this signer received earlier (its arrival view), as a template for the
   * other signers' votes.
   */
  propose(batch: Batch): void {
    // After a restart, a root signer without this record would use the sequence number again.
    invariant(this.ctx.journal.hasArrived(batch.id), 'a batch is recorded before it is proposed')
    const round = this.#rounds.open(batch, this.voter.referenceFor(batch.id))
    round.isProposed = true
    this.#subtrees.request(round, 'vote')
    this.#subtrees.deliverInTime(round)
  }

  /**
   * Resumes the round of this signer's own batch after a restart. Requests are sent to the
   * connected signers now, and to the others when they connect.
   */
  resume(batch: Batch): void {
    invariant(batch.initiator === this.ctx.self, 'a signer resumes only the rounds of its own batches')
    const round = this.#rounds.open(batch, this.voter.referenceFor(batch.id))
    const order = this.ctx.journal.get(batch.id)?.orders.get(0)
    round.isProposed = true
    this.onVoteSigned(batch.id)
    if (order) {
      round.order = order
      this.#accept(round, order)
    }
    for (const signer of this.ctx.connected) this.#subtrees.resendRequests(round, signer)
  }

  /** Phase 1a at a non-root signer: forwards the batch to its children, admits it and votes. */
  onPropose(from: number, { batch, reference }: MessageOf<'propose'>): void {
    const { self, journal } = this.ctx
    const committed = journal.get(batch.id)?.committed
    if (committed) return this.ctx.send(from, { type: 'certificate', certificate: committed.certificate })
    if (batch.initiator >= this.ctx.manifest.n || this.admission.isInvalid(batch.id)) {
      // An honest signer forwards a batch before it validates it (PROPOSE-3).
      const isForwarded = batch.initiator < this.ctx.manifest.n && from !== batch.initiator
      if (!isForwarded) return this.ctx.suspect(from, 'invalid-proposal', 'PROPOSE of an invalid batch', batch.id)
      // The root signer may have shown this signer the batch first, to make it look late (VOTE-11).
      const postponed = emptyBitmap(this.ctx.manifest.n)
      return this.ctx.send(from, { type: 'vote', batchId: batch.id, votes: null, postponed })
    }
    if (!this.ctx.treeOf(batch).isAncestor(from, self))
      return this.ctx.suspect(
        from,
        'wrong-sender',
        'PROPOSE from a signer that is not an ancestor in the tree',
        batch.id,
      )
    const problem = validateView(reference, batch.id, batch.keys) ?? validateTimestamp(this.ctx.manifest, batch)
    if (problem !== undefined) return this.ctx.suspect(from, 'invalid-proposal', `PROPOSE with ${problem}`, batch.id)
    const round = this.#rounds.get(batch.id) ?? this.#rounds.open(batch, reference)
    round.votes.addRequester(from)
    if (!round.isProposed) {
      round.isProposed = true
      // PROPOSE carries the root signer's own vote content (the reference view). If several PROPOSE
      // messages arrive for one batch, keep the reference view of the first.
      if (!this.voter.references.has(batch.id) && !journal.get(batch.id)?.vote)
        this.voter.references.set(batch.id, reference)
      this.#subtrees.request(round, 'vote')
      this.admission.admit(batch, from)
      // The batch was not admitted, for example because its signature is invalid. A round is
      // normally cleaned up when its certificate arrives, but none will arrive for this batch, so
      // schedule the cleanup now.
      if (this.#rounds.isTurnedAway(batch.id)) {
        // Anybody above the parent can invent such a batch, to make this signer look late (VOTE-11).
        round.abstains.add('vote')
        this.voter.references.delete(batch.id)
        this.#rounds.closeLater(batch.id)
        this.#rounds.chargeUnadmitted(round, from, [batch, batch.transactions, reference])
      }
    } else if (this.#rounds.isTurnedAway(batch.id)) {
      // This copy may be valid, and its sender would take silence for an omission (PROPOSE-4).
      this.#shares.sendUp(round, 'vote', true)
    }
    this.onVoteSigned(batch.id)
    this.#shares.sendUp(round, 'vote')
  }

  /** Adds this signer's newly signed vote to the votes collected for the round. */
  onVoteSigned(batchId: Id): void {
    const round = this.#rounds.get(batchId)
    const known = this.ctx.journal.get(batchId)
    if (!round || !known?.vote || hasBit(round.votes.gathered, this.ctx.self)) return
    // A signer that had to promise may have signed a vote that lists more batches than ballot 0
    // allows (VIEW-12). Its parent would drop that vote, together with the votes of the subtree
    // that are aggregated with it, and suspect the signer. The vote counts as postponed instead.
    if (known.vote.view.pending.length > pendingLimit(known.batch.keys)) return this.onVotePostponed(batchId)
    this.#shares.addOwnVote(round, known.vote.view, known.vote.signature)
    this.#shares.sendUp(round, 'vote')
    this.#root.evaluate(round)
  }

  /**
   * Marks this signer's vote as postponed, so that the votes of its subtree can be sent up the
   * aggregation tree without it.
   */
  onVotePostponed(batchId: Id): void {
    const round = this.#rounds.get(batchId)
    if (!round) return
    round.postponed = unionOf(round.postponed, bitmapOf(this.ctx.manifest.n, [this.ctx.self]))
    this.#shares.sendUp(round, 'vote')
  }

  /**
   * Sends the votes of this signer's subtree up the aggregation tree without a vote of its own,
   * because this signer did not admit the batch.
   */
  onBatchRejected(batchId: Id): void {
    const round = this.#rounds.get(batchId)
    if (!round) return
    round.abstains.add('vote')
    this.#shares.sendUp(round, 'vote')
    this.#rounds.closeLater(batchId)
  }

  /** Phase 1b: handles the aggregated votes of a subtree. */
  onVote(from: number, { batchId, votes, postponed }: MessageOf<'vote'>): void {
    const round = this.#rounds.get(batchId)
    if (!round?.tree.isAncestor(this.ctx.self, from)) return
    if (isBitmap(postponed, this.ctx.manifest.n)) round.postponed = unionOf(round.postponed, postponed)
    if (votes) this.#shares.addVotes(round, from, votes)
    this.#subtrees.markResponded(round, 'vote', from)
    this.#shares.sendUp(round, 'vote')
    this.#root.evaluate(round)
  }

  /**
   * Responds to a signer higher up in the aggregation tree that asks for the collected signature
   * shares separately. It asks when their aggregate is invalid or overlaps signatures that it
   * already has, and when the round is late.
   */
  onSignatureRequest(from: number, { batchId, phase, ballot }: MessageOf<'ask'>): void {
    const round = this.#rounds.get(batchId)
    if (!round?.tree.isAncestor(from, this.ctx.self) || ballot !== 0) return
    const { votes, accepts, endorsements } = this.sharesOf(round)
    this.ctx.send(from, {
      type: 'shares',
      batchId,
      votes: phase === 'vote' ? votes : [],
      accepts: phase === 'accept' ? accepts : [],
      ...(phase === 'endorse' && endorsements && { endorsements }),
    })
    this.#subtrees.hangs.markLate(round, phase)
  }

  /** Returns the signature shares collected in a round, without aggregating them further. */
  sharesOf(round: Round): MessageOf<'shares'> {
    return this.#shares.sharesOf(round)
  }

  onShares(from: number, message: MessageOf<'shares'>): void {
    const round = this.#rounds.get(message.batchId)
    if (!round?.tree.isAncestor(this.ctx.self, from)) return
    this.#subtrees.hangs.onShares(round, from)
    this.#shares.addShares(round, from, message)
    this.#root.onParts(round, from)
    for (const phase of round.phases) this.#shares.sendUp(round, phase)
    this.#root.evaluate(round)
    this.#root.evaluateAccepts(round)
  }

  /**
   * Phase 2 at a non-root signer: handles the ORDER message with which the root signer starts the
   * slow path when the votes disagree.
   */
  onOrder(from: number, { order }: MessageOf<'order'>): void {
    const { journal, self, crypto, manifest } = this.ctx
    const known = journal.get(order.batchId)
    if (known?.committed) return this.ctx.send(from, { type: 'certificate', certificate: known.committed.certificate })
    if (!known)
      return this.certificates.holdUntilArrival(from, order, () => this.onOrder(from, { type: 'order', order }))
    if (!this.ctx.treeOf(known.batch).isAncestor(from, self))
      return this.ctx.suspect(
        from,
        'wrong-sender',
        'ORDER from a signer that is not an ancestor in the tree',
        order.batchId,
      )
    const round =
      this.#rounds.get(order.batchId) ?? this.#rounds.open(known.batch, this.voter.referenceFor(order.batchId))
    // A round forwards only its first ORDER, and collects signatures only for that value. If a
    // Byzantine ancestor could get a forged one in first, this subtree would be lost to the root
    // signer's real ORDER, even after the root signer has bypassed that ancestor (ACCEPT-1).
    if (!round.order && !isSignedOrder(crypto, manifest, known.batch.initiator, order))
      return this.ctx.suspect(from, 'invalid-order', 'an ORDER that its root signer did not sign', order.batchId)
    round.aggregatorOf(round.orderPhase).addRequester(from)
    this.#handleOrder(round, order)
    this.#shares.sendUp(round, round.orderPhase)
  }

  /**
   * Handles the lock of ballot 0 at a non-root signer, which verifies one lock from each ancestor.
   * If it verified every lock, a Byzantine parent could keep it busy with forgeries. If it verified
   * only the first, one forgery would shut out the real lock that a higher ancestor sends later.
   */
  onLock(from: number, message: MessageOf<'lock'>): void {
    const { journal, self, manifest, rules } = this.ctx
    const { batchId, lock } = message
    const known = journal.get(batchId)
    if (known?.committed) return this.ctx.send(from, { type: 'certificate', certificate: known.committed.certificate })
    if (!known) return this.certificates.holdUntilArrival(from, message, () => this.onLock(from, message))
    if (!this.ctx.treeOf(known.batch).isAncestor(from, self))
      return this.ctx.suspect(from, 'wrong-sender', 'LOCK from a signer that is not an ancestor in the tree', batchId)
    const round = this.#rounds.get(batchId) ?? this.#rounds.open(known.batch, this.voter.referenceFor(batchId))
    round.accepts.addRequester(from)
    // A signer that has aggregated the lock itself need not sign its accept a second time.
    if (round.direct?.accept.isSent) return this.#shares.sendUp(round, 'accept')
    if (round.lock || !rules.locksVerified) return this.#handleLock(round, lock)
    if (round.lockSenders.has(from)) return
    round.lockSenders.add(from)
    const onVerified = (holds: boolean) => {
      if (!holds) this.ctx.suspect(from, 'invalid-lock', 'an invalid LOCK', batchId)
      else if (!round.passed && this.ctx.manifest.epoch === manifest.epoch) this.#handleLock(round, lock)
    }
    const endorsements = endorsedSignatureOf(manifest, batchId, ballotValueOf(manifest, lock), lock.endorsements)
    if (validateLockForm(manifest, endorsements) === undefined) this.ctx.verify(endorsements, onVerified)
    else onVerified(false)
  }

  /** Forwards the first verified lock to this signer's children, and tries to accept its value. */
  #handleLock(round: Round, verified: Lock): void {
    const known = this.ctx.journal.get(round.batch.id)
    const lock = round.lock ?? verified
    if (!round.lock) {
      round.lock = lock
      this.#subtrees.request(round, 'accept')
    }
    if (known)
      this.acceptor.considerLock(known, lock, (signature) => this.#addOwnShare(round, 'accept', lock, signature))
  }

  /**
   * Forwards an ORDER message to this signer's children in the aggregation tree, unless an ORDER
   * was already forwarded in this round. Then tries to accept the proposed value.
   */
  #handleOrder(round: Round, order: Order): void {
    const { manifest, rules, self, events, isNetworkBound } = this.ctx
    if (!round.order) {
      round.order = order
      this.#rounds.chargeOrder(round, order)
      const savesHops = round.batch.initiator === self && isNetworkBound
      if (savesHops) this.#direct.begin(round)
      if (isContested(order.value.tallies, manifest) || !rules.missingVotesExcused) events.onSlowPath(order.batchId)
      else if (savesHops) events.onUncontestedOrder(order.batchId)
      this.#subtrees.request(round, round.orderPhase)
      return this.#orders.add(round, order)
    }
    this.#accept(round, order)
  }

  /**
   * Phase 3a: passes the ORDER message to the acceptor. If the acceptor accepts the value, now or
   * later, this signer's signature is added to the collected accepts.
   */
  #accept(round: Round, order: Order): void {
    this.acceptor.considerOrder(order, (signature) => {
      const known = signature && this.ctx.journal.get(order.batchId)
      if (known && supportedOrdersOf(known).at(-1) === this.#rounds.get(order.batchId)?.order)
        this.#rounds.onOrderAccepted(order.batchId)
      this.#addOwnShare(round, round.orderPhase, order, signature)
    })
  }

  #addOwnShare(round: Round, phase: ValuePhase, request: Order | Lock, signature: Uint8Array | undefined): void {
    this.#shares.addOwnAccept(round, phase, request, signature)
    this.#shares.sendUp(round, phase)
    this.#direct.advance(round)
    this.#root.evaluateAccepts(round)
  }

  onAccept(from: number, { type: phase, batchId, accepts }: MessageOf<ValuePhase>): void {
    // An ACCEPT message without signatures means that the sender and all signers below it in the
    // tree rejected the proposed value. The message still counts as a timely response.
    const round = this.#rounds.get(batchId)
    if (round && accepts) this.#direct.onSignature(round, phase, from, accepts)
    if (!round?.valueIn(phase) || !round.tree.isAncestor(this.ctx.self, from)) return
    if (accepts) this.#shares.addAccepts(round, phase, from, accepts)
    this.#subtrees.markResponded(round, phase, from)
    this.#shares.sendUp(round, phase)
    this.#root.evaluateAccepts(round)
  }

  /**
   * Ends a batch's round when its certificate is known, and passes the certificate on (ACCEPT-11 and
   * VOTE-10). `isOld` means that this signer or enough others had already executed the batch, so no
   * new round is opened just to forward the certificate.
   */
  onBatchCommitted(certificate: Certificate, from: number, isOld = false): void {
    const { journal, self, isInSignerSet, timers } = this.ctx
    timers.clear(`deliver ${certificate.batchId}`)
    const known = isInSignerSet && journal.get(certificate.batchId)
    let round = this.#rounds.get(certificate.batchId)
    if (!known || (!round && isOld)) return
    if (!round?.passed) {
      invariant(known.committed ?? known.provisional, 'a certificate is recorded before it ends a round')
      round ??= this.#rounds.open(known.batch, emptyView())
      round.passed = {
        message: { type: 'certificate', certificate },
        targets: new Set(),
        down: false,
        isOwn: from === self,
      }
      this.#rounds.closeLater(certificate.batchId)
      this.#rounds.chargeDecided(round)
      this.#shares.respondAfterDecision(round, certificate, from)
      this.#orders.recheck(round)
    }
    // A child that has committed the batch responds with the certificate and sends no shares
    // (PROPOSE-5). That counts as its response in every phase, or it would be suspected as late.
    for (const phase of round.phases) round.aggregatorOf(phase).dueAt.delete(from)
    const { passed } = round
    // A voter can complete the certificate from the ORDER, and hand it to the root signer alone. The
    // other signers would then wait for a timeout, and blame the root signer.
    const mustForward = self === round.tree.root || from === self || round.tree.isAncestor(from, self)
    if (!passed || passed.down || !mustForward || rankOf(certificate) > 0) return
    passed.down = true
    this.#subtrees.forwardCertificate(round, round.tree.childrenOf(self))
  }

  onDisconnected(signer: number): void {
    for (const round of this.#rounds.values()) {
      this.#subtrees.onDisconnected(round, signer)
      // After a restart, that signer may collect other parts than those that it had aggregated.
      round.votes.invalidAggregates.delete(signer)
      this.#direct.forget(round, signer)
      // The root signer may have been waiting for this signer's vote.
      if (!round.passed && round.votes.count < this.ctx.manifest.fastQuorum) this.#root.evaluate(round)
    }
  }

  /**
   * Asks a reconnected signer for any votes and accepts that it has not yet sent for the batches
   * proposed by this signer.
   */
  onConnected(signer: number): void {
    this.#root.rollbacks.onConnected(signer)
    for (const round of this.#rounds.values()) {
      this.#direct.forget(round, signer)
      if (round.batch.initiator === this.ctx.self && !round.passed) this.#subtrees.resendRequests(round, signer)
    }
  }

  /**
   * Reconsiders the ORDER messages that this signer could not accept while it was not allowed to
   * sign.
   */
  onSigningResumed(): void {
    for (const round of this.#rounds.values()) {
      if (round.passed) continue
      if (round.order && round.abstains.delete(round.orderPhase)) this.#accept(round, round.order)
      if (round.lock && round.abstains.delete('accept')) this.#handleLock(round, round.lock)
    }
  }
}
