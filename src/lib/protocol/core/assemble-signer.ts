/**
 * Creates a signer's components and connects them. Each component receives the lower-layer
 * components that it needs. This file also fixes the order in which the components are notified
 * when a batch arrives, is committed or is executed.
 */

import type { CoordinatorMessage } from '../model/message.js'
import { BatchProposer } from './batching/batch-proposer.js'
import { Gossip } from './evidence/gossip.js'
import { FairProposer } from './fair/fair-proposer.js'
import { Certificates } from './finality/handle-incoming-certificates.js'
import { ImmediateFinality } from './finality/immediate-finality.js'
import type { Finality, Rollback } from './finality-interface.js'
import { GuardedFinality } from './guard/guarded-finality.js'
import { EpochCloser } from './membership/close-epoch.js'
import { CrossEpochMessages } from './membership/cross-epoch-messages.js'
import { EpochTransition } from './membership/epoch-transition.js'
import { AutomaticRenewal } from './membership/start-garbage-collection-epochs.js'
import { Ballots } from './recovery/ballots.js'
import { Coordinator } from './recovery/coordinator.js'
import { BallotForwarder } from './recovery/forward-along-tree.js'
import { ResponseAggregator } from './recovery/sum-along-tree.js'
import { Acceptor } from './round/acceptor.js'
import { Rounds } from './round/aggregation-tree-rounds.js'
import { Justifications } from './round/justifications.js'
import { PeerService } from './serve-peer-requests.js'
import { SignerContext, type SignerOptions } from './shared-signer-state.js'
import { StateRecoveryResponder } from './state-loss/answer-state-recovery-requests.js'
import { EpochCheck } from './state-loss/epoch-check.js'
import { detectLossFromCertificate } from './state-loss/loss-detection.js'
import { StateRecovery } from './state-loss/state-recovery.js'
import { AdaptiveTimeouts } from './sync/adaptive-timeouts.js'
import { CertificateAttestations } from './sync/confirm-certificates-with-other-signers.js'
import { LogSync } from './sync/log-sync.js'
import { ReadBarrier } from './sync/read-barrier.js'
import { BatchAdmission } from './voting/batch-admission.js'
import { ChainLimiter } from './voting/chain-limiter.js'
import { HoldUpMeter } from './voting/hold-up-meter.js'
import { Voter } from './voting/voter.js'
import { FenceConditions } from './voting/when-to-vote-on-reconfiguration.js'

/** Callbacks through which components report recovery results to the signer. */
interface RecoveryCallbacks {
  /** Verification after a restart confirmed the local log. The signer may sign again. */
  onLogVerified(): void
  /** The local log conflicts with the cluster's. */
  rollBack(rollback: Rollback): void
  /** The recovery from a loss of records is complete. */
  onStateRecovered(): void
  /** Other signers have forwarded this message of a ballot's coordinator. */
  onForwarded(coordinator: number, message: CoordinatorMessage): void
}

/** The components to which a signer routes its events and messages. */
export interface Components {
  admission: BatchAdmission
  voter: Voter
  finality: Finality
  attestations: CertificateAttestations
  logSync: LogSync
  certificates: Certificates
  justifications: Justifications
  rounds: Rounds
  forwarder: BallotForwarder
  aggregator: ResponseAggregator
  coordinator: Coordinator
  ballots: Ballots
  adaptiveTimeouts: AdaptiveTimeouts
  readBarrier: ReadBarrier
  gossip: Gossip
  epochCheck: EpochCheck
  stateRecovery: StateRecovery
  stateRecoveryResponder: StateRecoveryResponder
  peerService: PeerService
  proposer: BatchProposer
  /** Absent unless the cluster has fair order. */
  fairProposer: FairProposer | undefined
  epochCloser: EpochCloser
  renewal: AutomaticRenewal
  epochTransition: EpochTransition
  crossEpochMessages: CrossEpochMessages
}

