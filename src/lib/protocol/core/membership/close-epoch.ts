/**
 * Closes an epoch that a fence ends (protocol/epochs.md, *Closing the epoch*). From the arrival of
 * a fence, a signer reports its set of executed batches to all signers. Once the fence is decided,
 * the signer signs its reports, and a quorum of equal signed reports is the closing certificate.
 * `epoch-transition.ts` then starts the next epoch.
 */

import { jointSignature } from '../../../base/bls/multi-signature.js'
import type { Id } from '../../../base/bytes.js'
import { type ClosingStatement, closingDigest, isSameSet } from '../../model/epoch-closing-certificate.js'
import type { MessageOf } from '../../model/message.js'
import { priorityOf } from '../../model/signer-priority.js'
import type { Certificates } from '../finality/handle-incoming-certificates.js'
import { findFirstFence } from '../ordering/choose-among-concurrent-reconfigurations.js'
import type { SignerContext } from '../shared-signer-state.js'
import { ClosingCertificates } from '../sync/exchange-epoch-closing-certificates.js'
import type { Voter } from '../voting/voter.js'
import type { FenceConditions } from '../voting/when-to-vote-on-reconfiguration.js'

type Report = MessageOf<'executed'>

/** A signer's latest signed report. `isValid` is set once its signature was verified alone. */
interface SignedReport extends ClosingStatement {
  signature: Uint8Array
  isValid?: boolean
}

export class EpochCloser {
  readonly #closings: ClosingCertificates
  readonly #signed = new Map<number, SignedReport>()
  /** This signer's latest report, and the earliest time for the next one. */
  #report: Report | undefined
  #nextReportAt = 0

  constructor(
    private readonly ctx: SignerContext,
    private readonly conditions: FenceConditions,
    private readonly voter: Voter,
    private readonly certificates: Certificates,
  ) {
    this.#closings = new ClosingCertificates(ctx)
  }

  /**
   * Schedules the next step, because something that closing depends on may have changed. A timer
   * runs the step, so that it never interrupts the component that caused the change.
   */
  onChange(): void {
    const { journal, timers, now } = this.ctx
    if (journal.fences.length > 0) timers.setIfEarlier('close epoch', now, () => this.#advance())
  }

  #advance(): void {
    const { journal } = this.ctx
    this.#closings.record()
    this.conditions.closed = this.#closings.held
    if (journal.closingReconfiguration !== undefined || this.ctx.isNonVoting) return
    if (this.ctx.finality.epochs?.rollBackIfClosedOtherwise()) return
    this.#reportIfChanged()
    for (const fenceId of journal.fences) this.voter.tryVote(fenceId)
    this.conditions.retryAccepts()
  }

