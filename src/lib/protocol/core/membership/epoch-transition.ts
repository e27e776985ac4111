/**
 * Decides when a signer moves to the next epoch (protocol/epochs.md). The signer must first execute
 * the reconfiguration that ends the current epoch. A signer that the reconfiguration removes also
 * waits until a quorum has executed it, because it serves nobody in the next epoch. Where
 * `finality.epochs` exists, every signer waits for such reports.
 */

import type { Id } from '../../../base/bytes.js'
import { getOrAdd } from '../../../base/collections.js'
import { isReconfiguration } from '../../model/dependency-keys.js'
import type { MessageOf } from '../../model/message.js'
import { evictedSigner, removedSigner, requiredConfirmations } from '../finality/other-signers.js'
import type { SignerContext } from '../shared-signer-state.js'

export class EpochTransition {
  /** For each reconfiguration batch, the value digest that each signer reports as final. */
  readonly #reports = new Map<Id, Map<number, Id>>()
  /** The signers that have sent messages about batches of a later epoch. */
  readonly #advancedSigners = new Set<number>()
  /** When this signer first announced that it has executed the reconfiguration. */
  #announcedAt: number | undefined

  constructor(private readonly ctx: SignerContext) {}

  /** Whether this signer should start the next epoch now. */
  get isDue(): boolean {
    const end = this.#executedReconfiguration()
    if (!end) return false
    // For tests only: if the `changesEnd` rule is disabled, the signer deliberately executes one
    // more batch after the reconfiguration before it starts the next epoch.
    if (!this.ctx.rules.changesEnd) return this.ctx.journal.logs.executed.at(-1) !== end.batchId
    const { epochs } = this.ctx.finality
    if (!this.ctx.isInSignerSet || (!epochs && removedSigner(this.ctx) !== this.ctx.self)) return true
    const agreeing = this.#agreeingOn(end)
    // Normally this signer starts the next epoch once a quorum has reported executing the
    // reconfiguration. That quorum may never respond, because some signers may have been removed
    // since. It therefore also suffices that more signers are already in a later epoch than may be
    // Byzantine: at least one of them is honest and has seen the quorum's reports.
    const advanced = [...this.#advancedSigners].filter(
      (signer) => signer !== evictedSigner(this.ctx) && (agreeing.includes(signer) || this.#isRemovalFinal),
    )
    const required = epochs?.requiredReports(agreeing, this.#announcedAt) ?? this.ctx.manifest.quorum
    return agreeing.length + 1 >= required || advanced.length >= requiredConfirmations(this.ctx)
  }

  /**
   * Whether this signer is removed whatever the others report. In later epochs they treat it as a
   * peer, and send it no reports.
   */
  get #isRemovalFinal(): boolean {
    const { self, finality } = this.ctx
    return removedSigner(this.ctx) === self && !finality.epochs?.mayRollBack
  }

  /** Whether some signer waits for reports of the executed reconfiguration. */
  get #isAwaited(): boolean {
    return this.ctx.finality.epochs !== undefined || removedSigner(this.ctx) !== undefined
  }

  /** Records that another signer has sent a message about a batch of a later epoch. */
  onSignerAdvanced(signer: number): void {
    this.#advancedSigners.add(signer)
  }

  /**
   * Periodically announces to all signers that this signer has executed the reconfiguration,
   * because every signer waits for a quorum of such reports.
   */
  announceReconfiguration(): void {
    const { manifest, self, timers, now } = this.ctx
    if (!this.#executedReconfiguration() || !this.#isAwaited) return
    this.#announcedAt ??= now
    for (let signer = 0; signer < manifest.n; signer++) if (signer !== self) this.announceTo(signer)
    timers.set('epoch', now + manifest.timing.hopTimeoutMs, () => this.announceReconfiguration())
  }

  /**
   * If this signer has executed the reconfiguration, reports that to the given signer. A signer
   * that lost its records sends this report too, because it needs the responses in order to move to
   * the next epoch. A signer that verifies its log reports only a fence, whose closing certificate
   * shows that it is final (RESTART-2).
   */
  announceTo(signer: number): void {
    const { isVerifyingLog, isInSignerSet, journal } = this.ctx
    const end = this.#executedReconfiguration()
    if (end && this.#isAwaited && isInSignerSet && (!isVerifyingLog || journal.get(end.batchId)?.closing))
      this.ctx.send(signer, { type: 'finals', items: [end] })
  }

  /** Records the reconfigurations that another signer reports as final. */
  onFinals(from: number, { items }: MessageOf<'finals'>): void {
    const { journal } = this.ctx
    for (const { batchId, valueDigest: digest } of items) {
      const known = journal.get(batchId)
      if (!known || !isReconfiguration(known.batch.keys)) continue
      const reports = getOrAdd(this.#reports, batchId, () => new Map())
      const isNew = !reports.has(from)
      reports.set(from, digest)
      this.ctx.finality.epochs?.onReport(from, batchId, digest)
      if (isNew && journal.closingReconfiguration === batchId) this.announceTo(from)
    }
  }

  /** Returns the signers that report the same value of the reconfiguration as this signer. */
  #agreeingOn({ batchId, valueDigest: own }: { batchId: Id; valueDigest: Id }): number[] {
    return [...(this.#reports.get(batchId) ?? [])].flatMap(([signer, digest]) => (digest === own ? [signer] : []))
  }

  #executedReconfiguration(): { batchId: Id; valueDigest: Id } | undefined {
    const { closingReconfiguration: end } = this.ctx.journal
    return end === undefined ? undefined : this.ctx.finalOf(end)
  }
}
