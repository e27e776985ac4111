/**
 * Carries a coordinator's PREPARE, ORDER and CERTIFICATE down the ballot's tree instead of to each
 * signer (protocol/recovery.md, *Large clusters*). The coordinator signs the whole message, so a
 * receiver treats it exactly like a direct one. `coordinator.ts` sends the direct message to the
 * signers that do not respond.
 */

import type { Id } from '../../../base/bytes.js'
import { getOrAdd } from '../../../base/collections.js'
import type { Certificate } from '../../model/certificate.js'
import { type CoordinatorMessage, forwardedDigest, type MessageOf } from '../../model/message.js'
import { TREE_BALLOT } from '../../model/response-sums.js'
import { orderPhaseOf } from '../../model/signed-statement-digests.js'
import type { Certificates } from '../finality/handle-incoming-certificates.js'
import { HeldMessages } from '../held-messages.js'
import type { KnownBatch } from '../journal/batch-state.js'
import type { SignerContext } from '../shared-signer-state.js'
import { BallotTree, takesTree } from './ballot-tree.js'
import type { ResponseAggregator } from './sum-along-tree.js'

export class BallotForwarder {
  /** For each undecided batch, the types of the messages received. */
  readonly #received = new Map<Id, Set<CoordinatorMessage['type']>>()
  /** The messages with a certificate, which are forwarded once it has committed the batch. */
  readonly #withCertificate = new HeldMessages<MessageOf<'forwarded'>>(() => this.ctx.heldMemory, 1)

  /** `deliver` handles a message as if the coordinator had sent it directly. */
  constructor(
    private readonly ctx: SignerContext,
    private readonly certificates: Certificates,
    private readonly aggregator: ResponseAggregator,
    private readonly deliver: (coordinator: number, message: CoordinatorMessage) => void,
  ) {}

  /** Signs a message of the ballot that this signer coordinates, and sends it down the tree. */
  sendDown(known: KnownBatch, message: CoordinatorMessage): void {
    const { crypto, manifest, options, self } = this.ctx
    const content = { batchId: known.batch.id, coordinator: self, message }
    const signature = crypto.ed25519.sign(options.linkSecretKey, forwardedDigest(manifest, content))
    for (const signer of this.#start(known, message))
      this.ctx.send(signer, { type: 'forwarded', ...content, signature })
  }

  onForwarded(from: number, forwarded: MessageOf<'forwarded'>): void {
    const { crypto, manifest, self } = this.ctx
    const { batchId, coordinator, message, signature } = forwarded
    if (!takesTree(this.ctx, TREE_BALLOT) || this.#received.get(batchId)?.has(message.type)) return
    const known = this.certificates.requireBatch(batchId)
    if (!known) return this.certificates.holdUntilArrival(from, forwarded, () => this.onForwarded(from, forwarded))
    if (known.committed) {
      const { certificate } = known.committed
      if (message.type !== 'certificate') this.ctx.send(from, { type: 'certificate', certificate })
      return
    }
    if (coordinator === self || coordinator !== this.ctx.coordinatorOf(known.batch, TREE_BALLOT)) return
    const linkKey = manifest.signers[coordinator]?.linkKey
    if (!linkKey || !crypto.ed25519.verify(linkKey, forwardedDigest(manifest, forwarded), signature))
      return this.ctx.suspect(from, 'invalid-forward', 'a forwarded message that its coordinator did not sign', batchId)
    getOrAdd(this.#received, batchId, () => new Set()).add(message.type)
    if (message.type === 'certificate') this.#withCertificate.hold(coordinator, batchId, forwarded, forwarded)
    // An ORDER or a certificate can be large. Forwarding them unconditionally would let a Byzantine
    // coordinator use the uplinks of all signers although no signer has requested its ballot.
    if (message.type === 'prepare' || (message.type !== 'certificate' && known.promised >= TREE_BALLOT))
      this.#forward(known, forwarded)
    this.deliver(coordinator, message)
  }

  #forward(known: KnownBatch, forwarded: MessageOf<'forwarded'>): void {
    for (const signer of this.#start(known, forwarded.message)) this.ctx.sendImmediately(signer, forwarded)
  }

  /** Notes that a message goes down the tree, and returns its recipients. */
  #start(known: KnownBatch, { type }: CoordinatorMessage): number[] {
    const phases = { prepare: 'promise', order: orderPhaseOf(this.ctx.manifest), lock: 'accept' } as const
    if (type !== 'certificate') this.aggregator.expect(known, phases[type])
    return new BallotTree(this.ctx, known.batch).recipientsBelow()
  }

  /**
   * Forwards the coordinator's certificate if it has committed the batch. `from` is the signer that
   * sent or assembled the certificate.
   */
  onBatchCommitted(certificate: Certificate, from: number): void {
    const { batchId } = certificate
    const [forwarded] = this.#withCertificate.take(batchId)
    this.#received.delete(batchId)
    const known = forwarded && this.ctx.journal.get(batchId)
    const isForwarded = forwarded?.message.type === 'certificate' && forwarded.message.certificate === certificate
    if (known && isForwarded) this.#forward(known, forwarded)
    const isOwn = from === this.ctx.self && certificate.type === 'slow' && certificate.ballot === TREE_BALLOT
    this.aggregator.onBatchCommitted(certificate, isOwn || isForwarded)
  }
}
