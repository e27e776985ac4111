/**
 * Runs recovery ballots 1, 2, … for batches that make no progress (protocol/recovery.md,
 * *Recovery*). This file is responsible for progress timeouts, for joining ballots, and for
 * responding to a ballot's coordinator. `coordinator.ts` and `refusals.ts` implement the
 * coordinator, and `acceptor.ts` makes promises and accepts proposed values.
 */

import { type Id, uint32, utf8 } from '../../../base/bytes.js'
import { getOrAdd } from '../../../base/collections.js'
import { invariant } from '../../../base/errors.js'
import { digestOf } from '../../../base/hash.js'
import type { Order } from '../../model/certificate.js'
import { type Lock, validateLock } from '../../model/lock.js'
import { type MessageOf, makeAcceptMessage } from '../../model/message.js'
import {
  MAX_BALLOT,
  orderPhaseOf,
  prepareDigest,
  timeoutDigest,
  type ValuePhase,
} from '../../model/signed-statement-digests.js'
import type { Certificates } from '../finality/handle-incoming-certificates.js'
import { type KnownBatch, lastAcceptOf } from '../journal/batch-state.js'
import type { Acceptor } from '../round/acceptor.js'
import type { Justifications } from '../round/justifications.js'
import type { BallotUpcalls, SignerContext } from '../shared-signer-state.js'
import { BallotTree, takesTree } from './ballot-tree.js'
import type { Coordinator, Timeout } from './coordinator.js'
import { EarlyRecovery } from './early-recovery.js'
import { RecoveryWindow } from './recovery-window.js'
import { Refusals } from './refusals.js'
import type { ResponseAggregator } from './sum-along-tree.js'
import { hasEnoughTimeouts } from './timeout-proof.js'

/** A signer's in-memory recovery state for one batch. */
class RecoveryState {
  /**
   * For each signer, the highest ballot that the signer has requested with a TIMEOUT message, and
   * the signature on that message.
   */
  readonly timeouts = new Map<number, Timeout>()
  /** The highest ballot that this signer has requested with TIMEOUT. */
  requestedBallot = 0
  /** The last ballot of this signer that a quorum has requested, and since when. */
  support: { ballot: number; since: number } | undefined
  /** The number of times this signer timed out on the batch. Each timeout doubles the next wait. */
  attempts = 0
  /** When the commit of an earlier batch first restarted the progress timeout. */
  firstExcusedAt: number | undefined
  /** The highest ballot whose ORDER has restarted the progress timeout, or −1 if there is none. */
  lastOrderedBallot = -1
  /**
   * The ballot of the last ORDER message that this signer rejected, or −1 if it has rejected none.
   */
  lastRejectedBallot = -1
}

/**
 * The shortened progress timeout that applies once a quorum is connected again, as a fraction of
 * `hopTimeoutMs`. A few round trips suffice, because all signers already hold the batch.
 */
const QUICK_RETRY_HOPS = 1 / 4
/**
 * The time that a refusal leaves to the running ballot of another batch, in the same unit: the waits
 * for promises and for justifications, and the accepts (NACK-8).
 */
const BALLOT_HOPS = 3

export class Ballots implements BallotUpcalls {
  readonly refusals: Refusals
  readonly #early: EarlyRecovery
  readonly #window: RecoveryWindow
  readonly #recoveries = new Map<Id, RecoveryState>()
  /** For each batch, a callback that handles its latest PREPARE once this signer may sign again. */
  readonly #deferredPrepares = new Map<Id, () => void>()

  constructor(
    private readonly ctx: SignerContext,
    private readonly acceptor: Acceptor,
    private readonly certificates: Certificates,
    private readonly coordinator: Coordinator,
    private readonly aggregator: ResponseAggregator,
    private readonly justifications: Justifications,
  ) {
    this.refusals = new Refusals(ctx, this, certificates, justifications)
    this.#early = new EarlyRecovery(ctx, this)
    this.#window = new RecoveryWindow(ctx, (batchId) => this.#onProgressTimeout(batchId))
  }

  /** Whether enough signers have requested a ballot for it to start. */
  isRecovering(batchId: Id): boolean {
    const requests = this.#recoveries.get(batchId)?.timeouts.size ?? 0
    return requests > this.ctx.byzantineBound || Boolean(this.ctx.journal.get(batchId)?.promised)
  }

