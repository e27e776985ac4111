/**
 * The way up the aggregation tree (protocol/ballot-0.md): checks the form of the signature shares
 * that a signer's subtree sends, adds the signer's own, and passes them on to its ancestors.
 */

import { bitmapOf, hasBit, includesAll, overlaps } from '../../../base/bitmap.js'
import {
  type MultiSignature,
  signersOf,
  singleSignature,
  validateMultiSignatureForm,
} from '../../../base/bls/multi-signature.js'
import { toHex } from '../../../base/bytes.js'
import { type ArrivalView, validateView } from '../../model/arrival-view.js'
import { isTimestampChecked } from '../../model/batch-time.js'
import { type Certificate, type Order, rankOf } from '../../model/certificate.js'
import type { Lock } from '../../model/lock.js'
import type { AcceptSet, MessageOf } from '../../model/message.js'
import { VALUE_DIGESTS, type ValuePhase, valueDigest, voteDigest } from '../../model/signed-statement-digests.js'
import { multiSignatureOf, type VoteSet, voteSetOf } from '../../model/vote-set.js'
import type { SignerContext } from '../shared-signer-state.js'
import type { RootSigner } from './choose-fast-or-slow-path.js'
import type { OpenRounds } from './open-rounds.js'
import type { Phase, Round } from './round-state.js'

export class ShareCollector {
  constructor(
    private readonly ctx: SignerContext,
    private readonly rounds: OpenRounds,
    private readonly root: Pick<RootSigner, 'mayKeep'>,
  ) {}

  addOwnVote(round: Round, view: ArrivalView, signature: Uint8Array): void {
    const { manifest, self } = this.ctx
    const message = voteDigest(manifest, round.batch.id, view)
    round.views.set(toHex(message), view)
    round.votes.add(self, singleSignature(manifest.n, self, message, signature))
  }

  /** Adds this signer's endorsement or accept. Without a signature, it abstains in that phase. */
  addOwnAccept(round: Round, phase: ValuePhase, { value }: Order | Lock, signature: Uint8Array | undefined): void {
    const { manifest, self } = this.ctx
    const digest = valueDigest(manifest.clusterId, value)
    const aggregator = round.aggregatorOf(phase)
    // If the root signer sent two different ORDER messages, add this signer's accept only for the
    // first message seen. An aggregate that mixed accepts of two values would fail verification
    // and look forged.
    const isAnother = valueDigest(manifest.clusterId, round.valueIn(phase) ?? value) !== digest
    if (!signature || isAnother) round.abstains.add(phase)
    else if (!hasBit(aggregator.gathered, self)) {
      const message = VALUE_DIGESTS[phase](manifest, round.batch.id, 0, digest)
      aggregator.add(self, singleSignature(manifest.n, self, message, signature))
    }
  }

  addVotes(round: Round, from: number, votes: VoteSet): void {
    const { manifest } = this.ctx
    const { id, keys } = round.batch
    const problem = votes.entries
      .map(({ view }) => validateView(view, id, keys, isTimestampChecked(manifest, keys)))
      .find((found) => found !== undefined)
    if (problem !== undefined) return this.ctx.suspect(from, 'invalid-vote', `a vote with ${problem}`, round.batch.id)
    const signature = multiSignatureOf(manifest, round.batch.id, votes)
    if (!this.#isWellFormed(round, from, signature) || !this.#add(round, 'vote', from, signature)) return
    for (const { view } of votes.entries) round.views.set(toHex(voteDigest(manifest, round.batch.id, view)), view)
    if (round.views.size > manifest.n) round.dropUnusedViews()
    if (this.rounds.isTurnedAway(id)) this.rounds.chargeUnadmitted(round, from, votes)
  }

  addAccepts(
    round: Round,
    phase: ValuePhase,
    from: number,
    { ballot, valueDigest: digest, signers, signature }: AcceptSet,
  ): void {
    const { manifest } = this.ctx
    const value = round.valueIn(phase)
    if (!value || ballot !== 0 || digest !== valueDigest(manifest.clusterId, value)) return
    const message = VALUE_DIGESTS[phase](manifest, round.batch.id, 0, digest)
    const share = { entries: [{ message, signers }], signature }
    if (this.#isWellFormed(round, from, share)) this.#add(round, phase, from, share)
  }

  /** Adds the shares of a SHARES message that have no signer in common with the collected ones. */
  addShares(round: Round, from: number, { votes, accepts, endorsements = [] }: MessageOf<'shares'>): void {
    for (const set of votes)
      if (!set.entries.some(({ signers }) => overlaps(signers, round.votes.gathered))) this.addVotes(round, from, set)
    for (const phase of ['endorse', 'accept'] as const)
      for (const set of phase === 'endorse' ? endorsements : accepts)
        if (!overlaps(set.signers, round.aggregatorOf(phase).gathered)) this.addAccepts(round, phase, from, set)
  }

  /** Checks only the structure of a share. Signatures are verified once, by the root signer. */
  #isWellFormed(round: Round, from: number, signature: MultiSignature): boolean {
    const { manifest } = this.ctx
    const problem = validateMultiSignatureForm(manifest.n, signature)
    const subtree = bitmapOf(manifest.n, round.tree.subtreeOf(from))
    if (problem === undefined && includesAll(subtree, signersOf(signature))) return true
    this.ctx.suspect(
      from,
      'invalid-share',
      problem ?? 'signature shares of signers outside its subtree',
      round.batch.id,
    )
    return false
  }

  /** Adds a signature share to the round. Returns true if the share was kept. */
  #add(round: Round, phase: Phase, from: number, signature: MultiSignature): boolean {
    if (!this.root.mayKeep(round, phase, from, signature)) return false
    const added = round.aggregatorOf(phase).add(from, signature)
    if (added === 'overlap') this.ctx.send(from, { type: 'ask', batchId: round.batch.id, phase, ballot: 0 })
    return added === 'added'
  }

