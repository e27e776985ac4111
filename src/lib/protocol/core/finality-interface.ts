/**
 * How a valid certificate becomes final. `assemble-signer.ts` chooses one of two implementations.
 *
 * A production cluster has `ImmediateFinality`, which commits every valid certificate at once. It
 * has none of the optional parts, so a reader can skip each call such as `finality.accepts?.…`, and
 * all of this file below `Finality`. Only `guard/` implements those parts.
 */
import type { Id } from '../../base/bytes.js'
import type { ArrivalView, RequiredHeight } from '../model/arrival-view.js'
import type { Certificate, Order, PromiseSet } from '../model/certificate.js'
import type { Evaluation } from '../model/evaluation.js'
import type { Message, MessageOf } from '../model/message.js'
import type { StandingValue } from '../model/standing-value.js'
import type { Batch, BatchSummary } from '../model/transaction.js'
import type { VoteSet } from '../model/vote-set.js'
import type { Value } from '../model/vote-tally.js'
import type { Decision, KnownBatch } from './journal/batch-state.js'

/** A valid certificate whose batch has arrived. */
export interface ReceivedCertificate {
  readonly certificate: Certificate
  /** The signer that sent or assembled it. */
  readonly from: number
  /** Whether enough other signers have executed the batch with it. */
  readonly isVouched: boolean
  /** Handles the certificate again. */
  readonly retry: () => void
}

export interface Finality {
  /** A certificate gives this value to an undecided batch. Commits the batch, now or later. */
  onCertified(known: KnownBatch, received: ReceivedCertificate, value: Value): void
  /** At the signer's start: commits the stored certificates that need no further wait. */
  commitStored(): void
  /** Returns the decision about a batch that this signer must not contradict. */
  bindingOf(known: KnownBatch): Decision | undefined
  /** Returns earlier values of an undecided batch that may have a quorum unknown to this signer. */
  earlierValuesOf(known: KnownBatch): StandingValue[]
  /** Returns the digest with which this signer responds to CERTIFIED-REQUEST about a batch. */
  attest(batchId: Id): Id | null
  /** Asks the others about a batch that has timed out, when this signer may not send TIMEOUT. */
  requestOutcome(known: KnownBatch): void

  readonly provisional?: ProvisionalRules
  readonly announcements?: AnnouncementRules
  readonly accepts?: AcceptRules
  readonly recovery?: RecoveryRules
  readonly assistance?: AssistanceRules
  readonly epochs?: EpochRules
  readonly listener?: SignerListener
}

/** Rules for certificates that a later ballot can still replace. */
export interface ProvisionalRules {
  /** Whether this signer may have missed the ballot that replaced a certificate. */
  readonly mayHaveMissedBallots: boolean
  /** Handles an unverified certificate of any epoch, if its batch is committed already. */
  considerReplacement(from: number, certificate: Certificate): void
  /** Returns the certificate that this signer holds, if it is at least as good as this one. */
  findBetter(known: KnownBatch, certificate: Certificate): Certificate | undefined
  /** Whether the verification of a certificate must not be postponed. */
  isUrgent(certificate: Certificate, keys: readonly string[]): boolean
  /** A batch was committed while these certificates for it were postponed. */
  onOvertaken(batchId: Id, retries: readonly (() => void)[]): void
  /** A valid certificate has arrived so late that it may be outdated. */
  onLate(certificate: Certificate): void
  /** Called before a certificate's value is derived. Returns false to drop the certificate. */
  admit(known: KnownBatch, received: ReceivedCertificate): boolean
  /** The value of a certificate cannot be derived until a log has reached this height. */
  onUnevaluable(received: ReceivedCertificate, on: RequiredHeight): void
  /** Retries those certificates after an execution. */
  evaluateAgain(): void
  /** Returns the votes that would keep a fast certificate from becoming final. */
  findDoubtfulVotes(votes: VoteSet): VoteSet['entries']
  /** This signer has sent its certificate for a batch to another signer. */
  onSent(to: number, known: KnownBatch): void
}

/** Rules by which every signer announces each slow round to all others. */
export interface AnnouncementRules {
  /** How long a signer waits between its announcement and its accept. */
  readonly waitMs: number
  /** The signature of this ORDER is valid. */
  onOrderSeen(known: KnownBatch, order: Order): void
  /** This PREPARE is valid. */
  onPrepareSeen(known: KnownBatch, prepare: MessageOf<'prepare'>): void
  /** Whether this signer has promised the ballot, but must see its PREPARE again to announce it. */
  isOutstanding(known: KnownBatch, ballot: number): boolean
  /** Whether an announced batch must be admitted without waiting for earlier ones. */
  awaitsBatch(batchId: Id): boolean
}

