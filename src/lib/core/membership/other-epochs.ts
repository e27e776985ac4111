/**
 * Messages about batches of other epochs (protocol/epochs.md). One from a later epoch only shows
 * that this signer is behind. One from an earlier epoch is answered with what was decided; nothing
 * is signed. Messages that compare logs belong to no epoch.
 */
import type { Id } from '../../base/bytes.js'
import type { Context } from '../context.js'
import type { Certificates } from '../finality/certificates.js'
import type { Notices } from '../finality/notices.js'
import { batchIdOf, type Message } from '../model/message.js'
import type { LogSync } from '../sync/log-sync.js'
import type { Admission } from '../voting/admission.js'
import type { Succession } from './succession.js'

export class OtherEpochs {
  constructor(
    private readonly ctx: Context,
    private readonly admission: Admission,
    private readonly certificates: Certificates,
    private readonly notices: Notices,
    private readonly logSync: LogSync,
    private readonly succession: Succession,
  ) {}

  /** Whether a message is about another epoch. */
  isAbout(message: Message): boolean {
    const epoch = this.#epochOf(message)
    return epoch !== undefined && epoch !== this.ctx.manifest.epoch
  }

  /** Handles a message if it is about another epoch; returns whether it is. */
  take(from: number, message: Message): boolean {
    if (message.type === 'finals') this.#answerFinals(from, message.items)
    const epoch = this.#epochOf(message)
    const { manifest } = this.ctx
    if (epoch === undefined || epoch === manifest.epoch) return false
    const batchId = batchIdOf(message) ?? ''
    if (message.type === 'have') this.#leave(batchId)
    if (epoch > manifest.epoch) this.#later(from, message)
    else if (message.type !== 'have' && message.type !== 'certificate') this.#show(from, batchId)
    return true
  }

  /** Gives up what waits for a batch of another epoch. */
  #leave(batchId: Id): void {
    if (this.ctx.journal.hasArrived(batchId)) return
    this.admission.leave(batchId)
    this.certificates.missing.arrived(batchId)
  }

  #later(from: number, message: Message): void {
    this.succession.wentOn(from)
    // Its page contains batches that cannot be taken in before the next epoch.
    if (message.type === 'have') this.logSync.giveUp(from)
    else this.logSync.behind(from)
  }

  #show(from: number, batchId: Id): void {
    const known = this.ctx.journal.get(batchId)
    // Also if the batch was not executed, for it shows what the change of the signers goes after.
    if (known?.committed) this.notices.show(from, known)
    else this.logSync.compareWith(from)
  }

  /**
   * Answers a signer that reports a change of an earlier epoch, for it waits until a quorum does
   * so.
   */
  #answerFinals(from: number, items: readonly { batchId: Id; valueDigest: Id }[]): void {
    const { journal, manifest, isComparing } = this.ctx
    const made = items.filter(({ batchId }) => journal.epochs.changes.some((change) => change.batchId === batchId))
    // Without a pause two signers that have both gone on would answer one another without end.
    if (made.length === 0 || isComparing || !this.ctx.grants('finals', from, manifest.timing.hopTimeoutMs)) return
    const finals = made.flatMap(({ batchId }) => this.ctx.finalOf(batchId) ?? [])
    if (finals.length > 0) this.ctx.send(from, { type: 'finals', items: finals })
  }

  #epochOf(message: Message): number | undefined {
    if ('batch' in message) return message.batch.epoch
    if ('order' in message) return message.order.epoch
    if (message.type === 'certificate') return message.certificate.epoch
    return this.ctx.journal.get(batchIdOf(message) ?? '')?.batch.epoch
  }
}
