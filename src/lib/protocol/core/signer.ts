/**
 * A signer as a pure state machine, `step(event) → effects` (see `events-and-effects.ts`). This
 * file is responsible for the signer's lifecycle: restoring, starting, and stopping at the end of
 * an epoch or for a rollback. `assemble-signer.ts` creates the components that run the protocol,
 * and `message-handlers.ts` routes messages to them.
 */

import type { Id } from '../../base/bytes.js'
import { unreachable } from '../../base/errors.js'
import type { Certificate } from '../model/certificate.js'
import { batchIdOf, type Message } from '../model/message.js'
import { backgroundSlowdown } from '../model/wide-process.js'
import type { DurableRecord } from '../model/write-ahead-log-records.js'
import { type Components, createComponents } from './assemble-signer.js'
import type { Effect, Event, ExecutedBatch, Steppable } from './events-and-effects.js'
import type { Rollback } from './finality-interface.js'
import type { RestorableSummary } from './journal/execution-history-entries.js'
import type { Journal } from './journal/journal.js'
import { decodeSnapshot } from './journal/snapshot.js'
import { createHandlers, type Handlers, NON_SIGNER_MESSAGE_TYPES } from './message-handlers.js'
import { Backstop, type BackstopState } from './recovery/backstop.js'
import { IgnoredSigners } from './recovery/ignored-signers.js'
import { type CarriedArrival, SignerContext, type SignerOptions } from './shared-signer-state.js'
import { detectLossFromCertificate } from './state-loss/loss-detection.js'
import type { StateRecoveryProgress } from './state-loss/state-recovery.js'

export type { SignerOptions } from './shared-signer-state.js'

/** Unread frames need not lead to a step, so a wait that they hold back is checked this often. */
const UNREAD_CHECK_MS = 10

export class Signer implements Steppable {
  readonly takesGroups = true
  readonly #ctx: SignerContext
  /**
   * The signer's components. Tools such as `musig inspect` may read them but must not modify them.
   */
  readonly components: Components
  readonly #links: IgnoredSigners
  readonly #backstop: Backstop
  readonly #handlers: Handlers
  /** Whether this instance has stopped, because it must roll back or move to the next epoch. */
  #isStopped = false