/** Why a signer does not accept an otherwise valid ORDER now. */
export type AcceptObstacle =
  | { type: 'unannounced' }
  | { type: 'wait'; until: number }
  | { type: 'contradicted'; by: Certificate }

/** Further conditions for an accept. */
export interface AcceptRules {
  findObstacle(known: KnownBatch, order: Order): AcceptObstacle | undefined
  /** Whether a value may contradict a certificate whose own value is not known yet. */
  mayContradictUnevaluated(known: KnownBatch, value: Value): boolean
  /** Returns a test for the standing values that count against a value, if not all of them do. */
  filterFor(known: KnownBatch, value: Value): ((standing: StandingValue) => boolean) | undefined
  /** Whether the value of this ORDER may be final at another signer. */
  mayBeFinal(order: Order): boolean
  /** Whether every value that a recovery ballot proposes for this batch counts as forced. */
  isAlwaysForced(batchId: Id): boolean
}

/** Additions to recovery ballots. */
export interface RecoveryRules {
  onProgressTimeout(known: KnownBatch): void
  /** Signs the vote that a promise needs, if the batch is or was committed without one. */
  voteLate(known: KnownBatch): void
  /** Returns the certificate that this signer attaches to its PROMISE or ORDER. */
  certificateOf(known: KnownBatch): Certificate | undefined
  /** Returns the view that a promise states in place of this signer's vote. */
  restate(known: KnownBatch, voted: ArrivalView): ArrivalView | undefined
  /** A PROMISE has brought this unverified certificate to the coordinator. */
  onPromisedCertificate(from: number, certificate: Certificate): void
  /** Returns the value that the certificate among the promises requires, if it requires one. */
  requiredValue(batch: BatchSummary, promises: PromiseSet): Evaluation<Value> | undefined
}

/** Rules by which a signer takes part in the ballots of a batch that it has committed. */
export interface AssistanceRules {
  /** Keeps the recovery state of a committed batch for a while, and then discards it. */
  retain(batchId: Id): void
  /** Repeats this signer's TIMEOUT to a signer that requests a lower ballot. */
  repeatRequest(to: number, known: KnownBatch, ballot: number): void
  /** Another signer has requested a ballot, which this signer may have joined for that reason. */
  onRequest(from: number, known: KnownBatch, ballot: number, hasJoined: boolean): void
  /** This signer requests a ballot for a committed batch. */
  onOwnRequest(batchId: Id): void
}

/** Rules for the end of an epoch, which a signer then leaves only together with others. */
export interface EpochRules {
  /** Whether the executed reconfiguration can still be rolled back. */
  readonly mayRollBack: boolean
  /** Whether a fence may be waiting for a batch with these keys, so that it must be admitted. */
  mayHoldUpFence(keys: readonly string[]): boolean
  /** Whether the accept of this value for a fence must wait for undecided batches. */
  mustAwaitBatches(fenceId: Id, value: Value): boolean
  /**
   * Rolls back, and returns true, if the epoch was closed with other batches than the local ones.
   */
  rollBackIfClosedOtherwise(): boolean
  /** Returns how many signers must report the reconfiguration, which this one did at that time. */
  requiredReports(agreeing: readonly number[], announcedAt: number | undefined): number
  /** A signer has reported a value of a reconfiguration as final. */
  onReport(from: number, batchId: Id, digest: Id): void
}

/** A decision to keep only the first `validBatches` executed batches. */
export interface Rollback {
  reason: string
  validBatches: number
}

/** Follows the events of a signer. */
export interface SignerListener {
  /** The rollback that the signer must perform at the end of its step. */
  readonly rollback: Rollback | undefined
  /** The signer starts. This may make committed batches undecided again. */
  onStart(): void
  /** The signer is about to resume its work. This may make it non-voting for a while. */
  beforeResume(): void
  onConnected(signer: number): void
  onDisconnected(signer: number): void
  onMessage(from: number, message: Message): void
  onBatchArrived(batchId: Id): void
  onBatchCommitted(batch: Batch): void
  onBatchesExecuted(batchIds: readonly Id[]): void
}