  /** Sends a new report if the last one is outdated, at most once per `orderWaitMs`. */
  #reportIfChanged(): void {
    const { journal, manifest, timers, now, self } = this.ctx
    const [set, batchId] = [journal.executedSet, this.#firstFence()]
    if (this.#report && isSameSet(this.#report, set) && this.#report.fence?.batchId === batchId) return
    if (now < this.#nextReportAt) return timers.setIfEarlier('close epoch', this.#nextReportAt, () => this.#advance())
    this.#nextReportAt = now + manifest.timing.orderWaitMs
    const fence =
      batchId === undefined ? null : { batchId, signature: this.ctx.sign(closingDigest(manifest, { ...set, batchId })) }
    this.#report = { type: 'executed', ...set, fence }
    this.#broadcast(this.#report)
    if (fence) this.#onSignedReport(self, { ...set, ...fence })
  }

  /** Sends a report to all other signers, and repeats it until the epoch is closed. */
  #broadcast(report: Report): void {
    const { journal, manifest, timers, now, connected } = this.ctx
    if (journal.closingReconfiguration !== undefined || this.ctx.isNonVoting) return
    for (const signer of connected) this.ctx.send(signer, report)
    timers.set('repeat report', now + manifest.timing.hopTimeoutMs, () => this.#broadcast(report))
  }

  /**
   * Returns the fence that ends this epoch, once it and all batches that it lists are committed.
   */
  #firstFence(): Id | undefined {
    const { journal, manifest, rules } = this.ctx
    const committed = journal.fences.flatMap((id) => {
      const known = journal.get(id)
      if (!known?.committed) return []
      return [{ id, keys: known.batch.keys, priority: priorityOf(manifest, known.batch), ...known.committed.value }]
    })
    if (!rules.fencesOrdered) return committed[0]?.id
    const isAwaited = (batchId: Id) => rules.closingAwaitsPredecessors || journal.fences.includes(batchId)
    return findFirstFence(committed, (batchId) => journal.isDecided(batchId) || !isAwaited(batchId))
  }

  /** Handles another signer's report of the batches that it has executed. */
  onReport(from: number, { epoch, executed, digest, fence }: Report): void {
    const { journal, manifest, timers, now } = this.ctx
    if (epoch !== manifest.epoch || journal.closingReconfiguration !== undefined) return
    this.conditions.reports.set(from, { epoch, executed, digest })
    if (fence) this.#onSignedReport(from, { epoch, executed, digest, ...fence })
    // A decided fence is in no log yet, so nothing else tells a signer that was away (EPOCH-57).
    if (
      fence &&
      !journal.hasArrived(fence.batchId) &&
      this.ctx.passesRateLimit('fence', from, manifest.timing.hopTimeoutMs)
    )
      this.ctx.send(from, { type: 'fetch', ids: [fence.batchId] })
    // Wait before catching up, because the missing certificates are usually in flight.
    timers.setIfEarlier('compare reports', now + manifest.timing.catchUpWaitMs, () => this.#catchUp())
    this.onChange()
  }

  /** Catches up from the signers whose reports show that they have batches which this one lacks. */
  #catchUp(): void {
    const { journal, upcalls } = this.ctx
    if (journal.fences.length === 0) return
    const own = journal.executedSet
    for (const [signer, report] of this.conditions.reports)
      if (report.executed >= own.executed && !isSameSet(report, own)) upcalls.logSync.catchUpFrom(signer)
  }

  /** Assembles the closing certificate if this report completes a quorum of equal ones. */
  #onSignedReport(from: number, report: SignedReport): void {
    const { crypto, manifest } = this.ctx
    if (this.#closings.held || this.#signed.get(from)?.isValid === false) return
    this.#signed.set(from, report)
    const equal = [...this.#signed].filter(
      ([, other]) => other.isValid !== false && other.batchId === report.batchId && isSameSet(other, report),
    )
    if (equal.length < manifest.quorum) return
    const message = closingDigest(manifest, report)
    const signatures = new Map(equal.map(([signer, { signature }]) => [signer, signature]))
    const joint = jointSignature(crypto.bls, manifest.n, message, signatures)
    const { epoch, executed, digest, batchId } = report
    if (joint && this.#closings.receive({ epoch, executed, digest, batchId, ...joint }) === undefined)
      return this.#onCertificateHeld(batchId, from)
    // An invalid signature excludes its signer for the rest of the epoch, so each Byzantine signer
    // can cause this search only once.
    for (const [signer, other] of equal) {
      const publicKeys = [manifest.signers[signer]?.publicKey ?? new Uint8Array()]
      other.isValid ??= crypto.bls.verify([{ message, publicKeys }], other.signature)
      if (!other.isValid)
        this.ctx.suspect(signer, 'invalid-closing', 'a report of executed batches with an invalid signature', batchId)
    }
  }

  /** Handles a closing certificate that another signer supplies. */
  onClosed(from: number, { closing }: MessageOf<'closed'>): void {
    if (this.#closings.held) return
    const problem = this.#closings.receive(closing)
    if (problem !== undefined)
      this.ctx.suspect(from, 'invalid-closing', `a closing certificate with ${problem}`, closing.batchId)
    else if (this.#closings.held) this.#onCertificateHeld(closing.batchId, from)
  }

  #onCertificateHeld(fenceId: Id, from: number): void {
    this.certificates.missing.requestNeeded([fenceId], [from])
    this.#catchUp()
    this.onChange()
  }
}
