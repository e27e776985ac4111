/**
 * The decisions that a batch's proposer (the root signer) makes in ballot 0 (protocol/ballot-0.md,
 * *Ballot 0*, phases 2 and 3b): commit on the fast path, send an ORDER message to start the slow
 * path, or wait for more votes. If an aggregate signature is invalid, this file also finds the
 * signer responsible. `aggregation-tree-rounds.ts` sends the messages along the aggregation tree.
 */
import { type Bitmap, countBits, countSigners, hasBit, includesAll, overlaps, setBitsOf } from '../../../base/bitmap.js'
import { type MultiSignature, signersOf } from '../../../base/bls/multi-signature.js'
import { type Id, toHex } from '../../../base/bytes.js'
import { findKeyAhead, isViewTooOld, type RequiredHeight } from '../../model/arrival-view.js'
import { entriesWithCancellingKeys } from '../../model/cancelling-keys.js'
import type { Order } from '../../model/certificate.js'
import { isFence } from '../../model/dependency-keys.js'
import { isLargeCluster } from '../../model/large-cluster.js'
import type { Lock } from '../../model/lock.js'
import { validateSignatures } from '../../model/manifest.js'
import { isFast, isHopeless, predecessorsOf, type Tally } from '../../model/ordering-score.js'
import { countedViews, type VoteSet, voteSetOf } from '../../model/vote-set.js'
import { slowValue, tallyOf } from '../../model/vote-tally.js'
import type { Certificates } from '../finality/handle-incoming-certificates.js'
import type { SignerContext } from '../shared-signer-state.js'
import { findPaddedVotes } from './padded-votes.js'
import { PossibleRollbacks } from './possible-rollbacks.js'
import type { Phase, Round } from './round-state.js'
import type { SignatureShare } from './signature-aggregator.js'
import { isSilentRoot } from './silent-root.js'
import { SlowSigners } from './slow-signers.js'

/** What can be wrong with a share. */
type ShareFault = 'invalid-share' | 'unknown-history'

const UNKNOWN_HISTORY = 'a vote that refers to history that its signer did not supply'

export class RootSigner {
  /** The signers whose votes this signer has awaited in vain (LOCK-13). */
  readonly #absentVoters = new SlowSigners()
  readonly rollbacks: PossibleRollbacks

  /**
   * `onOrderRecorded` is called with the root signer's ORDER message once that message has been
   * recorded, and `onLocked` with the verified lock of that message.
   */
  constructor(
    private readonly ctx: SignerContext,
    private readonly certificates: Certificates,
    private readonly onOrderRecorded: (round: Round, order: Order) => void,
    private readonly onLocked: (round: Round, lock: Lock) => void,
  ) {
    this.rollbacks = new PossibleRollbacks(ctx)
  }

