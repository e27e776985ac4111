/**
 * Accepts transactions from clients and decides when to propose them as a batch
 * (protocol/batches.md, *Transactions and batches*). Transactions that arrive while a batch is in
 * flight go into the next batch. A transaction is held back while it conflicts with a batch on the
 * slow path. The signer never has more undecided batches than the manifest's `window` allows.
 *
 * `transaction-queue.ts` holds the waiting transactions, which become durable only with their
 * batch. `queue-limits.ts` bounds the queue.
 */

import type { Id } from '../../../base/bytes.js'
import { present } from '../../../base/errors.js'
import { timestampAt, timestampMsOf } from '../../model/batch-time.js'
import { maxUnexecutedPerRoot, windowOf } from '../../model/cluster-size-limits.js'
import { isFence, isReconfiguration } from '../../model/dependency-keys.js'
import { LIMITS } from '../../model/protocol-limits.js'
import { type Batch, makeBatch, type Transaction, transactionId } from '../../model/transaction.js'
import type { ExecutedBatch, TransactionRequest } from '../events-and-effects.js'
import type { Rounds } from '../round/aggregation-tree-rounds.js'
import type { SignerContext } from '../shared-signer-state.js'
import type { BatchAdmission } from '../voting/batch-admission.js'
import { holdsUnexecuted } from '../voting/chain-limiter.js'
import type { Voter } from '../voting/voter.js'
import { BatchLatency } from './batch-latency.js'
import { BatchPacing } from './batch-pacing.js'
import { isOutrunByClock, refusalOf, type SubmitResult } from './check-submission.js'
import { mayOvertakeUntil } from './overtaking.js'
import { OwnShare } from './own-share.js'
import { refusalIfFull } from './queue-limits.js'
import { TransactionQueue } from './transaction-queue.js'
import { type QueuedTransaction, selectNextBatch } from './transaction-selection.js'

/**
 * The queue length at which a second batch is proposed without waiting for the one in flight, so
 * that signers can process one batch while the other is in transit.
 */
const PIPELINE_THRESHOLD = 400
const QUEUED_BATCHES = 2
/**
 * Two durations in milliseconds. `PAUSE_MS` is how long all signers stop proposing batches to make
 * room for a reconfiguration. `MAX_RECONFIGURATION_WAIT_MS` is how long the reconfiguration waits
 * for batches in flight before it is proposed.
 */
const PAUSE_MS = 2000
const MAX_RECONFIGURATION_WAIT_MS = 1000
/**
 * A signer that asks the others to pause their proposals waits for `hopTimeoutMs` divided by this
 * number. After that time, the signer assumes that all others have paused and that their earlier
 * proposals have arrived.
 */
const PAUSE_PROPAGATION_DIVISOR = 10
/**
 * The minimum interval between two accepted requests to pause proposals, as a multiple of the pause
 * duration. All senders share this limit, so that Byzantine signers which take turns can stall the
 * cluster for at most a twentieth of the time.
 */
const PAUSE_COOLDOWN_FACTOR = 20
/** How many of the latest untimely batches a restarted signer searches for its own. */
const MAX_UNTIMELY_BATCHES_RESUMED = 64
/** The longest wait after an untimely batch, in recovery timeouts. */
const MAX_RETRY_WAIT_TIMEOUTS = 16

/** The content of a batch. Only a cluster with fair order gives it reports and their time. */
export interface BatchContent {
  transactions: Transaction[]
  timeMs?: number
  reports?: Uint8Array
}

