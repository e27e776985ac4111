/**
 * Handles messages about batches of other epochs (protocol/epochs.md). A message about a later
 * epoch tells this signer that it must catch up. A message about an earlier epoch is answered with
 * the batch's decided outcome, without signing anything new. Messages that compare logs are not
 * tied to an epoch and are handled elsewhere.
 */
import type { Id } from '../../../base/bytes.js'
import { isFence } from '../../model/dependency-keys.js'
import { batchIdOf, type Message } from '../../model/message.js'
import type { Certificates } from '../finality/handle-incoming-certificates.js'
import type { SignerContext } from '../shared-signer-state.js'
import type { LogSync } from '../sync/log-sync.js'
import type { BatchAdmission } from '../voting/batch-admission.js'
import type { EpochTransition } from './epoch-transition.js'

export class CrossEpochMessages {
  constructor(
    private readonly ctx: SignerContext,
    private readonly admission: BatchAdmission,
    private readonly certificates: Certificates,
    private readonly logSync: LogSync,
    private readonly epochTransition: EpochTransition,
  ) {}

  /** Whether a message refers to an epoch other than the current one. */
  isForOtherEpoch(message: Message): boolean {
    const epoch = this.#epochOf(message)
    return epoch !== undefined && epoch !== this.ctx.manifest.epoch
  }

  /** Handles a message if it refers to another epoch. Returns true if it did. */
  handle(from: number, message: Message): boolean {
    if (message.type === 'finals') this.#respondToFinals(from, message.items)
    const epoch = this.#epochOf(message)
    const { manifest } = this.ctx
    if (epoch === undefined || epoch === manifest.epoch) return false
    const batchId = batchIdOf(message) ?? ''
    if (message.type === 'have') this.#ignoreBatch(batchId)
    if (epoch > manifest.epoch) this.#onLaterEpoch(from, message)
    else if (message.type === 'certificate')
      this.ctx.finality.provisional?.considerReplacement(from, message.certificate)
    else if (message.type !== 'have') this.#sendOutcome(from, batchId)
    return true
  }

  /** Stops fetching a batch of another epoch and releases the callbacks that wait for it. */
  #ignoreBatch(batchId: Id): void {
    if (this.ctx.journal.hasArrived(batchId)) return
    this.admission.ignoreBatch(batchId)
    this.certificates.missing.onBatchArrived(batchId)
  }

  #onLaterEpoch(from: number, message: Message): void {
    this.epochTransition.onSignerAdvanced(from)
    // Stop reading the sender's log if it has supplied a batch of a later epoch, because this
    // signer cannot admit such batches until it starts that epoch.
    if (message.type === 'have') this.logSync.abandonScan(from)
    else this.logSync.catchUpFrom(from)
  }

  #sendOutcome(from: number, batchId: Id): void {
    const known = this.ctx.journal.get(batchId)
    // Send the certificate even if the batch was not executed in its epoch. The recipient needs the
    // certificate to tell whether the batch is ordered before or after the reconfiguration that
    // ended the epoch.
    if (known?.committed) this.certificates.sendCertificate(from, known)
    else this.logSync.compareWith(from)
  }

  /**
   * Helps a signer that is still in an earlier epoch. When that signer reports the epoch's
   * reconfiguration as final, this signer responds with the same kind of report. The other signer
   * needs such reports from a quorum before it can move to the next epoch.
   *
   * A signer that is verifying its log responds only about a fence, whose closing certificate shows
   * that it is final. Its own verification may be waiting for the other signer.
   */
  #respondToFinals(from: number, items: readonly { batchId: Id; valueDigest: Id }[]): void {
    const { journal, manifest, isVerifyingLog } = this.ctx
    const executedItems = items.filter(({ batchId }) =>
      journal.epochs.reconfigurations.some(
        (ended) => ended.batchId === batchId && (!isVerifyingLog || isFence(ended.transaction.deps)),
      ),
    )
    // Rate-limit the response, because the response is itself a FINALS message. Two signers that
    // have both left the epoch would otherwise answer each other indefinitely.
    if (executedItems.length === 0 || !this.ctx.passesRateLimit('finals', from, manifest.timing.hopTimeoutMs)) return
    const finals = executedItems.flatMap(({ batchId }) => this.ctx.finalOf(batchId) ?? [])
    if (finals.length > 0) this.ctx.send(from, { type: 'finals', items: finals })
  }

  #epochOf(message: Message): number | undefined {
    if ('batch' in message) return message.batch.epoch
    if (message.type === 'certificate') return message.certificate.epoch
    // A coordinator can sign an ORDER with any epoch, but the id of a batch covers the true one.
    const epoch = this.ctx.journal.get(batchIdOf(message) ?? '')?.batch.epoch
    if (!('order' in message) || (epoch !== undefined && epoch < this.ctx.manifest.epoch)) return epoch
    return message.order.epoch
  }
}
