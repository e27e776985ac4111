/**
 * Shortens the lock round of a flat tree by two hops (protocol/one-third.md, LOCK-19). A quorum of
 * the signers also send their endorsements and accepts to all others, which aggregate them without
 * waiting for the root signer. The root signer still sends its LOCK and its certificate, so a
 * withheld or forged signature only costs those two hops.
 *
 * The root signer decides whether a batch is worth the extra messages: the other signers send theirs
 * only once they hold its endorsement.
 */
import { bitmapOf, setBitsOf } from '../../../base/bitmap.js'
import { jointSignature } from '../../../base/bls/multi-signature.js'
import { equalBytes } from '../../../base/bytes.js'
import type { Order } from '../../model/certificate.js'
import { isReconfiguration } from '../../model/dependency-keys.js'
import type { Lock } from '../../model/lock.js'
import { type AcceptSet, makeAcceptMessage } from '../../model/message.js'
import { VALUE_DIGESTS, type ValuePhase, valueDigest } from '../../model/signed-statement-digests.js'
import type { Certificates } from '../finality/handle-incoming-certificates.js'
import type { SignerContext } from '../shared-signer-state.js'
import type { DirectPhase, Round } from './round-state.js'

/** Each signer sends and receives about 2n more messages for a batch. */
const MAX_SIGNERS = 32
const PHASES: readonly ValuePhase[] = ['endorse', 'accept']

export class DirectSignatures {
  /** `onLocked` is called with a verified lock that this signer has aggregated. */
  constructor(
    private readonly ctx: SignerContext,
    private readonly certificates: Certificates,
    private readonly onLocked: (round: Round, lock: Lock) => void,
  ) {}

  /** Makes the root signer use direct signatures for its batch, if the tree allows them. */
  begin(round: Round): void {
    if (this.#isAllowed(round)) round.direct ??= newPhases()
  }

  /**
   * Keeps the signature that a signer has sent directly. It may arrive before the ORDER, and before
   * the root signer's endorsement.
   */
  onSignature(round: Round, phase: ValuePhase, from: number, signature: AcceptSet): void {
    const { manifest, self } = this.ctx
    if (self === round.batch.initiator || round.passed || !this.#isAllowed(round)) return
    if (!equalBytes(signature.signers, bitmapOf(manifest.n, [from]))) return
    round.direct ??= newPhases()
    const { received } = round.direct[phase]
    if (received.has(from)) return
    received.set(from, signature)
    this.advance(round)
  }

  /**
   * Sends this signer's new signatures, and aggregates those of a complete phase. Call it only after
   * they have been sent up the tree, because a signer that has decided sends nothing up any more.
   */
  advance(round: Round): void {
    const { self } = this.ctx
    const { batch, direct, order } = round
    const isRoot = self === batch.initiator
    if (!direct || !order || !(isRoot || direct.endorse.received.has(batch.initiator))) return
    for (const phase of PHASES) {
      if (round.passed) return
      if (!direct[phase].isSent) this.#sendOwn(round, order, phase, direct[phase])
      if (direct[phase].isSent && !isRoot) this.#aggregate(round, order, phase, direct[phase])
    }
  }

  /**
   * Forgets the signatures of a signer whose connection has ended. It may return without its store,
   * and sign something else, because no response to its RECALL includes these (LOSS-5).
   */
  forget({ direct }: Round, signer: number): void {
    for (const phase of PHASES) direct?.[phase].received.delete(signer)
  }

  #isAllowed({ batch, tree }: Round): boolean {
    const { manifest } = this.ctx
    const isFlat = tree.depthBelow(tree.root) === 1
    return manifest.hasLockRound && manifest.n <= MAX_SIGNERS && isFlat && !isReconfiguration(batch.keys)
  }

  /**
   * Returns the root signer and the first other voters of its ORDER, a quorum in all. Every signer
   * aggregates the same signatures, so that they can all attest to one certificate (SYNC-13).
   */
  #sendersOf({ batch }: Round, { proof }: Order): number[] {
    const voters = proof.type === 'votes' ? proof.votes.entries.flatMap(({ signers }) => setBitsOf(signers)) : []
    return [...new Set([batch.initiator, ...voters])].slice(0, this.ctx.manifest.quorum)
  }

  #sendOwn(round: Round, order: Order, phase: ValuePhase, state: DirectPhase): void {
    const { manifest, self, connected } = this.ctx
    const { batch } = round
    const own = round.aggregatorOf(phase).shares.find(({ from }) => from === self)
    const value = round.valueIn(phase)
    if (!own || !value) return
    state.isSent = true
    if (!this.#sendersOf(round, order).includes(self)) return
    const signed = { batchId: batch.id, ballot: 0, value }
    const message = makeAcceptMessage(manifest, signed, self, own.signature.signature, phase)
    for (const signer of connected) if (signer !== batch.initiator) this.ctx.send(signer, message)
    if (message.accepts) state.received.set(self, message.accepts)
    if (self === batch.initiator && phase === 'accept') this.ctx.effect({ type: 'deciding', batch })
  }

  /** Tries once in each phase. After an invalid signature, this signer waits for the root signer. */
  #aggregate(round: Round, order: Order, phase: ValuePhase, state: DirectPhase): void {
    const { manifest, crypto, journal } = this.ctx
    const batchId = round.batch.id
    const value = round.valueIn(phase)
    if (!value || state.isAggregated || state.received.size < manifest.quorum || !round.isCollecting(phase)) return
    const digest = valueDigest(manifest.clusterId, value)
    const senders = this.#sendersOf(round, order)
    const signatures = new Map<number, Uint8Array>()
    for (const signer of senders) {
      const received = state.received.get(signer)
      if (received?.valueDigest === digest) signatures.set(signer, received.signature)
    }
    if (signatures.size < manifest.quorum) return
    state.isAggregated = true
    const message = VALUE_DIGESTS[phase](manifest, batchId, 0, digest)
    const joint = jointSignature(crypto.bls, manifest.n, message, signatures)
    if (!joint) return
    this.ctx.verify({ entries: [{ message, signers: joint.signers }], signature: joint.signature }, (holds) => {
      const isOver = round.passed || journal.isDecided(batchId) || this.ctx.manifest.epoch !== manifest.epoch
      const isForgotten = senders.some((signer) => !state.received.has(signer))
      if (!holds || isOver || isForgotten) return
      if (phase === 'endorse') this.onLocked(round, { ballot: 0, value, endorsements: joint })
      else this.certificates.decide({ type: 'slow', epoch: manifest.epoch, batchId, ballot: 0, value, ...joint })
    })
  }
}

function newPhases(): Record<ValuePhase, DirectPhase> {
  const newPhase = (): DirectPhase => ({ received: new Map(), isSent: false, isAggregated: false })
  return { endorse: newPhase(), accept: newPhase() }
}
