/**
 * Finality under the synchrony guard (protocol/guard.md). A valid certificate is provisional until
 * no competing decision can exist. The guard assumes that messages between honest signers arrive
 * within the delay bound Δ, the manifest's `deltaMs`. In return, the order stays consistent with up
 * to f_s Byzantine signers: half of all signers at the tolerance 1/2.
 *
 * This file is the only entry to its folder. It connects the guard's parts to a signer.
 */
import type { Id } from '../../../base/bytes.js'
import { rankOf } from '../../model/certificate.js'
import type { Message } from '../../model/message.js'
import { type StandingValue, standingByCertificate, standingByOrder } from '../../model/standing-value.js'
import type { Batch } from '../../model/transaction.js'
import type { Value } from '../../model/vote-tally.js'
import type { Certificates } from '../finality/handle-incoming-certificates.js'
import type { Finality, ReceivedCertificate, Rollback, SignerListener } from '../finality-interface.js'
import type { Decision, KnownBatch } from '../journal/batch-state.js'
import type { Ballots } from '../recovery/ballots.js'
import type { SignerContext } from '../shared-signer-state.js'
import type { CertificateAttestations } from '../sync/confirm-certificates-with-other-signers.js'
import type { LogSync } from '../sync/log-sync.js'
import type { Voter } from '../voting/voter.js'
import { AcceptConditions } from './accept-conditions.js'
import { Assistance } from './assistance.js'
import { GuardParts } from './guard-parts.js'
import { GuardedEpochs } from './guarded-epochs.js'
import { GuardedRecovery } from './guarded-recovery.js'
import { LogVerification } from './log-verification.js'
import { NoticeMessages } from './notice-messages.js'
import { ProvisionalCertificates } from './provisional-certificates.js'
import { bindingOf } from './void-certificates.js'

/** What the guard needs from the rest of the signer. */
interface GuardedSigner {
  voter: Voter
  attestations: CertificateAttestations
  logSync: LogSync
  certificates: Certificates
  ballots: Ballots
  onLogVerified(): void
  rollBack(rollback: Rollback): void
}

export class GuardedFinality implements Finality, SignerListener {
  readonly parts: GuardParts
  readonly provisional: ProvisionalCertificates
  readonly announcements: NoticeMessages
  readonly accepts: AcceptConditions
  readonly recovery: GuardedRecovery
  readonly assistance: Assistance
  readonly epochs: GuardedEpochs
  readonly listener: SignerListener = this
  readonly #verification: LogVerification

  constructor(
    private readonly ctx: SignerContext,
    private readonly signer: GuardedSigner,
  ) {
    const { voter, logSync, certificates, ballots, onLogVerified, rollBack } = signer
    this.parts = new GuardParts(ctx, certificates, logSync, {
      recheck: (batchId) => this.provisional.recheck(batchId),
      recheckAll: () => this.provisional.recheckAll(),
    })
    this.provisional = new ProvisionalCertificates(ctx, certificates, this.parts)
    this.announcements = new NoticeMessages(ctx, certificates, this.parts)
    this.accepts = new AcceptConditions(ctx, this.parts)
    this.recovery = new GuardedRecovery(ctx, voter, certificates, this.parts.polls)
    this.assistance = new Assistance(ctx, ballots, (batchId) => {
      // A ballot after the execution has left a notice behind.
      if (ctx.journal.isExecuted(batchId)) this.onBatchesExecuted([batchId])
    })
    this.epochs = new GuardedEpochs(ctx, rollBack)
    this.#verification = new LogVerification(ctx, this.parts, onLogVerified, rollBack)
  }

  onCertified(known: KnownBatch, received: ReceivedCertificate, value: Value): void {
    this.provisional.onCertified(known, received, value)
  }

  /** No certificate is final at a start. `LinkWaits` checks them when its pause ends. */
  commitStored(): void {}

  bindingOf(known: KnownBatch): Decision | undefined {
    return bindingOf(this.ctx, known)
  }

  /**
   * Byzantine signers can complete a certificate from this signer's accept, hide it, and let the
   * signer accept another value in a ballot that they never finish. If the first value no longer
   * counted, the signer could accept a conflicting batch that is unordered against it, and the
   * hidden certificate could still prevail. Only a higher certificate retires a value (GUARD-43).
   */
  earlierValuesOf({ provisional, superseded = [] }: KnownBatch): StandingValue[] {
    if (!this.ctx.rules.acceptsKept) return []
    const accepted = superseded.filter(({ ballot }) => !provisional || ballot > rankOf(provisional.certificate))
    const certified = provisional?.certificate.type === 'slow' ? [standingByCertificate(provisional)] : []
    return [...certified, ...accepted.map(standingByOrder)]
  }

  attest(batchId: Id): Id | null {
    return this.parts.digests.reportedFor(batchId)
  }

  requestOutcome({ batch, provisional }: KnownBatch): void {
    this.parts.inquiries.askAll(batch.id, provisional?.certificate)
  }

  get rollback(): Rollback | undefined {
    return this.parts.replaced.rollback
  }

  /** Whether this signer has been unable to object for a while (RESTART-1). */
  get #isRestart(): boolean {
    return this.ctx.isInSignerSet && (this.ctx.options.isToCompare ?? true)
  }

  onStart(): void {
    this.parts.waits.start()
    if (this.#isRestart) this.provisional.reopenUnexecuted()
  }

  beforeResume(): void {
    if (this.#isRestart) this.#verification.begin()
  }

  onConnected(signer: number): void {
    const { inquiries, missedBallots } = this.parts
    // Without the guard, an attestation stays true for ever. Here its signer may have rolled back.
    this.signer.attestations.forgetSigner(signer)
    for (const part of [this.announcements, inquiries, missedBallots, this.#verification]) part.onConnected(signer)
  }

  onDisconnected(signer: number): void {
    this.#verification.onDisconnected(signer)
  }

  onMessage(from: number, message: Message): void {
    const { objections, settlement, polls, missedBallots } = this.parts
    switch (message.type) {
      case 'notice':
        return this.announcements.onNotice(from, message)
      case 'inquire':
        return objections.onInquire(from, message)
      case 'finals':
        this.#verification.onFinals(from, message)
        this.epochs.rollBackIfContradicted()
        this.provisional.onFinals(from, message)
        return settlement.onFinals(from, message)
      case 'have':
        return settlement.onHave(from, message)
      case 'certified':
        this.#verification.onCertified(from, message)
        return settlement.onCertified(from, message)
      case 'sync':
        polls.onSync(from, message.executed)
        missedBallots.onSync(from)
        return settlement.onSync(from, message)
      case 'page':
        this.provisional.onPage(from, message)
        return settlement.onPage(from, message)
      case 'recall':
        return this.#verification.onStateLossReported(from)
      case 'logs-request':
        return this.#verification.onLogsRequest(from, message)
      case 'logs':
        return this.#verification.onLogs(from, message)
      case 'heads':
        return this.#verification.onHeads(from, message)
      default:
        return undefined
    }
  }

  onBatchArrived(batchId: Id): void {
    this.announcements.onBatchArrived(batchId)
  }

  /** The fast certificates of conflicting batches may have waited for this decision (GUARD-15). */
  onBatchCommitted({ keys }: Batch): void {
    for (const other of this.ctx.journal.pendingOn(keys)) this.provisional.recheck(other)
  }

  /** From now on, other signers need only the certificates of these batches. */
  onBatchesExecuted(batchIds: readonly Id[]): void {
    const { notices, reports, inquiries } = this.parts
    for (const batchId of batchIds) for (const part of [notices, reports, inquiries]) part.discard(batchId)
  }
}