export function createComponents(
  ctx: SignerContext,
  { onLogVerified, rollBack, onStateRecovered, onForwarded }: RecoveryCallbacks,
): Components {
  const fenceConditions = new FenceConditions(ctx)
  const voter = new Voter(ctx, fenceConditions)
  const limiter = new ChainLimiter(ctx)
  const admission = new BatchAdmission(ctx, voter, limiter)
  const holdUps = ctx.options.rootShares && new HoldUpMeter(ctx, ctx.options.rootShares, voter)
  const attestations = new CertificateAttestations(ctx)
  const logSync = new LogSync(ctx, ctx.self, {
    missing: (ids) => attestations.requestAttestations(ids),
    stalled: () => attestations.stopWaiting(),
  })
  const certificates = new Certificates(ctx, admission, limiter, attestations, logSync)
  const justifications = new Justifications(ctx, certificates)
  const acceptor = new Acceptor(ctx, voter, certificates, fenceConditions, justifications)
  const rounds = new Rounds(ctx, admission, voter, acceptor, certificates)
  const aggregator = new ResponseAggregator(ctx, certificates, (known, sums) => coordinator.onSums(known, sums))
  const forwarder = new BallotForwarder(ctx, certificates, aggregator, onForwarded)
  const coordinator: Coordinator = new Coordinator(ctx, certificates, forwarder, justifications)
  const ballots = new Ballots(ctx, acceptor, certificates, coordinator, aggregator, justifications)
  const adaptiveTimeouts = new AdaptiveTimeouts(ctx)
  const readBarrier = new ReadBarrier(ctx, {
    isExecuted: (batchId) => ctx.journal.isExecuted(batchId),
    heightOf: (key) => ctx.journal.logs.acrossRestarts.heightOf(key),
    isVotingSigner: () => !ctx.isNonVoting,
    onBehind: (signer) => logSync.catchUpFrom(signer),
    fetchBatches: (ids, candidates) => certificates.missing.request(ids, candidates),
  })
  const gossip = new Gossip(ctx)
  const stateRecovery = new StateRecovery(ctx, certificates, logSync, admission, onStateRecovered)
  const stateRecoveryResponder = new StateRecoveryResponder(ctx, gossip, rounds, coordinator, aggregator)
  const peerService = new PeerService(ctx, certificates)
  const proposer = new BatchProposer(ctx, admission, voter, rounds)
  const fairProposer = ctx.manifest.order === 'fair' ? new FairProposer(ctx, proposer, adaptiveTimeouts) : undefined
  const epochCloser = new EpochCloser(ctx, fenceConditions, voter, certificates)
  const epochTransition = new EpochTransition(ctx)
  const crossEpochMessages = new CrossEpochMessages(ctx, admission, certificates, logSync, epochTransition)
  const finality: Finality = ctx.isGuarded
    ? new GuardedFinality(ctx, { voter, attestations, logSync, certificates, ballots, onLogVerified, rollBack })
    : new ImmediateFinality(ctx, certificates)
  ctx.finality = finality
  const { detector } = gossip
  ctx.upcalls = { rounds, ballots, certificates, logSync, detector, pool: fairProposer?.pool }
  ctx.events = {
    onBatchArrived(batch) {
      for (const component of [limiter, holdUps, voter, proposer]) component?.onBatchArrived(batch)
      adaptiveTimeouts.startProbing()
      ballots.restartProgressTimer(batch.id)
      // Copies of a fence are admitted until one fence is decided, so that must not take long.
      const { fences } = ctx.journal
      if (fences.length > 1) for (const fenceId of fences) ballots.onBlocking(fenceId)
      finality.listener?.onBatchArrived(batch.id)
      for (const component of [certificates.missing, logSync, readBarrier, detector]) component.onBatchArrived(batch.id)
      epochCloser.onChange()
    },
    onSlowPath(batchId) {
      for (const component of [voter, proposer, holdUps]) component?.onSlowPath(batchId)
      // A fence postpones no votes, and may have to wait long for the batches before it.
      if (!ctx.journal.fences.includes(batchId)) ballots.onBlocking(batchId)
    },
    onUncontestedOrder: (batchId) => proposer.onUncontestedOrder(batchId),
    onCertificateSeen(certificate) {
      detectLossFromCertificate(ctx, certificate)
      admission.gate?.onCertificateSeen(certificate.batchId)
    },
    onBatchCommitted(batch, certificate, from, isOld) {
      const { id } = batch
      ballots.onBatchCommitted(id)
      rounds.onBatchCommitted(certificate, from, isOld)
      forwarder.onBatchCommitted(certificate, from)
      for (const component of [voter, logSync, attestations, proposer]) component.onBatchCommitted(id)
      finality.listener?.onBatchCommitted(batch)
      epochCloser.onChange()
    },
    onBatchesExecuted(executed) {
      const ids = executed.map(({ batch }) => batch.id)
      for (const batch of executed) holdUps?.onBatchOrdered(batch)
      proposer.onBatchesExecuted(executed)
      for (const component of [limiter, voter, finality.listener, certificates]) component?.onBatchesExecuted(ids)
      peerService.onBatchesExecuted(executed)
      readBarrier.onBatchesExecuted(ids)
      fairProposer?.onBatchesExecuted(executed)
      if (ids.includes(ctx.journal.closingReconfiguration ?? '')) epochTransition.announceReconfiguration()
    },
  }
  return {
    admission,
    voter,
    finality,
    attestations,
    logSync,
    certificates,
    justifications,
    rounds,
    forwarder,
    aggregator,
    coordinator,
    ballots,
    adaptiveTimeouts,
    readBarrier,
    gossip,
    epochCheck: new EpochCheck(ctx, certificates, logSync, onStateRecovered),
    stateRecovery,
    stateRecoveryResponder,
    peerService,
    proposer,
    fairProposer,
    epochCloser,
    renewal: new AutomaticRenewal(ctx, proposer),
    epochTransition,
    crossEpochMessages,
  }
}

/** Returns the state of a signer that never runs, for tools that evaluate messages as it would. */
export function createIdleContext(options: SignerOptions): SignerContext {
  const ctx = new SignerContext(options)
  createComponents(ctx, { onLogVerified() {}, rollBack() {}, onStateRecovered() {}, onForwarded() {} })
  return ctx
}