export class BatchProposer {
  /** Absent unless root signers have shares. */
  readonly share: OwnShare | undefined
  readonly #queue: TransactionQueue
  readonly #latency: BatchLatency
  readonly #pacing: BatchPacing
  /**
   * Whether any queued transaction is held back because it conflicts with a batch on the slow path.
   */
  #isHolding = false
  /** Whether the queue waits until some of this signer's batches are executed. */
  #awaitsExecution = false
  /** This signer's undecided batches, each with the time of its proposal. */
  readonly #undecided = new Map<Id, number>()
  /**
   * This signer's undecided batches that are still on the fast path. While this set is not empty,
   * new transactions normally accumulate in the queue for the next batch.
   */
  readonly #inFlight = new Set<Id>()
  /** The time until which this signer proposes nothing except a reconfiguration. */
  #pausedUntil = Number.NEGATIVE_INFINITY
  /**
   * After an untimely batch, the time before which this signer proposes no ordinary batch, and the
   * number of the next one. Until the requeued transactions are executed, the signer has one
   * unexecuted batch at most, because overload or a pause of admission may be the cause (TIME-15).
   */
  #retry: { at: number; waitMs: number; sequence: number } | undefined
  /**
   * Whether this signer holds a transaction whose expiry only a later epoch allows
   * (protocol/retention.md). This happens when the cluster has been idle, so that its cut-off time
   * is old.
   */
  awaitsRenewal = false
  /**
   * The transactions of its untimely and abandoned batches whose expiry only a later epoch allows.
   * It will propose them then, so it must not reject them meanwhile (RETAIN-14).
   */
  readonly #deferred = new Map<Id, Transaction>()
  /** What `resume` will requeue, if `holds` was asked before. Log verification delays `resume`. */
  #awaitingResume: Map<Id, Transaction> | undefined

