/**
 * Carries a coordinator's PREPARE, ORDER and CERTIFICATE down a tree instead of to each signer
 * (protocol/recovery.md, *Large clusters*). The coordinator signs the whole message, so a receiver
 * treats it exactly like a direct one. `coordinator.ts` sends the direct message to the signers
 * that do not respond.
 */
import type { Id } from '../../base/bytes.js'
import { getOrAdd } from '../../base/collections.js'
import type { Certificates } from '../finality/handle-incoming-certificates.js'
import { type CoordinatorMessage, forwardedDigest, type MessageOf } from '../model/message.js'
import type { SignerContext } from '../shared-signer-state.js'

export class BallotForwarder {
  /** For each batch, the highest ballot of which this signer has forwarded each type of message. */
  readonly #forwarded = new Map<Id, Map<CoordinatorMessage['type'], number>>()

  /** `deliver` handles a message as if the coordinator had sent it directly. */
  constructor(
    private readonly ctx: SignerContext,
    private readonly certificates: Certificates,
    private readonly deliver: (coordinator: number, message: CoordinatorMessage) => void,
  ) {}

  /** Signs a message of a ballot that this signer coordinates, and sends it down the tree. */
  sendDown(batchId: Id, ballot: number, message: CoordinatorMessage): void {
    const { crypto, manifest, options, self } = this.ctx
    const content = { batchId, ballot, coordinator: self, message }
    const signature = crypto.ed25519.sign(options.linkSecretKey, forwardedDigest(manifest, content))
    const forwarded = { type: 'forwarded', ...content, signature } as const
    for (const signer of this.#recipientsBelow(self, forwarded)) this.ctx.send(signer, forwarded)
  }

  onForwarded(from: number, forwarded: MessageOf<'forwarded'>): void {
    const { crypto, manifest, self } = this.ctx
    const { batchId, ballot, coordinator, message, signature } = forwarded
    if (coordinator === self || ballot <= (this.#forwarded.get(batchId)?.get(message.type) ?? 0)) return
    const linkKey = manifest.signers[coordinator]?.linkKey
    if (!linkKey || !crypto.ed25519.verify(linkKey, forwardedDigest(manifest, forwarded), signature))
      return this.ctx.suspect(from, 'a forwarded message that its coordinator did not sign', batchId)
    const known = this.certificates.requireBatch(batchId)
    if (!known) {
      const retry = this.certificates.holdOrder(from, () => this.onForwarded(from, forwarded))
      return this.certificates.missing.afterArrival([batchId], [from], retry)
    }
    if (this.ctx.coordinatorOf(known.batch, ballot) !== coordinator) return
    const wasCommitted = known.committed !== undefined
    this.deliver(coordinator, message)
    // A promise shows that the ballot has started. Without this condition, a Byzantine signer could
    // have any number of messages forwarded, because it coordinates every n-th ballot.
    if (wasCommitted || known.promised < ballot) return
    if (!known.committed) getOrAdd(this.#forwarded, batchId, () => new Map()).set(message.type, ballot)
    for (const signer of this.#recipientsBelow(self, forwarded)) this.ctx.sendImmediately(signer, forwarded)
  }

  onBatchCommitted(batchId: Id): void {
    this.#forwarded.delete(batchId)
  }

  /**
   * Returns a signer's children in the coordinator's tree. A child that is disconnected or provably
   * faulty is bypassed.
   */
  #recipientsBelow(parent: number, forwarded: MessageOf<'forwarded'>): number[] {
    const { connected, faultySigners } = this.ctx
    const tree = this.ctx.treeOf({ id: forwarded.batchId, initiator: forwarded.coordinator })
    return tree.childrenOf(parent).flatMap((child) => {
      if (!connected.has(child)) return this.#recipientsBelow(child, forwarded)
      return faultySigners.has(child) ? [child, ...this.#recipientsBelow(child, forwarded)] : [child]
    })
  }
}