  /** Returns the signature shares collected in a round, without aggregating them further. */
  sharesOf(round: Round): MessageOf<'shares'> {
    const votes = round.votes.shares.map(({ signature }) => voteSetOf(signature, round.views))
    const [endorsements, accepts] = [this.#acceptSets(round, 'endorse'), this.#acceptSets(round, 'accept')]
    return { type: 'shares', batchId: round.batch.id, votes, accepts, ...(endorsements.length > 0 && { endorsements }) }
  }

  #acceptSets(round: Round, phase: ValuePhase): AcceptSet[] {
    return round.aggregatorOf(phase).shares.flatMap(({ signature }) => this.#acceptSet(round, phase, signature) ?? [])
  }

  #acceptSet(round: Round, phase: ValuePhase, share: MultiSignature): AcceptSet | undefined {
    const [entry] = share.entries
    const value = round.valueIn(phase)
    if (!value || !entry) return undefined
    return {
      ballot: 0,
      valueDigest: valueDigest(this.ctx.manifest.clusterId, value),
      signers: entry.signers,
      signature: share.signature,
    }
  }

  /**
   * Sends new signature shares up the tree once all children have responded or the timeout has
   * expired. Later shares are sent as they arrive.
   */
  sendUp(round: Round, phase: Phase, isDue = false): void {
    const { self, journal } = this.ctx
    const aggregator = round.aggregatorOf(phase)
    const abstains = round.abstains.has(phase) || (phase === 'vote' && hasBit(round.postponed, self))
    const own = hasBit(aggregator.gathered, self) || abstains
    if (!aggregator.flushed && !isDue && (aggregator.awaiting.size > 0 || !own)) return
    if (isDue) aggregator.flushed = true
    if (journal.isDecided(round.batch.id)) return
    for (const { requester, signature, first } of aggregator.takeResponses()) {
      if (phase !== 'vote') {
        const accepts = signature ? (this.#acceptSet(round, phase, signature) ?? null) : null
        if (accepts || first) this.ctx.send(requester, { type: phase, batchId: round.batch.id, ballot: 0, accepts })
      } else if (signature || first) {
        const votes = signature ? voteSetOf(signature, round.views) : null
        this.ctx.send(requester, { type: 'vote', batchId: round.batch.id, votes, postponed: round.postponed })
      }
    }
    if (!aggregator.flushed) this.ctx.timers.clear(`flush ${phase} ${round.batch.id}`)
    aggregator.flushed = true
  }

  /**
   * Answers the open requests of a round that has ended. A signer can get the certificate while it
   * still waits for its children, and then sends no more shares. Its parent would take that silence
   * for a fault, and suspect an honest signer (VOTE-10). `from` has sent or assembled the certificate.
   */
  respondAfterDecision(round: Round, certificate: Certificate, from: number): void {
    const { batch, postponed } = round
    const batchId = batch.id
    const open = round.phases.flatMap((phase) =>
      round
        .aggregatorOf(phase)
        .takeUnanswered()
        .map((to) => ({ phase, to })),
    )
    // A Byzantine signer can complete the certificate, and show it to everybody but the root signer.
    // That one would get neither signatures nor the certificate, and wait for a recovery.
    if (from !== batch.initiator && rankOf(certificate) <= 0)
      for (const to of new Set(open.map((request) => request.to)))
        if (to !== from) this.ctx.send(to, { type: 'certificate', certificate })
    for (const { phase, to } of open)
      if (phase === 'vote') this.ctx.send(to, { type: 'vote', batchId, votes: null, postponed })
      else this.ctx.send(to, { type: phase, batchId, ballot: 0, accepts: null })
  }
}