  constructor(
    private readonly ctx: SignerContext,
    private readonly admission: BatchAdmission,
    private readonly voter: Voter,
    private readonly rounds: Rounds,
  ) {
    this.#queue = new TransactionQueue(ctx)
    this.#latency = new BatchLatency(ctx)
    this.#pacing = new BatchPacing(ctx)
    const { rootShares } = ctx.options
    const propose = () => this.#proposeIfDue(this.#inFlight.size === 0)
    this.share = rootShares && new OwnShare(ctx, rootShares, this.#queue, propose)
  }

  /** Queues a valid reconfiguration that this signer has built itself. No client waits for it. */
  submitOwn(transaction: Transaction): void {
    this.#enqueue(transactionId(this.ctx.manifest.clusterId, transaction), transaction)
    this.#proposeIfDue(false)
  }

  /**
   * Queues transactions from clients. Those that are carried over from an earlier epoch
   * enter even a full queue (EPOCH-21).
   */
  submit(requests: readonly TransactionRequest[], isCarriedOver = false): void {
    const { length } = this.#queue.waiting
    for (const request of requests) this.#submitOne(request, isCarriedOver)
    if (this.#queue.waiting.length > length) this.#proposeIfDue(false)
  }

  /**
   * Drops queued transactions whose clients no longer wait. Those already in a batch are
   * unaffected.
   */
  withdraw(txIds: readonly Id[]): void {
    this.ctx.effect({ type: 'withdrawn', txIds: this.#queue.withdraw(txIds) })
  }

  /** Whether this signer will propose a transaction, or has it in an unexecuted batch. */
  holds(txId: Id): boolean {
    this.#awaitingResume ??= new Map(this.#leftByEarlierBatches())
    return this.#queue.has(txId) || this.#deferred.has(txId) || this.#awaitingResume.has(txId)
  }

  /**
   * How many more transactions the queue can use. Two batches' worth keep the ordering busy, and further
   * ones would only wait where they can no longer be refused. Without a quorum, load is not the cause.
   */
  get queueRoom(): number {
    const { batchSize, connected, manifest } = this.ctx
    const { waiting, bytes } = this.#queue
    if (connected.size + 1 < manifest.quorum) return Number.POSITIVE_INFINITY
    if (bytes >= QUEUED_BATCHES * LIMITS.batchBytes) return 0
    return Math.max(0, QUEUED_BATCHES * Math.min(batchSize, this.#latency.capacity) - waiting.length)
  }

  /** The transaction at the head of the queue. */
  get oldest(): QueuedTransaction | undefined {
    return this.#queue.waiting[0]
  }

  #submitOne({ requestId, transaction }: TransactionRequest, isCarriedOver: boolean): void {
    const txId = transactionId(this.ctx.manifest.clusterId, transaction)
    const result = this.#checkSubmission(txId, transaction, isCarriedOver)
    this.ctx.effect({ type: 'reply', requestId, txId, ...result })
    if (result.status === 'taken') this.#enqueue(txId, transaction)
  }

  #enqueue(txId: Id, transaction: Transaction): void {
    this.#queue.add(txId, transaction)
    if (!this.ctx.fitsEpoch(transaction)) this.awaitsRenewal = true
    if (!isReconfiguration(transaction.deps) || !this.ctx.rules.pauses) return
    // Ask all signers to pause. A reconfiguration conflicts with every batch, so with concurrent
    // proposals it would take seconds and delay all later batches.
    for (const signer of this.ctx.connected) this.ctx.send(signer, { type: 'rest' })
    this.#pause()
  }

  #checkSubmission(txId: Id, transaction: Transaction, isCarriedOver: boolean): SubmitResult {
    // Check for duplicates first, because an executed reconfiguration would no longer pass
    // validation.
    if (this.holds(txId) || this.ctx.journal.hasExecuted(txId)) return { status: 'known' }
    const refusal = refusalOf(this.ctx, transaction)
    if (refusal) return refusal
    return (isCarriedOver ? undefined : refusalIfFull(this.#queue)) ?? { status: 'taken' }
  }

  /** Pauses proposals because another signer is about to propose a reconfiguration. */
  onPause(): void {
    if (this.ctx.passesRateLimit('pause', this.ctx.self, PAUSE_COOLDOWN_FACTOR * PAUSE_MS)) this.#pause()
  }

  #pause(): void {
    const { timers, now } = this.ctx
    this.#pausedUntil = now + PAUSE_MS
    timers.set('pause', this.#pausedUntil, () => this.#proposeIfDue(true))
  }

  /** The queued transactions that have not been put into a batch yet. */
  get queued(): readonly Transaction[] {
    return this.#queue.waiting.map(({ transaction }) => transaction)
  }

  /** The queued and deferred transactions, which wait for a batch. */
  get waiting(): readonly Transaction[] {
    return [...this.queued, ...this.#deferred.values()]
  }

  /**
   * After a restart, resumes this signer's undecided batches and proposes the queued transactions.
   */
  resume(): void {
    const { journal, self } = this.ctx
    for (const batchId of [...journal.undecided]) {
      const known = journal.get(batchId)
      if (!known || (known.batch.initiator === self && !this.ctx.maySign(known))) continue
      this.#queue.onBatchArrived(known.batch)
      if (known.batch.initiator !== self) continue
      this.#undecided.set(batchId, this.ctx.now)
      this.#inFlight.add(batchId)
      this.rounds.resume(known.batch)
    }
    this.#requeue([...(this.#awaitingResume ?? []), ...this.#leftByEarlierBatches()])
    this.#awaitingResume = new Map()
    this.#proposeIfDue(this.#inFlight.size === 0)
  }

  /**
   * Returns the transactions of this signer's untimely batches, and of those that an earlier epoch
   * left unexecuted. With fair order, the latter are still in the arrival pools of the signers.
   */
  #leftByEarlierBatches(): [Id, Transaction][] {
    const { journal, manifest, isInSignerSet } = this.ctx
    // A signer that was removed from the signer set proposes nothing, so it does not requeue its
    // unexecuted transactions. Clients that retry are directed to another signer.
    if (!isInSignerSet) return []
    const untimely = journal.logs.order.latestUntimely(MAX_UNTIMELY_BATCHES_RESUMED).flatMap((batchId) => {
      const batch = journal.get(batchId)?.batch
      return batch && this.#isOwn(batch) ? this.#leftByUntimely(batch) : []
    })
    const abandoned = journal
      .abandonedBatches()
      .filter(({ batch }) => this.#isOwn(batch) && (manifest.order !== 'fair' || isReconfiguration(batch.keys)))
    return [...untimely, ...abandoned.flatMap(({ batch }) => this.#stillToPropose(batch))]
  }

  #leftByUntimely(batch: Batch): [Id, Transaction][] {
    const { rules, journal } = this.ctx
    if (!rules.untimelyRequeued) return []
    // The ids of expired transactions may be garbage-collected, and no batch can execute them.
    return this.#stillToPropose(batch).filter(([, { expiry }]) => expiry === null || expiry >= journal.epochs.renewedAt)
  }

  /** After a change of the period, only further renewals let a distant expiry fit (RETAIN-14). */
  #requeue(left: readonly [Id, Transaction][]): void {
    const fitting = new Map<Id, Transaction>()
    for (const [txId, transaction] of left) {
      if (this.#queue.has(txId) || this.ctx.journal.hasExecuted(txId)) continue
      if (this.ctx.fitsEpoch(transaction)) fitting.set(txId, transaction)
      else if (transaction.expiry !== null) {
        this.#deferred.set(txId, transaction)
        this.awaitsRenewal = true
      }
    }
    this.#queue.requeue(fitting)
  }

  /** Whether this signer proposed a batch, in this epoch or an earlier one. */
  #isOwn({ epoch, initiator }: Batch): boolean {
    const manifest = this.ctx.journal.epochs.manifestOf(epoch)
    return manifest !== undefined && this.ctx.indexIn(manifest) === initiator
  }

  /** Returns the transactions of a batch that are still valid and not executed. */
  #stillToPropose({ transactions, txIds }: Batch): [Id, Transaction][] {
    return transactions
      .map((transaction, i): [Id, Transaction] => [present(txIds[i], 'a transaction id'), transaction])
      .filter(
        ([txId, transaction]) =>
          !this.ctx.journal.hasExecuted(txId) && this.ctx.validateTransaction(transaction) === undefined,
      )
  }

  onBatchCommitted(batchId: Id): void {
    const isOwn = this.#undecided.delete(batchId)
    this.#inFlight.delete(batchId)
    const measured = this.#latency.measure(batchId)
    const queued = this.#queue.waiting.length
    // Behind another batch, the batching timer applies, and a wait would make it start again. So
    // would each batch of another signer, if it could begin a wait for transactions that are queued.
    const mayWait = this.#inFlight.size === 0 && (isOwn || queued === 0)
    if (measured && mayWait) this.#pacing.onBatchCommitted(measured, queued, this.#latency.capacity)
    if (isOwn || this.#isHolding || this.#isPaused) this.#proposeIfDue(this.#inFlight.size === 0)
  }

  /**
   * Lets the next batch be proposed without waiting for this batch, which has entered the slow path
   * and will take long to decide.
   */
  onSlowPath(batchId: Id): void {
    this.#latency.forget(batchId)
    if (this.#inFlight.delete(batchId)) this.#proposeIfDue(this.#inFlight.size === 0)
  }

  /** Lets the next batch follow after one round trip, as it does on the fast path (LOCK-20). */
  onUncontestedOrder(batchId: Id): void {
    if (!this.#undecided.has(batchId)) return
    this.#latency.measure(batchId)
    this.onSlowPath(batchId)
  }

  /**
   * Tells the transaction queue that a batch has arrived, so that the queue can track the batch's
   * transactions.
   */
  onBatchArrived(batch: Batch): void {
    this.#queue.onBatchArrived(batch)
    this.#latency.onBatchArrived(batch)
  }

  onBatchesExecuted(executed: readonly ExecutedBatch[]): void {
    this.#queue.onBatchesExecuted(executed)
    const { self, now, timers, journal } = this.ctx
    const wasWaiting = this.#retry !== undefined || this.#awaitsExecution
    this.#awaitsExecution = false
    for (const { batch, value } of executed) {
      this.#pacing.onBatchExecuted(batch.txIds.length)
      if (batch.initiator !== self) continue
      if (value.untimely || batch.sequence < (this.#retry?.sequence ?? 0)) {
        const waitMs = this.#retryWaitAfter(batch)
        this.#retry = { at: now + waitMs, waitMs, sequence: journal.nextSequence(self) }
      } else if (this.#retry && !this.#queue.waiting.some(({ isRequeued }) => isRequeued)) this.#retry = undefined
      if (value.untimely) this.#requeue(this.#leftByUntimely(batch))
    }
    // Another signer's untimely batch may also have held back transactions that are queued here.
    if (wasWaiting || executed.some(({ value }) => value.untimely))
      timers.set('retry', this.#retry?.at ?? now, () => this.#proposeIfDue(this.#inFlight.size === 0))
  }

  /**
   * Other signers may execute a batch much later, and pause admission until then. The wait therefore
   * doubles after a slow attempt. A wrong clock fails quickly, and leaves it short (TIME-15).
   */
  #retryWaitAfter(batch: Batch): number {
    const { timing, timeBoundMs = 0 } = this.ctx.manifest
    if (!this.#retry) return timing.hopTimeoutMs
    const { waitMs, sequence } = this.#retry
    const wasSlowAttempt = batch.sequence >= sequence && this.ctx.timeMs - timestampMsOf(batch) > timeBoundMs
    return wasSlowAttempt ? Math.min(2 * waitMs, MAX_RETRY_WAIT_TIMEOUTS * timing.recoveryTimeoutMs) : waitMs
  }

  /**
   * Proposes a batch if the window and the time bound leave room, no wait for callers
   * lasts, and one of these conditions holds:
   * - this signer has no batch in flight;
   * - the queue holds a full batch;
   * - one batch is in flight and at least PIPELINE_THRESHOLD transactions are queued;
   * - the batching timer has expired (`queueWaitMs`).
   *
   * Otherwise it waits, because concurrent batches compete for capacity and each takes longer. The
   * timer prevents a stalled batch from blocking the queue.
   */
  #proposeIfDue(isDue: boolean): void {
    const { timers, now, batchSize } = this.ctx
    if (this.#isPaused) return this.#proposeReconfiguration()
    if (this.#retry && now < this.#retry.at) return
    const pacedUntil = this.#pacing.waitsUntil(this.#queue.waiting)
    if (pacedUntil !== undefined)
      return timers.set('batch pacing', pacedUntil, () => this.#proposeIfDue(this.#inFlight.size === 0))
    const window = windowOf(this.ctx.manifest)
    let proposeNow = isDue
    while (
      this.#queue.waiting.length > 0 &&
      this.#undecided.size < window &&
      !this.ctx.isNonVoting &&
      !this.isEpochEnding
    ) {
      this.#awaitsExecution = this.#hasTooManyUnexecuted
      if (this.#awaitsExecution) return
      const enough = this.#inFlight.size === 1 ? Math.min(PIPELINE_THRESHOLD, batchSize) : batchSize
      const timely = this.#latency.room(this.#queue.waiting.length)
      if (timely === 0 || (this.#inFlight.size > 0 && !proposeNow && this.#queue.waiting.length < enough)) {
        if (!timers.has('pack')) timers.set('pack', now + this.#latency.queueWaitMs, () => this.#proposeIfDue(true))
        return
      }
      const room = Math.min(batchSize, timely, this.share?.room() ?? batchSize)
      // A repair may be the only thing that can free the share, so it must not wait in the queue.
      if (room === 0) return this.#proposeReconfiguration()
      const { taken, isSplit } = this.#takeBatch(room)
      if (taken.length === 0) return
      // Cancel the batching timer, because a batch is being proposed now. Transactions that remain
      // in the queue wait until that batch is decided.
      timers.clear('pack')
      // If some transactions were left out because they need a batch of their own, propose that
      // batch immediately after this batch.
      proposeNow = isDue || isSplit
      this.propose({ transactions: taken })
    }
  }

  /**
   * Whether a new batch would be ordered after a reconfiguration, and so would never be executed.
   * Queued transactions then wait for the next epoch.
   */
  get isEpochEnding(): boolean {
    const { fences, closingReconfiguration } = this.ctx.journal
    return fences.length > 0 || closingReconfiguration !== undefined
  }

  /** Whether this signer may propose a batch other than a reconfiguration now. */
  get mayPropose(): boolean {
    const hasRoom = this.#undecided.size < windowOf(this.ctx.manifest)
    return hasRoom && !this.#isPaused && !this.ctx.isNonVoting && !this.isEpochEnding
  }

  /** The other signers allow twice as many, because they may execute later (BATCH-14). */
  get #hasTooManyUnexecuted(): boolean {
    const { journal, self, manifest } = this.ctx
    return holdsUnexecuted(journal, self, this.#retry ? 1 : Math.floor(maxUnexecutedPerRoot(manifest) / 2))
  }

  get #isPaused(): boolean {
    return this.ctx.now < this.#pausedUntil
  }

  /**
   * Proposes the pending reconfiguration once no other batch is in flight, including batches that
   * other signers proposed before they received the pause request.
   */
  #proposeReconfiguration(): void {
    const { timers, now, journal, isNonVoting, manifest } = this.ctx
    // Only a fence is the last proposal of its epoch. A client can copy version 1 at will (BATCH-11).
    const hasRoom = this.#undecided.size < windowOf(manifest) && !this.#hasTooManyUnexecuted
    const isProposable = hasRoom ? isReconfiguration : isFence
    const reconfiguration = this.#queue.waiting.find(({ transaction }) => isProposable(transaction.deps))
    if (!reconfiguration || isNonVoting || this.isEpochEnding) return
    const propagatedAt = reconfiguration.since + manifest.timing.hopTimeoutMs / PAUSE_PROPAGATION_DIVISOR
    const latest = reconfiguration.since + MAX_RECONFIGURATION_WAIT_MS
    const until = now < propagatedAt ? propagatedAt : latest
    if (now < until && (now < propagatedAt || journal.undecided.size > 0))
      return timers.set('change', until, () => this.#proposeIfDue(true))
    this.#queue.remove(new Set([reconfiguration]))
    this.propose({ transactions: [reconfiguration.transaction] })
  }

  /**
   * Dequeues the transactions of the next batch. A transaction is held back while one of its keys
   * is used by a batch on the slow path. The delay is at most the recovery timeout, because a
   * Byzantine signer could keep such batches coming indefinitely.
   */
  #takeBatch(maxCount: number): { taken: Transaction[]; isSplit: boolean } {
    const { rules, manifest, now, timers, journal, self } = this.ctx
    const { recoveryTimeoutMs } = manifest.timing
    const slow = rules.holdBack ? this.voter.slowPathKeys() : new Map<string, number>()
    const { proposable: present, later } = this.#queue.proposable()
    if (later !== undefined) timers.set('elsewhere', later, () => this.#proposeIfDue(this.#inFlight.size === 0))
    const fitting = this.awaitsRenewal ? present.filter(({ transaction }) => this.ctx.fitsEpoch(transaction)) : present
    if (isOutrunByClock(this.ctx, fitting)) {
      timers.set('clock', now + manifest.timing.hopTimeoutMs, () => this.#proposeIfDue(this.#inFlight.size === 0))
      return { taken: [], isSplit: false }
    }
    const { taken, held, isSplit } = selectNextBatch(fitting, maxCount, {
      isHeld: (key, since) => slow.has(key) && now < since + (slow.get(key) ?? 0),
      isContested: (key) => journal.isContested(key, self),
    })
    const until = mayOvertakeUntil(this.ctx, taken, this.#undecided, this.#inFlight)
    if (now < until) {
      timers.set('pack', until, () => this.#proposeIfDue(true))
      return { taken: [], isSplit: false }
    }
    this.#queue.remove(taken)
    this.#isHolding = held !== undefined
    if (held) {
      // A shorter limit, or a debt, can end the wait before the recovery timeout does.
      const stepMs = this.share ? Math.max(1, this.ctx.usualWaitMs) : recoveryTimeoutMs
      const at = held.since + stepMs > now ? held.since + stepMs : now + stepMs
      timers.setIfEarlier('held', Math.min(at, held.since + recoveryTimeoutMs), () => this.#proposeIfDue(true))
    }
    return { taken: [...taken].map(({ transaction }) => transaction), isSplit }
  }

  /** Signs a batch and starts its round. */
  propose({ timeMs = this.ctx.timeMs, ...content }: BatchContent): void {
    const { crypto, manifest, journal, self, options, now } = this.ctx
    const body = {
      epoch: manifest.epoch,
      initiator: self,
      sequence: journal.nextSequence(self),
      ...timestampAt(manifest, timeMs),
      ...content,
    }
    const batch = makeBatch(crypto.ed25519, manifest.clusterId, options.linkSecretKey, body, { isRead: true })
    this.#undecided.set(batch.id, now)
    this.#inFlight.add(batch.id)
    this.admission.recordArrival(batch)
    this.rounds.propose(batch)
    const vote = () => this.voter.tryVote(batch.id)
    // If this is the signer's only undecided batch, postpone signing the signer's own vote to a
    // zero-delay timer, so that the batch is sent sooner. The vote is still ready in time, because
    // the timer fires before any other signer's vote is processed.
    if (this.#undecided.size === 1) this.ctx.timers.set(`own vote ${batch.id}`, now, vote)
    else vote()
  }
}