  /**
   * Phase 2: depending on the votes collected so far, commits the batch on the fast path, starts
   * the slow path with an ORDER message, or waits for more votes.
   */
  evaluate(round: Round): void {
    const { manifest, journal, self } = this.ctx
    const batchId = round.batch.id
    const known = journal.get(batchId)
    if (
      round.batch.initiator !== self ||
      !known ||
      known.committed ||
      known.provisional ||
      round.votes.count < manifest.quorum
    )
      return
    // Where an ORDER message is announced, a fast certificate could no longer become final. Its
    // only effect would be to make signers reject the ORDER message.
    if ((round.order && this.ctx.finality.announcements) || round.votes.isVerifying) return
    this.#dropStaleVotes(round)
    if (round.votes.count < manifest.quorum) return
    const counted = this.#sharesToCount(round)
    if (!counted) return
    const merged = round.votes.merged(counted)
    if (!merged) return this.#findInvalidShares(round, 'vote')
    const votes = voteSetOf(merged, round.views)
    const tally = tallyOf(round.batch.keys, countedViews(votes), journal.logs)
    if (!tally) return
    if ('behindOn' in tally) {
      this.#awaitHistory(round, tally.behindOn)
      return this.#dropSpareVotesAhead(round, counted)
    }
    const isSlowOnly = isFence(round.batch.keys)
    if (!isSlowOnly && isFast(tally, manifest)) {
      const doubtful = this.ctx.finality.provisional?.findDoubtfulVotes(votes) ?? []
      if (doubtful.length === 0) return this.#decideFast(round, merged, votes)
      if (tally.votes - countSigners(doubtful) >= manifest.quorum) return this.#dropVotesOf(round, doubtful)
    }
    if (round.order) return
    const usable = manifest.n - (round.votes.count - tally.votes)
    const isComplete = tally.votes === usable || usable < manifest.fastQuorum || !this.#expectsFastQuorum(round)
    const isFutile = this.#wantsAllVotes ? !this.#expectsMoreVotes(round) : isHopeless(tally, manifest)
    if (!isSlowOnly && !round.waitIsOver && !isComplete && !isFutile) return this.#awaitVotes(round)
    if (this.#wantsAllVotes) this.#noteTimelyVoters(round)
    this.#orderSlow(round, votes, tally)
  }

  /**
   * Whether further votes are worth a wait even if the fast path is lost (ROOT-2). Two ORDER messages
   * with few votes can omit each other's batch, which only a recovery resolves. And for each vote that
   * an ORDER lacks, all signers send the batch to its signer (GUARD-3) and gossip the vote (EVID-16).
   */
  get #wantsAllVotes(): boolean {
    return this.ctx.isGuarded && isLargeCluster(this.ctx.manifest)
  }