  hasQuorumTimedOut(batchId: Id): boolean {
    return (this.#recoveries.get(batchId)?.timeouts.size ?? 0) >= this.ctx.manifest.quorum
  }

  /** Whether this signer may be too far behind to use the certificate of a batch. */
  isBehindOn(batchId: Id): boolean {
    return this.certificates.isFarBehind || this.certificates.awaitsHistory(batchId)
  }

  hasValidOrder(batchId: Id): boolean {
    return (this.#recoveries.get(batchId)?.lastOrderedBallot ?? -1) >= 0
  }

  onBlocking(batchId: Id, isPredecessor = false): void {
    this.#early.onBlocking(batchId, isPredecessor)
  }

  /** Returns the highest ballot that this signer has requested or promised for a batch, or 0. */
  ballotOf(batchId: Id): number {
    return Math.max(this.requestedBallotOf(batchId), this.ctx.journal.get(batchId)?.promised ?? 0)
  }

  hasBegun(batchId: Id, ballot: number): boolean {
    const recovery = this.#recoveries.get(batchId)
    const promised = this.ctx.journal.get(batchId)?.promised ?? 0
    return promised >= ballot || (recovery !== undefined && this.#isSupported(recovery, ballot))
  }

  requestedBallotOf(batchId: Id): number {
    return this.#recoveries.get(batchId)?.requestedBallot ?? 0
  }

  ownTimeoutOf(batchId: Id): Timeout | undefined {
    return this.#recoveries.get(batchId)?.timeouts.get(this.ctx.self)
  }

  /**
   * Starts or restarts the progress timeout of an undecided batch. When it expires, this signer
   * requests a recovery ballot.
   */
  restartProgressTimer(batchId: Id): void {
    const { manifest, self } = this.ctx
    const attempts = this.#recoveries.get(batchId)?.attempts ?? 0
    const jitter = (digestOf(utf8(batchId), uint32(self), uint32(attempts))[0] ?? 0) / 1024
    const delayMs = manifest.timing.recoveryTimeoutMs * (1 + jitter)
    this.ctx.setAdaptiveTimer(
      `progress ${batchId}`,
      delayMs,
      () => this.#onProgressTimeout(batchId),
      2 ** Math.min(attempts, 4),
    )
    this.#early.restartWait(batchId)
    this.#window.onTimerStarted(batchId)
    if (attempts === 0 && this.#isLikelyToFail(batchId)) this.shortenTimeout(batchId, QUICK_RETRY_HOPS)
    // With fair order, every later transaction waits for this batch, so a root could censor by
    // stalling it.
    if (attempts === 0 && manifest.order === 'fair') this.shortenTimeout(batchId)
  }

  /**
   * Whether the batch's current ballot is likely to fail, because the coordinator is disconnected
   * or this signer rejected the coordinator's ORDER message.
   */
  #isLikelyToFail(batchId: Id): boolean {
    const { journal, connected, manifest, self } = this.ctx
    const ballot = this.ballotOf(batchId)
    if (this.#recoveries.get(batchId)?.lastRejectedBallot === ballot) return true
    const batch = connected.size < manifest.n - 1 ? journal.get(batchId)?.batch : undefined
    if (!batch) return false
    const coordinator = this.ctx.coordinatorOf(batch, ballot)
    return coordinator !== self && !connected.has(coordinator)
  }

  /** Shortens the timeouts of the batches whose current coordinator has just disconnected. */
  onDisconnected(signer: number): void {
    for (const batchId of this.ctx.journal.undecided) {
      const known = this.ctx.journal.get(batchId)
      if (!known || this.ctx.coordinatorOf(known.batch, this.ballotOf(batchId)) !== signer) continue
      this.shortenTimeout(batchId)
      this.#early.onCoordinatorGone(batchId)
    }
    this.coordinator.onDisconnected()
  }

  /**
   * Resends this signer's TIMEOUT, PREPARE and ORDER messages to a newly connected signer.
   *
   * If this connection restores a quorum, the progress timeouts are also reset. They kept doubling
   * while the quorum was missing, and are now shortened to just enough time for the resent messages
   * to take effect.
   */
  onConnected(signer: number): void {
    const { journal, connected, manifest, self } = this.ctx
    const makesQuorum = connected.size + 1 === manifest.quorum
    for (const batchId of journal.undecided) {
      const recovery = this.#recoveries.get(batchId)
      const wanted = recovery?.timeouts.get(self)
      if (wanted) this.ctx.send(signer, { type: 'timeout', batchId, ...wanted })
      if (!recovery || recovery.attempts === 0 || !makesQuorum) continue
      recovery.attempts = 0
      this.shortenTimeout(batchId, QUICK_RETRY_HOPS)
    }
    this.coordinator.onConnected(signer)
  }

  /**
   * Called when this signer may sign again after recovery from state loss or log verification. It
   * responds to the deferred PREPARE messages and joins the ballots that other signers requested.
   */
  onSigningResumed(): void {
    for (const respond of this.#deferredPrepares.values()) respond()
    this.#deferredPrepares.clear()
    for (const batchId of [...this.ctx.journal.undecided]) {
      const known = this.ctx.journal.get(batchId)
      const recovery = this.#recoveries.get(batchId)
      const supported = recovery ? this.#highestSupportedBallot(recovery) : 0
      if (known && recovery && supported > Math.max(recovery.requestedBallot, known.promised))
        this.requestBallot(known, supported)
    }
  }

  /**
   * Returns the highest ballot b that at least one honest signer wants to reach. That is the case
   * when more signers than may be Byzantine have requested b or a higher ballot.
   */
  #highestSupportedBallot({ timeouts }: RecoveryState): number {
    return [...timeouts.values()].map(({ ballot }) => ballot).sort((a, b) => b - a)[this.ctx.byzantineBound] ?? 0
  }

  /**
   * Moves a batch's progress timeout earlier, but never later. If this method could postpone the
   * timeout, a coordinator could delay recovery indefinitely by reconnecting repeatedly or by
   * sending ORDER messages that are rejected.
   */
  shortenTimeout(batchId: Id, hops = 1): void {
    const { timers, now, manifest, timeoutFactor: slowness } = this.ctx
    const waitMs = hops * slowness * manifest.timing.hopTimeoutMs
    timers.setIfEarlier(`progress ${batchId}`, now + waitMs, () => this.#onProgressTimeout(batchId))
  }

  /**
   * Restarts a batch's progress timeout when a valid ORDER message arrives. This happens at most
   * once per ballot, even if the coordinator resends the message.
   */
  onProgress(batchId: Id, ballot: number): void {
    const recovery = this.#recoveryOf(batchId)
    if (ballot <= recovery.lastOrderedBallot) return
    recovery.lastOrderedBallot = ballot
    this.restartProgressTimer(batchId)
  }

  /**
   * Shortens the batch's progress timeout after this signer rejected an ORDER message, because the
   * ballot may fail.
   *
   * `others` are the conflicting batches that the proposed value would leave unordered relative to
   * this batch. Their timeouts are shortened too. The reason is that the proposed value can no
   * longer change if many signers have accepted it, and then only new ballots for the conflicting
   * batches can resolve the conflict.
   */
  onOrderRejected(batchId: Id, ballot: number, others: Iterable<Id>): void {
    this.#recoveryOf(batchId).lastRejectedBallot = ballot
    this.shortenTimeout(batchId)
    this.shortenTimeouts(others)
  }

  /** Shortens the progress timeouts of the batches that have caused a refusal. */
  shortenTimeouts(batchIds: Iterable<Id>): void {
    const { journal, manifest } = this.ctx
    const ballotHops = BALLOT_HOPS + this.ctx.acceptDelayMs / manifest.timing.hopTimeoutMs
    for (const batchId of batchIds)
      if (journal.undecided.has(batchId)) this.shortenTimeout(batchId, this.ballotOf(batchId) > 0 ? ballotHops : 1)
  }

  /**
   * When a batch commits, restarts the progress timeouts of the conflicting batches that arrived
   * after it, because votes on those batches may have been waiting for this commit. Batches that
   * arrived earlier keep their timeouts, so that a stream of new batches cannot keep an old batch
   * from timing out.
   */
  onBatchCommitted(batchId: Id): void {
    const { journal, now, manifest, timeoutFactor } = this.ctx
    // Byzantine signers can hold hundreds of earlier batches back, and have them decided one by one.
    const excuseMs = 4 * timeoutFactor * manifest.timing.recoveryTimeoutMs
    for (const other of journal.pendingOn(journal.get(batchId)?.batch.keys ?? [])) {
      const known = journal.get(other)
      if (!known || known.committed || !known.frozen.pending.includes(batchId)) continue
      const recovery = this.#recoveryOf(other)
      recovery.firstExcusedAt ??= now
      if (now - recovery.firstExcusedAt <= excuseMs) this.restartProgressTimer(other)
    }
    this.ctx.timers.clear(`progress ${batchId}`)
    this.#early.onBatchCommitted(batchId)
    this.#window.onBatchCommitted(batchId)
    this.refusals.onBatchCommitted(batchId)
    const { assistance } = this.ctx.finality
    if (assistance) assistance.retain(batchId)
    else this.discard(batchId)
  }

  discard(batchId: Id): void {
    this.#recoveries.delete(batchId)
    this.#deferredPrepares.delete(batchId)
    this.ctx.timers.clear(`timeout ${batchId}`)
    this.justifications.discard(batchId)
    this.acceptor.discard(batchId)
    this.coordinator.discardAttempt(batchId)
  }

  #recoveryOf(batchId: Id): RecoveryState {
    return getOrAdd(this.#recoveries, batchId, () => new RecoveryState())
  }

  #onProgressTimeout(batchId: Id): void {
    const { journal, timers, now, finality } = this.ctx
    const known = journal.get(batchId)
    if (!known || known.committed || !this.#window.admits(batchId)) return
    const dueAt = this.#prepareDueAt(known)
    if (now < dueAt) return timers.set(`progress ${batchId}`, dueAt, () => this.#onProgressTimeout(batchId))
    finality.recovery?.onProgressTimeout(known)
    this.#recoveryOf(batchId).attempts++
    this.restartProgressTimer(batchId)
    finality.recovery?.voteLate(known)
    // A non-voting signer cannot request a ballot, so it asks the others for the batch's outcome.
    if (!this.ctx.maySign(known)) return finality.requestOutcome(known)
    this.requestNextBallot(known)
  }

  /** Returns until when the PREPARE of the requested ballot may be on its way, or 0 (TIMEOUT-15). */
  #prepareDueAt({ batch, promised }: KnownBatch): number {
    const { connected, self, manifest, timeoutFactor } = this.ctx
    const { support, requestedBallot } = this.#recoveryOf(batch.id)
    if (support?.ballot !== requestedBallot || promised >= requestedBallot) return 0
    const coordinator = this.ctx.coordinatorOf(batch, requestedBallot)
    if (coordinator !== self && !connected.has(coordinator)) return 0
    return support.since + timeoutFactor * manifest.timing.hopTimeoutMs
  }

  /**
   * Whether a quorum has requested a ballot or a higher one, so that all honest signers will join
   * it (TIMEOUT-3). With fewer, Byzantine signers could hurry one honest signer through the ballots
   * alone. Its requests would let them start each of their own ballots just before the timers of
   * the others expire, and no honest coordinator would ever get a turn.
   */
  #isSupported({ timeouts }: RecoveryState, ballot: number): boolean {
    const supporters = [...timeouts.values()].filter((timeout) => timeout.ballot >= ballot).length
    return supporters >= this.ctx.manifest.quorum
  }

  requestNextBallot(known: KnownBatch): void {
    const recovery = this.#recoveryOf(known.batch.id)
    const current = Math.max(recovery.requestedBallot, known.promised)
    const hasHadChance = known.promised >= current || this.#isSupported(recovery, current)
    this.requestBallot(known, hasHadChance ? current + 1 : current)
  }

  /** Sends TIMEOUT. `isGivingUp` means that this signer abandons the ballot that it coordinates. */
  requestBallot(known: KnownBatch, next: number, isGivingUp = false): void {
    if (!this.ctx.maySign(known)) return
    // Cap the ballot number so that it can always be encoded. The cap matters in a cluster that
    // tolerates no Byzantine signer under asynchrony (f_a = 0), where a single signer can make the
    // others join an arbitrarily high ballot.
    const ballot = Math.min(next, MAX_BALLOT)
    const { manifest, events, finality } = this.ctx
    const recovery = this.#recoveryOf(known.batch.id)
    invariant(ballot >= recovery.requestedBallot, 'a signer never returns to a lower ballot')
    const isRepeated = ballot === recovery.requestedBallot
    recovery.requestedBallot = ballot
    this.#early.restartWait(known.batch.id)
    // Otherwise the batch's turn would interrupt the ballot that this signer joins now.
    if (this.#window.isWaiting(known.batch.id)) this.restartProgressTimer(known.batch.id)
    if (known.committed) finality.assistance?.onOwnRequest(known.batch.id)
    else events.onSlowPath(known.batch.id)
    const signature = this.ctx.sign(timeoutDigest(manifest, known.batch.id, ballot))
    const message = { type: 'timeout', batchId: known.batch.id, ballot, signature } as const
    this.ctx.timers.clear(`timeout ${known.batch.id}`)
    if (isRepeated || isGivingUp || !takesTree(this.ctx, ballot)) this.ctx.sendAll(message)
    else this.#sendUpTheTreeFirst(known, message)
  }

  /**
   * Sends a TIMEOUT up the ballot's tree, and to all signers only if no PREPARE follows. The
   * other signers need the message only if the coordinator is faulty or too few have timed out.
   */
  #sendUpTheTreeFirst(known: KnownBatch, message: MessageOf<'timeout'>): void {
    const { batch } = known
    const { self, connected, manifest } = this.ctx
    const coordinator = this.ctx.coordinatorOf(batch, message.ballot)
    if (coordinator !== self && !connected.has(coordinator)) return this.ctx.sendAll(message)
    this.ctx.send(self, message)
    this.aggregator.sendTimeout(known, message)
    const waitMs = new BallotTree(this.ctx, batch).roundTripMs + manifest.timing.hopTimeoutMs
    this.ctx.setAdaptiveTimer(`timeout ${batch.id}`, waitMs, () => {
      if (known.promised < message.ballot) this.ctx.sendAll(message)
    })
  }

  /**
   * Handles another signer's request for a recovery ballot. This signer joins the ballot once more
   * signers have requested it than may be Byzantine. If this signer holds a certificate for the
   * batch, it sends the certificate to the requester.
   */
  onTimeout(from: number, message: MessageOf<'timeout'>): void {
    const { batchId, ballot, signature } = message
    const { journal, events, finality } = this.ctx
    const known = journal.get(batchId)
    if (!known) return void this.certificates.fetchFromHolder(batchId, from, () => this.onTimeout(from, message))
    if (from !== this.ctx.self) this.certificates.sendCertificate(from, known)
    if (this.ctx.isDone(known)) return
    finality.assistance?.repeatRequest(from, known, ballot)
    const wants = this.#recoveries.get(batchId)?.timeouts.get(from)?.ballot ?? 0
    if (wants === ballot) this.coordinator.resendPrepare(from, batchId, ballot)
    // Ignore outdated and repeated requests for a ballot. The exception is a repeated request about
    // a batch that this signer has finalized: this signer limits how often it helps with such a
    // batch, and may have declined the first request.
    if (ballot === 0 || wants > ballot || (wants === ballot && !known.committed)) return
    // Only the ballot's coordinator verifies the signature on a TIMEOUT message, because only the
    // coordinator forwards that signature as proof. Other signers rely on the authenticated
    // connection to identify the sender.
    const isCoordinator = this.ctx.coordinatorOf(known.batch, ballot) === this.ctx.self
    const timeout = { ballot, signature }
    if (isCoordinator && !this.coordinator.mayKeepTimeout(from, batchId, timeout)) return
    const recovery = this.#recoveryOf(batchId)
    recovery.timeouts.set(from, timeout)
    const { requestedBallot } = recovery
    if (recovery.support?.ballot !== requestedBallot && this.#isSupported(recovery, requestedBallot))
      recovery.support = { ballot: requestedBallot, since: this.ctx.now }
    // A TIMEOUT for a committed batch only extends the retention of its recovery state.
    if (known.committed) finality.assistance?.retain(batchId)
    else events.onSlowPath(batchId)
    const supported = this.#highestSupportedBallot(recovery)
    // A coordinator gives up its ballot by sending TIMEOUT for the next ballot. That single message
    // is enough for this signer to request the next ballot too. In ballot 0, this signer must also
    // have rejected the coordinator's ORDER message, so that a batch's proposer (root signer)
    // cannot start recovery on its own.
    const present = ballot - 1
    const givenUp =
      recovery.requestedBallot < ballot &&
      (recovery.lastRejectedBallot === present || (present > 0 && known.promised === present)) &&
      this.ctx.coordinatorOf(known.batch, present) === from
    const isSupported = supported > recovery.requestedBallot
    if (isSupported || givenUp) this.requestBallot(known, isSupported ? supported : ballot)
    finality.assistance?.onRequest(from, known, ballot, isSupported || givenUp)
    if (supported > 0) this.coordinator.prepare(known, supported, recovery.timeouts)
  }

  /**
   * Responds to PREPARE with a promise, which is made durable before it is sent. If this signer
   * holds a certificate for the batch, it sends the certificate before the promise.
   */
  onPrepare(from: number, message: MessageOf<'prepare'>): void {
    const { batchId, ballot, signature } = message
    const { crypto, manifest, events, finality } = this.ctx
    const known = this.certificates.requireBatch(batchId)
    if (!known) return this.certificates.holdUntilArrival(from, message, () => this.onPrepare(from, message))
    this.certificates.sendCertificate(from, known)
    if (this.ctx.isDone(known)) return
    const linkKey = manifest.signers[from]?.linkKey
    const isUnannounced = finality.announcements?.isOutstanding(known, ballot)
    if (known.promised === ballot) this.aggregator.repeatPromise(from, batchId)
    if (
      ballot === 0 ||
      (known.promised >= ballot && !isUnannounced) ||
      !linkKey ||
      this.ctx.coordinatorOf(known.batch, ballot) !== from
    )
      return
    if (!crypto.ed25519.verify(linkKey, prepareDigest(manifest, batchId, ballot), signature)) return
    if (this.ctx.rules.prepareNeedsTimeouts && !hasEnoughTimeouts(this.ctx, message))
      return this.ctx.suspect(from, 'invalid-prepare', 'PREPARE without enough signed timeouts', batchId)
    finality.announcements?.onPrepareSeen(known, message)
    if (isUnannounced) return
    if (known.committed) finality.assistance?.retain(batchId)
    else events.onSlowPath(batchId)
    finality.recovery?.voteLate(known)
    if (!this.ctx.maySign(known)) {
      if (this.ctx.isRecoveringState || this.ctx.isVerifyingLog)
        this.#deferredPrepares.set(batchId, () => this.onPrepare(from, message))
      return
    }
    this.acceptor.promise(known, ballot)
    if (!known.committed) this.restartProgressTimer(batchId)
    // The vote for the promise can complete a decision, and so release an ORDER that was waiting.
    if (known.promised !== ballot || lastAcceptOf(known)?.ballot === ballot) return
    const built = this.acceptor.buildPromise(known, ballot)
    if (!built) return
    if (built.furtherBlockers.length > 0)
      this.ctx.send(from, { type: 'blockers', batchId, ballot, ids: built.furtherBlockers })
    this.aggregator.respond(known, from, { type: 'promise', batchId, ballot, promise: built.promise })
  }

  /** Handles the ORDER of a recovery ballot. */
  onOrder(from: number, { order }: MessageOf<'order'>): void {
    const { journal, manifest } = this.ctx
    const { batchId, ballot, proof } = order
    const known = journal.get(batchId)
    if (!known)
      return this.certificates.holdUntilArrival(from, order, () => this.onOrder(from, { type: 'order', order }))
    this.certificates.sendCertificate(from, known)
    if (this.ctx.isDone(known)) return
    if (this.ctx.coordinatorOf(known.batch, ballot) !== from)
      return this.ctx.suspect(from, 'wrong-sender', 'ORDER from a signer that is not the ballot’s coordinator', batchId)
    if (proof.type === 'promises' && proof.promises.certificate?.batchId === batchId)
      this.certificates.receive(from, proof.promises.certificate)
    this.acceptor.considerOrder(order, (signature) => this.#respond(known, orderPhaseOf(manifest), order, signature))
  }

  /** Handles the lock of a recovery ballot. */
  onLock(from: number, message: MessageOf<'lock'>): void {
    const { journal, manifest, crypto, rules } = this.ctx
    const { batchId, lock } = message
    const known = journal.get(batchId)
    if (!known) return this.certificates.holdUntilArrival(from, message, () => this.onLock(from, message))
    if (known.committed) return this.certificates.sendCertificate(from, known)
    if (this.ctx.coordinatorOf(known.batch, lock.ballot) !== from)
      return this.ctx.suspect(from, 'wrong-sender', 'LOCK from a signer that is not the ballot’s coordinator', batchId)
    if (from !== this.ctx.self && rules.locksVerified && validateLock(crypto, manifest, batchId, lock) !== undefined)
      return this.ctx.suspect(from, 'invalid-lock', 'an invalid LOCK', batchId)
    this.acceptor.considerLock(known, lock, (signature) => this.#respond(known, 'accept', lock, signature))
  }

  /** Sends this signer's endorsement or accept to the coordinator, if it has signed one. */
  #respond(known: KnownBatch, phase: ValuePhase, { ballot, value }: Order | Lock, signature?: Uint8Array): void {
    const { manifest, self } = this.ctx
    if (!signature) return this.aggregator.abstain(known, ballot, phase)
    const response = makeAcceptMessage(manifest, { batchId: known.batch.id, ballot, value }, self, signature, phase)
    this.aggregator.respond(known, this.ctx.coordinatorOf(known.batch, ballot), response)
  }
}