  constructor(options: SignerOptions) {
    this.#ctx = new SignerContext(options)
    this.components = createComponents(this.#ctx, {
      onLogVerified: () => this.#resumeUndecided(),
      rollBack: (rollback) => this.#startOver(rollback),
      onStateRecovered: () => this.#onStateRecovered(),
      onForwarded: (coordinator, message) => this.#links.onMessage(coordinator, message),
    })
    this.#handlers = createHandlers(this.#ctx, this.components)
    this.#links = new IgnoredSigners(this.#ctx, {
      onConnected: (signer) => this.#onConnected(signer),
      onDisconnected: (signer) => this.#onDisconnected(signer),
      onMessage: (from, message) => this.#onMessage(from, message),
    })
    this.#backstop = new Backstop(this.#ctx, this.components.ballots, this.#links)
  }

  /** This signer's durable state. Callers must not modify it. */
  get journal(): Journal {
    return this.#ctx.journal
  }

  /** This signer's index in the current epoch's manifest, or −1 if it is not in the signer set. */
  get self(): number {
    return this.#ctx.self
  }

  /** Whether this node is in the signer set of the current epoch. */
  get isInSignerSet(): boolean {
    return this.#ctx.isInSignerSet
  }

  /**
   * Whether this signer has lost records and has not recovered yet. It then signs nothing. After
   * the recovery, `journal.isSuspended` tells whether it still waits for the next epoch.
   */
  get hasLostRecords(): boolean {
    return this.#ctx.hasLostRecords
  }

  /** Whether a retention period that this signer has missed would explain the loss (LOSS-28). */
  get isLossPresumed(): boolean {
    return this.#ctx.isLossPresumed
  }

  /** What recovery from state loss is still waiting for, or undefined if it is not in progress. */
  get stateRecoveryProgress(): StateRecoveryProgress | undefined {
    const { epochCheck, stateRecovery } = this.components
    if (this.journal.isSuspended && !this.hasLostRecords) return { stage: 'next-epoch', awaits: [], lacks: 0 }
    return [epochCheck, stateRecovery].find(({ isRunning }) => isRunning)?.state
  }

  /**
   * Whether this signer has restarted and is still verifying its log. It signs nothing until then.
   */
  get isVerifyingLog(): boolean {
    return this.#ctx.isVerifyingLog
  }

  /** With fair order: the unexecuted transactions, for the signer of the next epoch. */
  get arrivals(): CarriedArrival[] {
    return [...(this.components.fairProposer?.pool.arrivals ?? [])]
  }

  /** The current stall, whom this signer ignores, and whom it suspects. */
  get backstop(): BackstopState {
    return this.#backstop.state
  }

  /** For the attack strategy `withhold`: from now on, this signer signs no statement about a batch. */
  abstain(): void {
    this.#ctx.isAbstaining = true
  }

  ignores(signer: number): boolean {
    return this.#links.ignores(signer)
  }

  lacks(batchId: Id): boolean {
    return !this.journal.hasArrived(batchId)
  }

  /** The other signers whose links are open, including those that this signer ignores. */
  get linked(): ReadonlySet<number> {
    return this.#links.linked
  }

  /** The other signers to which this signer is connected, and that it does not ignore. */
  get connected(): ReadonlySet<number> {
    return this.#ctx.connected
  }

  /**
   * A missing batch that every connected signer has pruned, if there is one. In that case this
   * signer cannot catch up through log synchronization.
   */
  get unobtainableBatch(): Id | undefined {
    return this.components.logSync.unobtainableBatch
  }

  /**
   * Whether this signer must download a snapshot (state sync) because other signers have pruned
   * batches that it lacks. This applies only if the signer has no state worth keeping: either it
   * joined the cluster late and has signed nothing, or it has lost its records.
   */
  get needsSnapshot(): boolean {
    return this.components.logSync.prunedBy > 0 && this.isStateDisposable
  }

  /** Whether a snapshot may replace this signer's records. */
  get isStateDisposable(): boolean {
    const { journal, hasLostRecords, isInSignerSet, isRecoveringState, options } = this.#ctx
    const hasNothing = journal.logs.count === 0 && (hasLostRecords || !isInSignerSet)
    const isNewcomer = options.isFirstStore === true && !isInSignerSet && !hasLostRecords
    return isRecoveringState || hasNothing || isNewcomer
  }

  /**
   * Whether every other signer has reported holding the first `executed` batches of the local log.
   */
  isHeldByAll(executed: number): boolean {
    const { manifest, self } = this.#ctx
    return manifest.signers.every((_, signer) => signer === self || this.components.logSync.isHeldBy(signer, executed))
  }

  /**
   * Restores the snapshot that replaces pruned records. Call it before replaying later records.
   * Throws `BAD_ENCODING` if the snapshot is malformed.
   */
  restoreSnapshot(history: Iterable<RestorableSummary>, snapshot: Uint8Array): void {
    const decoded = decodeSnapshot(this.#ctx.manifest.clusterId, snapshot)
    this.journal.restore(history, decoded)
    if (this.journal.hasRejoined) this.#ctx.hasLostRecords = this.#ctx.isLossUnacknowledged
    // The snapshot came from another signer and does not contain the statements that this signer
    // has signed, so treat this signer's records as lost.
    else if (this.journal.stateSyncedCount > 0 && !decoded.isIntact) this.#ctx.hasLostRecords = true
  }

  /**
   * Replays the records written before a restart, oldest first. It may be called several times, but
   * only before the `start` event. Returns the executed batches in order, for the state machine.
   */
  restore(records: Iterable<DurableRecord>): ExecutedBatch[] {
    const executed: ExecutedBatch[] = []
    const { oneVote, arrivalKept } = this.#ctx.rules
    const kept = oneVote && arrivalKept ? records : simulateAmnesia([...records], oneVote)
    for (const record of kept) {
      if (record.type === 'loss') this.#ctx.hasLostRecords = true
      if (record.type === 'rejoin' || record.type === 'return' || record.type === 'recovered')
        this.#ctx.hasLostRecords = this.#ctx.isLossUnacknowledged
      if (record.type === 'forget')
        executed.length = Math.min(executed.length, Math.max(0, record.stands - this.journal.pruned))
      executed.push(...this.#ctx.journal.apply(record))
      if (record.type === 'certificate' || record.type === 'lock')
        detectLossFromCertificate(this.#ctx, record.certificate)
    }
    return executed
  }

  /**
   * Checks a certificate that was recorded outside `step` for signs of state loss: a signature by
   * this signer that is missing from this signer's records.
   */
  detectLoss(certificate: Certificate): void {
    detectLossFromCertificate(this.#ctx, certificate)
  }

  /** Whether something waits for a share, so that progress of the state machine calls for a `tick`. */
  get awaitsShare(): boolean {
    const { admission, proposer } = this.components
    return admission.gate?.isHolding === true || proposer.share?.isFull === true
  }

  get wakeAt(): number | undefined {
    if (this.#isStopped) return undefined
    const { timers, waits, now } = this.#ctx
    const waitEndsAt = this.awaitsUnreadFrames ? now + UNREAD_CHECK_MS : waits.next
    return waitEndsAt === undefined ? timers.next : Math.min(waitEndsAt, timers.next ?? waitEndsAt)
  }

  get awaitsUnreadFrames(): boolean {
    const { waits, now, unreadSince } = this.#ctx
    if (unreadSince === undefined || waits.next === undefined) return false
    return unreadSince < waits.next && waits.next <= now
  }

  step(event: Event): Effect[] {
    if (this.#isStopped) return []
    this.#ctx.now = Math.max(this.#ctx.now, event.now)
    const readsClock = event.type === 'tick' || event.type === 'message' || event.type === 'group'
    if (readsClock && event.time !== undefined) this.#ctx.setClock(event.time)
    this.#ctx.waitingSince = event.waitingSince
    this.#ctx.unreadSince = event.unreadSince
    this.#runTimers()
    this.#handleEvent(event)
    const { self } = this.#ctx
    for (let own = this.#ctx.takeOwnMessage(); own; own = this.#ctx.takeOwnMessage()) this.#receive(self, own)
    this.#backstop.watch()
    const rollback = this.components.finality.listener?.rollback
    if (rollback) this.#startOver(rollback)
    else if (this.components.epochTransition.isDue) this.#beginEpoch()
    return this.#ctx.takeEffects()
  }

  /** Runs timers and waits in the order of their due times, so that a timeout cannot overtake an earlier accept. */
  #runTimers(): void {
    const { timers, waits, heardUntil, now, waitingSince = now } = this.#ctx
    for (;;) {
      const [timerAt = Number.POSITIVE_INFINITY, waitAt = Number.POSITIVE_INFINITY] = [timers.next, waits.next]
      if (waitAt <= Math.min(timerAt, heardUntil)) waits.runNext()
      else if (timerAt <= Math.min(now, waitingSince)) timers.runNext()
      else return
    }
  }

  /** Stops this instance. The driver builds a new one from the records to run the next epoch. */
  #beginEpoch(): void {
    this.#isStopped = true
    this.#ctx.effect({ type: 'persist', record: { type: 'epoch' } })
    const transactions = [...this.components.proposer.waiting, ...this.arrivals.map(({ transaction }) => transaction)]
    this.#ctx.effect({ type: 'next-epoch', transactions })
  }

  #handleEvent(event: Event): void {
    const { proposer, fairProposer, readBarrier, peerService } = this.components
    switch (event.type) {
      case 'start':
        this.#ctx.setClock(event.time ?? 0)
        this.#ctx.heldMemory.signersInProcess = event.signersInProcess ?? 1
        this.#ctx.slowdown = backgroundSlowdown(event.signersInProcess ?? 1)
        return this.#start()
      case 'submit':
        this.#ctx.setClock(event.time)
        this.#ctx.isSaturated = event.isSaturated === true
        if (fairProposer) fairProposer.submit(event.requests, event.isSentToAll)
        else proposer.submit(event.requests, event.isCarriedOver)
        return this.components.renewal.hurry()
      case 'withdraw':
        return proposer.withdraw(event.txIds)
      case 'level':
        return readBarrier.wait(event)
      case 'message':
        return this.#links.onMessage(event.from, event.message)
      case 'ignore':
        return this.#backstop.mute(event.signer, event.durationMs)
      case 'non-voting':
        this.#ctx.nonVoting = event.signers
        this.#links.setNonVoting(event.signers)
        return this.#backstop.onLinkChanged()
      case 'connected':
        if (peerService.isPeer(event.signer)) return
        this.#links.onConnected(event.signer)
        return this.#backstop.onLinkChanged()
      case 'disconnected':
        if (peerService.isPeer(event.signer)) return peerService.onDisconnected(event.signer)
        this.#links.onDisconnected(event.signer)
        return this.#backstop.onLinkChanged()
      case 'group':
        for (const part of event.events) this.#handleEvent(part)
        return
      case 'signed':
      case 'verified':
      case 'sent':
        return this.#ctx.onTaskResult(event)
      case 'tick':
        this.components.admission.gate?.recheck()
        return proposer.share?.recheck()
      default:
        return unreachable(event)
    }
  }

  #onMessage(from: number, message: Message): void {
    const { peerService, crossEpochMessages, certificates, gossip, finality } = this.components
    if (peerService.isPeer(from)) return peerService.receive(from, message)
    this.#ctx.heardAt.set(from, this.#ctx.now)
    this.#receive(from, message)
    // The handlers do not get the batches of earlier epochs.
    if (message.type === 'have') finality.listener?.onMessage(from, message)
    // Do not inspect old batches for evidence while catching up. Other signers inspected them when
    // they were new.
    const isHistory = message.type === 'have' && certificates.isFarBehind
    if (this.isInSignerSet && !crossEpochMessages.isForOtherEpoch(message) && !isHistory) gossip.receive(from, message)
  }

  #onConnected(signer: number): void {
    const { certificates, rounds, finality, ballots, attestations } = this.components
    this.#ctx.onConnected(signer)
    for (const component of [certificates.missing, rounds, finality.listener, ballots, attestations])
      component?.onConnected(signer)
    this.components.readBarrier.onConnected(signer)
    this.components.epochTransition.announceTo(signer)
    if (this.isInSignerSet) this.components.gossip.onConnected(signer)
    this.components.logSync.compareWith(signer)
  }

  #onDisconnected(signer: number): void {
    const { logSync, attestations, finality, ballots, rounds } = this.components
    this.#ctx.onDisconnected(signer)
    for (const component of [logSync, attestations, finality.listener, ballots, rounds])
      component?.onDisconnected(signer)
  }

  #start(): void {
    const { finality, rounds, ballots, epochTransition, certificates, logSync, stateRecovery } = this.components
    this.#links.start()
    rounds.start()
    finality.listener?.onStart()
    for (const batchId of this.journal.undecided) ballots.restartProgressTimer(batchId)
    finality.listener?.beforeResume()
    epochTransition.announceReconfiguration()
    certificates.resumeFetching()
    finality.commitStored()
    this.#resumeUndecided()
    logSync.start()
    this.components.epochCheck.begin()
    stateRecovery.begin()
    this.components.fairProposer?.start()
    this.components.renewal.poll()
  }

  /** Asks for the next epoch. Unless the signer must wait for it, it resumes as after a restart. */
  #onStateRecovered(): void {
    this.#ctx.hasLostRecords = false
    this.components.renewal.poll()
    if (this.journal.isSuspended) return
    for (const { batch, vote } of this.journal.unexecutedBatches())
      if (vote) this.components.rounds.onVoteSigned(batch.id)
    this.#resumeUndecided()
  }

  /** Resumes work on the undecided batches, unless log verification is still in progress. */
  #resumeUndecided(): void {
    if (this.#ctx.isVerifyingLog) return
    for (const batchId of [...this.journal.undecided]) {
      this.components.voter.tryVote(batchId)
      // The batch was already in flight before the restart, so it does not get a full timeout
      // again.
      this.components.ballots.shortenTimeout(batchId)
    }
    this.components.rounds.onSigningResumed()
    this.components.ballots.onSigningResumed()
    this.components.proposer.resume()
    this.components.epochCloser.onChange()
  }

  /** Records a rollback and stops this instance. The driver builds a new one from the records. */
  #startOver({ reason, validBatches }: Rollback): void {
    if (this.#isStopped) return
    this.#isStopped = true
    const discarded = this.journal.logs.count - validBatches
    this.#ctx.persist({ type: 'forget', stands: validBatches })
    this.#ctx.effect({
      type: 'start-over',
      reason: `${reason}; this signer rolls back ${discarded} of its executed batches and adopts the other signers’ log`,
    })
  }

  #receive(from: number, message: Message): void {
    // Ignore messages about a pruned batch. No signer needs help with that batch, because a batch
    // is pruned only after every signer has reported holding it, or after its epoch has ended.
    if (this.journal.prunedBatchOf(batchIdOf(message) ?? '')) return
    if (
      this.components.crossEpochMessages.handle(from, message) ||
      (!this.#ctx.isInSignerSet && !NON_SIGNER_MESSAGE_TYPES.has(message.type))
    )
      return
    const handle = this.#handlers[message.type] as (from: number, message: Message) => void
    handle(from, message)
  }
}

/**
 * For tests only: returns the records with the arrival order reversed, and optionally without
 * votes.
 */
function simulateAmnesia(records: DurableRecord[], keepsVotes: boolean): DurableRecord[] {
  const batches = records.filter((record) => record.type === 'batch').reverse()
  return [...batches, ...records.filter((record) => record.type !== 'batch' && (keepsVotes || record.type !== 'vote'))]
}