  /**
   * Returns the shares without padded votes if they are a quorum, and undefined while they may still
   * become one (ROOT-8). After that it returns all shares, because an honest vote can look padded.
   */
  #sharesToCount(round: Round): readonly SignatureShare[] | undefined {
    const { manifest, journal, byzantineBound, connected, self } = this.ctx
    const { votes } = round
    const digests = findPaddedVotes(round, journal)
    if (digests.size === 0) return votes.shares
    const paddedIn = ({ signature }: SignatureShare) =>
      signature.entries.filter(({ message }) => digests.has(toHex(message)))
    const others = votes.shares.filter((share) => paddedIn(share).length === 0)
    if (countSigners(others) >= manifest.quorum) return others
    const padders = countSigners(votes.shares.flatMap(paddedIn))
    const awaited = [self, ...connected].filter((signer) => !hasBit(votes.gathered, signer))
    const isQuorumPossible = votes.count - padders + awaited.length >= manifest.quorum
    if (padders > byzantineBound || !isQuorumPossible || round.paddingWait === 'over') return votes.shares
    this.#awaitUnpaddedVotes(round)
    for (const share of votes.shares) {
      if (paddedIn(share).length === 0 || countBits(share.signers) === 1) continue
      votes.drop(share)
      this.#requestIndividualShares(round, 'vote', share)
    }
    return undefined
  }

  /**
   * A Byzantine signer can make an honest vote look padded, by showing its voter private batches, and
   * then withhold its own. The wait is therefore no longer than the measured one (WAIT-6). A
   * deep tree needs a second one, for the votes that are requested directly after it (RELAY-17).
   */
  #awaitUnpaddedVotes(round: Round): void {
    const { manifest, timers, now } = this.ctx
    if (round.paddingWait) return
    round.paddingWait = 'running'
    const waits = Math.min(2, round.tree.depthBelow(round.tree.root))
    const waitMs = waits * Math.min(manifest.timing.hopTimeoutMs, this.ctx.levelWaitMs(round.batch))
    timers.set(`padding ${round.batch.id}`, now + waitMs, () => {
      round.paddingWait = 'over'
      this.evaluate(round)
    })
  }

  /** Whether a fast quorum has voted, or is likely to vote soon. */
  #expectsFastQuorum(round: Round): boolean {
    const missing = this.ctx.manifest.fastQuorum - round.votes.count
    return missing <= 0 || this.#expectedVoters(round).length >= missing
  }

  /** A child that this signer has bypassed may hang, and has cost this round one wait already. */
  #expectsMoreVotes(round: Round): boolean {
    const bypassed = new Set(round.adopted.values())
    return this.#expectedVoters(round).some((signer) => !bypassed.has(signer))
  }

  /** Returns the signers that have not voted yet, and are likely to vote soon. */
  #expectedVoters({ votes, postponed }: Round): number[] {
    const { connected, faultySigners, self, rules } = this.ctx
    const isAbsent = (signer: number) =>
      hasBit(postponed, signer) ||
      faultySigners.has(signer) ||
      (rules.absentVotersSkipped && (this.#absentVoters.has(signer) || isSilentRoot(this.ctx, signer)))
    return [self, ...connected].filter((signer) => !hasBit(votes.gathered, signer) && !isAbsent(signer))
  }

  #noteTimelyVoters({ waitIsOver, votes }: Round): void {
    if (!waitIsOver) for (const signer of setBitsOf(votes.gathered)) this.#absentVoters.onTimelyResponse(signer)
  }

  /**
   * Waits for further votes. While it lacks votes that it wants, the wait is the measured one, because
   * a signer that misses it is not awaited in the next batches.
   */
  #awaitVotes(round: Round): void {
    const { manifest, journal, timers, now } = this.ctx
    const { batch, votes } = round
    const lacksVotes = () => this.#wantsAllVotes || votes.count < manifest.fastQuorum
    if (timers.has(`order ${batch.id}`)) return
    const measuredMs = lacksVotes() ? this.#missingVoteWaitMs(round) : 0
    timers.set(`order ${batch.id}`, now + Math.max(manifest.timing.orderWaitMs, measuredMs), () => {
      round.waitIsOver = true
      if (lacksVotes() && !round.order && !journal.isDecided(batch.id))
        for (const signer of manifest.signers.keys())
          if (!hasBit(votes.gathered, signer)) this.#absentVoters.add(signer)
      this.evaluate(round)
    })
  }

  /**
   * The wait and the three round trips of the slow path fit into the time for which the others wait
   * without charge (DEBT-1). A voter that is always almost too late could otherwise run up the debt of
   * this signer. The last vote on a large batch may take as long again as the quorum took.
   */
  #missingVoteWaitMs({ batch, openedAt }: Round): number {
    const { manifest, usualWaitMs, distanceMs, now } = this.ctx
    const waitMs = Math.max(usualWaitMs - 3 * distanceMs, now - openedAt)
    return Math.min(waitMs, manifest.timing.hopTimeoutMs, this.ctx.levelWaitMs(batch))
  }

  /**
   * Handles votes that refer to executed batches which this signer has not executed yet. This
   * signer tries to catch up for a limited time. After that, it drops those votes, because a
   * Byzantine voter may have invented the batches.
   */
  #awaitHistory(round: Round, ahead: RequiredHeight): void {
    const { timers, now, manifest, journal } = this.ctx
    const batchId = round.batch.id
    this.certificates.afterExecution(batchId, ahead, this.#signerFurthestAhead(round, ahead.key), () =>
      this.evaluate(round),
    )
    if (timers.has(`ahead ${batchId}`)) return
    timers.set(`ahead ${batchId}`, now + manifest.timing.hopTimeoutMs, () => {
      if (journal.isDecided(batchId)) return
      const isAhead = ({ message }: { message: Uint8Array }): boolean => {
        const view = round.views.get(toHex(message))
        return view !== undefined && findKeyAhead(view.heights, journal.logs) !== undefined
      }
      const ahead = round.votes.shares.filter((share) => share.signature.entries.some(isAhead))
      for (const share of ahead) {
        round.votes.drop(share)
        this.#traceInvalidShare(round, 'vote', share, 'unknown-history')
      }
      this.evaluate(round)
    })
  }

  /** Does without the votes that this signer cannot count yet, if the other votes are a quorum. */
  #dropSpareVotesAhead(round: Round, counted: readonly SignatureShare[]): void {
    const { journal, manifest, rules, timers, now } = this.ctx
    const [{ votes }, views] = [round, new Map(round.views)]
    const signersAhead = ({ signature }: SignatureShare): number[] =>
      signature.entries.flatMap(({ message, signers }) => {
        const view = views.get(toHex(message))
        return view && findKeyAhead(view.heights, journal.logs) ? setBitsOf(signers) : []
      })
    const ahead = counted.filter((share) => signersAhead(share).length > 0)
    if (!rules.shortWaits || ahead.length === 0) return
    if (countSigners(counted) - ahead.flatMap(signersAhead).length < manifest.quorum) return
    for (const share of ahead) {
      votes.drop(share)
      if (countBits(share.signers) > 1) this.#requestIndividualShares(round, 'vote', share)
      // The voters get the usual time to supply the history, even if the batch is decided earlier.
      timers.setIfEarlier(`boast ${share.from}`, now + manifest.timing.hopTimeoutMs, () => {
        const signers = signersAhead(share)
        if (signers.length === 0 || !this.#isValid(share)) return
        for (const signer of signers) this.#suspectOfUnknownHistory(signer, round)
      })
    }
    this.evaluate(round)
  }

  #suspectOfUnknownHistory(signer: number, { batch }: Round): void {
    const mayLackHistory = this.ctx.now < this.ctx.delaysExcusedUntil || this.rollbacks.mayExplain(signer, batch)
    if (!mayLackHistory) this.ctx.suspect(signer, 'unknown-history', UNKNOWN_HISTORY, batch.id)
  }

  /** Does without valid votes that would spoil the certificate (RELAY-18). */
  #dropVotesOf(round: Round, entries: readonly { signers: Bitmap }[]): void {
    for (const share of round.votes.shares) {
      if (!entries.some(({ signers }) => overlaps(signers, share.signers))) continue
      round.votes.drop(share)
      if (countBits(share.signers) > 1) this.#requestIndividualShares(round, 'vote', share)
    }
    this.evaluate(round)
  }

  #dropStaleVotes(round: Round): void {
    const { batch, votes, views } = round
    const { logs } = this.ctx.journal
    const scope = this.ctx.journal.scopeOf(batch.keys)
    // Check the age of each distinct vote content (arrival view) only once. Most votes have the
    // same content, which can be large.
    const staleDigests = new Set(
      [...views].flatMap(([digest, view]) => (isViewTooOld(view, scope, logs) ? [digest] : [])),
    )
    if (staleDigests.size === 0) return
    for (const share of votes.shares.filter(({ signature }) =>
      signature.entries.some(({ message }) => staleDigests.has(toHex(message))),
    )) {
      votes.drop(share)
      // The dropped aggregate may also contain usable votes, so ask its sender for the individual
      // signature shares.
      if (countBits(share.signers) > 1) this.#requestIndividualShares(round, 'vote', share)
    }
  }

  #signerFurthestAhead(round: Round, key: string): number {
    const { self, manifest } = this.ctx
    let furthest = { signer: self, height: -1 }
    for (const { signature } of round.votes.shares) {
      for (const { message, signers } of signature.entries) {
        const height = round.views.get(toHex(message))?.heights.get(key) ?? 0
        const signer = setBitsOf(signers).find((index) => index !== self && index < manifest.n)
        if (signer !== undefined && height > furthest.height) furthest = { signer, height }
      }
    }
    return furthest.signer
  }

  #decideFast(round: Round, merged: MultiSignature, votes: VoteSet): void {
    const { journal, manifest } = this.ctx
    const batchId = round.batch.id
    this.#noteTimelyVoters(round)
    round.votes.isVerifying = true
    this.ctx.verify(merged, (holds) => {
      round.votes.isVerifying = false
      if (holds) return this.certificates.decide({ type: 'fast', epoch: manifest.epoch, batchId, votes })
      if (journal.isDecided(batchId)) return
      this.#findInvalidShares(round, 'vote')
      // A vote that arrived during verification may have replaced the invalid one.
      this.evaluate(round)
    })
  }

  #orderSlow(round: Round, votes: VoteSet, tally: Tally): void {
    const { manifest, journal, voteSets } = this.ctx
    const batchId = round.batch.id
    const known = journal.get(batchId)
    if (!known || known.promised > 0 || !this.ctx.maySign(known)) return
    // After a restart, a lone signer has a quorum of votes before its round has the recorded ORDER.
    if (known.orders.has(0)) return
    if (voteSets.validate(batchId, votes) !== undefined) return this.#findInvalidShares(round, 'vote')
    const missing = predecessorsOf(tally, manifest).filter((named) => !journal.hasArrived(named))
    if (missing.length > 0)
      return this.certificates.fetchListed(missing, this.#signersListing(round, missing), () => this.evaluate(round))
    const value = slowValue(tally, manifest)
    const order = this.ctx.recordOrder({ batchId, ballot: 0, value, proof: { type: 'votes', votes } })
    if (order) this.onOrderRecorded(round, order)
  }

  /**
   * Returns the signers whose votes list any of the given batches. The caller fetches the batches
   * from these signers first.
   */
  #signersListing(round: Round, ids: readonly Id[]): number[] {
    const wanted = new Set(ids)
    return round.votes.shares.flatMap(({ signature }) =>
      signature.entries
        .filter(({ message }) => round.views.get(toHex(message))?.pending.some((named) => wanted.has(named)))
        .flatMap(({ signers }) => setBitsOf(signers)),
    )
  }

  /**
   * Phase 3b: builds the slow-path certificate once a quorum has accepted the value in the ORDER
   * message. With a lock round, it first builds the lock from a quorum of endorsements.
   */
  evaluateAccepts(round: Round): void {
    const { manifest, journal, self } = this.ctx
    const { batch, order } = round
    const phase = round.lock ? 'accept' : round.orderPhase
    const shares = round.aggregatorOf(phase)
    const isOver = () => round.passed !== undefined || journal.isDecided(batch.id)
    if (batch.initiator !== self || !order || isOver() || shares.count < manifest.quorum || shares.isVerifying) return
    const merged = shares.merged()
    const [entry] = merged?.entries ?? []
    if (!merged || !entry) return this.#findInvalidShares(round, phase)
    shares.isVerifying = true
    this.ctx.verify(merged, (holds) => {
      shares.isVerifying = false
      if (isOver() || this.ctx.manifest.epoch !== manifest.epoch) return
      const joint = { signers: entry.signers, signature: merged.signature }
      const decided = { ballot: 0, value: order.value }
      if (holds && phase === 'endorse') return this.onLocked(round, { ...decided, endorsements: joint })
      if (holds)
        return this.certificates.decide({
          type: 'slow',
          epoch: manifest.epoch,
          batchId: batch.id,
          ...decided,
          ...joint,
        })
      this.#findInvalidShares(round, phase)
      // A share that arrived during verification may have replaced the invalid one.
      this.evaluateAccepts(round)
    })
  }

  /**
   * Verifies each signature share separately after their aggregate failed to verify, and drops the
   * invalid shares. An invalid share may itself be the aggregate of a subtree. In that case, the
   * signer at the top of that subtree is asked for the parts, so the search descends only into the
   * faulty subtree.
   */
  #findInvalidShares(round: Round, phase: Phase): void {
    const aggregator = round.aggregatorOf(phase)
    const bad = aggregator.shares.filter((share) => !this.#isValid(share))
    for (const share of bad) {
      aggregator.hasInvalidShare = true
      aggregator.drop(share)
      this.#traceInvalidShare(round, phase, share, 'invalid-share')
    }
    if (bad.length === 0) return phase === 'vote' ? this.#dropCancellingVotes(round) : undefined
    // The remaining shares may be a quorum, and no further share may ever arrive.
    if (phase === 'vote') this.evaluate(round)
    else this.evaluateAccepts(round)
  }

  /** Drops the votes that make an aggregate of valid shares invalid (RELAY-18). */
  #dropCancellingVotes(round: Round): void {
    const { crypto, manifest } = this.ctx
    const cancelling = entriesWithCancellingKeys(crypto, manifest, round.votes.merged()?.entries ?? [])
    if (cancelling.length > 0) this.#dropVotesOf(round, cancelling)
  }

  #isValid({ signature }: SignatureShare): boolean {
    return validateSignatures(this.ctx.crypto, this.ctx.manifest, signature) === undefined
  }

  /**
   * Whether a share that has just arrived may be kept. After an invalid share, each one is verified,
   * so that it cannot displace the valid shares of its signers (RELAY-16). That continues after the
   * decision, which rarely waits for the share that shows who is to blame.
   */
  mayKeep(round: Round, phase: Phase, from: number, signature: MultiSignature): boolean {
    const { hasInvalidShare, gathered } = round.aggregatorOf(phase)
    if (!hasInvalidShare) return true
    const share = { from, signers: signersOf(signature), signature }
    if (includesAll(gathered, share.signers) || this.#isValid(share)) return true
    this.#traceInvalidShare(round, phase, share, 'invalid-share')
    return false
  }

  #traceInvalidShare(round: Round, phase: Phase, share: SignatureShare, fault: ShareFault): void {
    const { from, signers } = share
    const indexes = setBitsOf(signers)
    const [only] = indexes
    if (indexes.length === 1 && only !== undefined) {
      // A forwarded share with an invalid signature says nothing about its author (RELAY-10).
      if (from === only || this.#isValid(share)) {
        if (fault === 'unknown-history') this.#suspectOfUnknownHistory(only, round)
        else this.ctx.suspect(only, `invalid-${phase}-share`, `invalid ${phase} share`, round.batch.id)
        round.invalid.add(only)
      }
      if (from !== only && !round.adopted.has(only)) {
        round.adopted.set(only, from)
        this.ctx.send(only, round.requestFor(phase))
      }
      this.#askMissingSignersLater(round, phase)
      return
    }
    // An aggregate with unknown history may have a valid signature, and its honest sender cannot check the history.
    if (phase === 'vote' && fault === 'invalid-share') round.votes.invalidAggregates.set(from, share)
    this.#requestIndividualShares(round, phase, share)
  }

  /**
   * Called when a signer has sent the parts of its votes, each of which was verified on arrival. If
   * they cover an invalid aggregate of the same signer, nobody below it is to blame, unless their keys
   * cancel each other (RELAY-18).
   */
  onParts({ votes, batch }: Round, from: number): void {
    const aggregate = votes.invalidAggregates.get(from)
    if (!aggregate) return
    votes.invalidAggregates.delete(from)
    const { crypto, manifest } = this.ctx
    const parts = votes.shares.filter((share) => share.from === from)
    const isCovered = setBitsOf(aggregate.signers).every((one) => parts.some(({ signers }) => hasBit(signers, one)))
    if (isCovered && entriesWithCancellingKeys(crypto, manifest, aggregate.signature.entries).length === 0)
      this.ctx.suspect(from, 'invalid-vote', 'an invalid aggregate of valid votes', batch.id)
  }

  /**
   * Asks the signer that aggregated several signatures into this share to send those signatures
   * separately.
   */
  #requestIndividualShares(round: Round, phase: Phase, { signers }: SignatureShare): void {
    const { askedForParts } = round.aggregatorOf(phase)
    const top = round.tree.permutation.find((signer) => hasBit(signers, signer))
    if (top !== undefined && !askedForParts.has(top)) {
      askedForParts.add(top)
      this.ctx.send(top, { type: 'ask', batchId: round.batch.id, phase, ballot: 0 })
    }
    this.#askMissingSignersLater(round, phase)
  }

  /** The signer that was asked for the parts of a share may lack or withhold some (RELAY-17). */
  #askMissingSignersLater(round: Round, phase: Phase): void {
    const { timers, now, manifest, connected } = this.ctx
    const [batchId, aggregator] = [round.batch.id, round.aggregatorOf(phase)]
    if (aggregator.asksDirectly) return
    aggregator.asksDirectly = true
    const waitMs = Math.min(manifest.timing.hopTimeoutMs, this.ctx.levelWaitMs(round.batch))
    timers.set(`parts ${phase} ${batchId}`, now + waitMs, () => {
      aggregator.askedForParts.clear()
      for (const signer of round.passed ? [] : connected) {
        if (hasBit(aggregator.gathered, signer)) continue
        // The dropped share may have been forged for a signer that never got the request.
        this.ctx.send(signer, round.requestFor(phase))
        this.ctx.send(signer, { type: 'ask', batchId, phase, ballot: 0 })
      }
    })
  }
}
