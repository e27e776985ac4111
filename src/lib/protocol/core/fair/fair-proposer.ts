/**
 * Accepts the transactions of a cluster with fair order, relays those that are overdue, and starts
 * a batch when it is this signer's turn (protocol/fair-order.md). Every signer holds every
 * transaction, so one root signer is enough. Concurrent batches waste work, but are safe.
 */
import type { Id } from '../../../base/bytes.js'
import { isReconfiguration } from '../../model/dependency-keys.js'
import type { MessageOf } from '../../model/message.js'
import { validateRetentionOnSubmission } from '../../model/retention.js'
import { type Transaction, transactionId } from '../../model/transaction.js'
import type { BatchContent, BatchProposer } from '../batching/batch-proposer.js'
import { refusalOf, type SubmitResult } from '../batching/check-submission.js'
import type { ExecutedBatch, TransactionRequest } from '../events-and-effects.js'
import type { SignerContext } from '../shared-signer-state.js'
import type { AdaptiveTimeouts } from '../sync/adaptive-timeouts.js'
import { type Arrival, ArrivalPool, CLIENTS, isOver } from './arrival-pool.js'
import { OutlierDetector } from './outlier-detector.js'
import { Relay } from './relay.js'
import { ReportCollector } from './report-collector.js'
import { Reporter } from './reporter.js'
import { Turns } from './turns.js'

/** A transaction is overdue after this fraction of the recovery timeout. */
const RELAY_AFTER = 1 / 50

export class FairProposer {
  readonly pool: ArrivalPool
  readonly reporter: Reporter
  readonly collector: ReportCollector
  readonly #relay: Relay
  readonly #outliers: OutlierDetector
  readonly #turns: Turns
  /** When a transaction was last executed. */
  #executedAt = Number.NEGATIVE_INFINITY
  /** The back-off after attempts that yielded no batch. */
  #retry = { at: Number.NEGATIVE_INFINITY, delayMs: 0 }

  constructor(
    private readonly ctx: SignerContext,
    private readonly proposer: BatchProposer,
    adaptiveTimeouts: AdaptiveTimeouts,
  ) {
    this.pool = new ArrivalPool(ctx)
    this.#turns = new Turns(ctx)
    this.reporter = new Reporter(ctx, this.pool, this.#turns)
    this.collector = new ReportCollector(ctx, this.pool, adaptiveTimeouts, (content) => this.#onAttemptEnded(content))
    this.#relay = new Relay(ctx, this.pool)
    this.#outliers = new OutlierDetector(ctx)
  }

  /** Takes over the previous epoch's transactions with their arrival times. */
  start(): void {
    const { options, journal, isInSignerSet } = this.ctx
    for (const { txId, transaction, source, timeUs } of isInSignerSet ? (options.arrivals ?? []) : []) {
      if (isOver(journal, txId, transaction) || !this.#fitsRetention(transaction)) continue
      if (this.pool.hasRoom(source)) this.#add(txId, transaction, source, timeUs)
    }
    this.poll()
  }

  /**
   * Whether this epoch or the next renewal allows a transaction. Any other one would end all later
   * reports before its arrival (REPORT-4).
   */
  #fitsRetention(transaction: Transaction): boolean {
    const { manifest, journal, time } = this.ctx
    if (this.ctx.fitsEpoch(transaction)) return true
    return validateRetentionOnSubmission(manifest, journal.epochs.renewedAt, transaction, time) === undefined
  }

  /** Accepts transactions from clients, and relays them unless the client sends them to all. */
  submit(requests: readonly TransactionRequest[], isSentToAll = false): void {
    for (const request of requests) {
      const { requestId, transaction } = request
      if (isReconfiguration(transaction.deps)) {
        this.proposer.submit([request])
        continue
      }
      const txId = transactionId(this.ctx.manifest.clusterId, transaction)
      const result = this.#checkSubmission(txId, transaction)
      this.ctx.effect({ type: 'reply', requestId, txId, ...result })
      if (result.status !== 'taken') continue
      this.#add(txId, transaction, CLIENTS)
      if (!isSentToAll) this.#relay.add(txId)
    }
    if (!isSentToAll) this.#relay.flush()
    this.#onPoolChanged()
  }

  #checkSubmission(txId: Id, transaction: Transaction): SubmitResult {
    if (this.pool.get(txId) || this.ctx.journal.hasExecuted(txId)) return { status: 'known' }
    if (this.pool.hasRoom(CLIENTS)) return refusalOf(this.ctx, transaction) ?? { status: 'taken' }
    // The delay keeps the client from trying the other signers, whose pools are as full.
    const reason = 'it holds as many transactions as one arrival report can list'
    return { status: 'busy', reason, afterMs: Math.ceil(this.#relayAfterMs) }
  }

  #add(txId: Id, transaction: Transaction, source: number, timeUs?: number): void {
    this.pool.add(txId, transaction, source, timeUs)
    if (!this.ctx.fitsEpoch(transaction)) this.proposer.awaitsRenewal = true
  }

  onRelay(from: number, message: MessageOf<'relay'>): void {
    this.#relay.onRelay(from, message)
    this.poll()
  }

  onBatchesExecuted(executed: readonly ExecutedBatch[]): void {
    for (const one of executed) {
      const { batch, skipped } = one
      if (isReconfiguration(batch.keys)) continue
      for (const txId of batch.txIds) this.pool.delete(txId)
      if (skipped.size < batch.txIds.length) this.#executedAt = this.ctx.now
      this.#turns.onBatchExecuted(one)
    }
    this.reporter.onBatchesExecuted()
    if (executed[0]) this.#outliers.onBatchExecuted(executed[0])
    this.#relay.flush()
    this.#onPoolChanged()
  }

  #onPoolChanged(): void {
    this.#retry = { at: Number.NEGATIVE_INFINITY, delayMs: 0 }
    this.poll()
  }

  /** Starts an attempt if it is this signer's turn. While the pool is empty, no timer runs. */
  poll(): void {
    const { timers, now, manifest, connected, self } = this.ctx
    const { oldest } = this.pool
    if (!oldest) {
      for (const name of ['fair turn', 'overdue']) timers.clear(name)
      return
    }
    timers.setIfEarlier('overdue', now + this.#relayAfterMs, () => {
      this.#dropBeyondRetention()
      this.#relayOverdue()
    })
    if (this.collector.isActive || !this.proposer.mayPropose || connected.size + 1 < manifest.quorum) return
    const dueAt = Math.max(this.#retry.at, this.#turns.proposesAt(self, oldest.since))
    if (now < dueAt) timers.setIfEarlier('fair turn', Math.min(dueAt, this.#turns.nextTurnAt), () => this.poll())
    else if (!this.#awaitsBatch(oldest)) this.collector.start(this.#turns.latest?.id ?? null)
  }

  get #relayAfterMs(): number {
    return RELAY_AFTER * this.ctx.manifest.timing.recoveryTimeoutMs
  }

  /**
   * Whether an unexecuted batch is this signer's own, or has the transaction already. A Byzantine
   * root's batch may never be decided, so it counts only for a while (REPORT-21). That root may
   * also always have a further batch, so the signer whose turn it is waits for only one (REPORT-20).
   */
  #awaitsBatch({ txId, since }: Arrival): boolean {
    const { journal, manifest, self, now } = this.ctx
    const isOverdue = now >= Math.max(since, this.#executedAt) + manifest.timing.recoveryTimeoutMs
    const hasWaited = this.#turns.hasExecutedInOwnTurn
    return [...journal.undecided, ...journal.waiting.keys()].some((batchId) => {
      const batch = journal.get(batchId)?.batch
      const mayBeStranded = isOverdue && journal.undecided.has(batchId)
      return batch?.initiator === self || (!mayBeStranded && !hasWaited && batch?.txIds.includes(txId))
    })
  }

  /** Drops the transactions that only a wrong clock has let in, once that clock is corrected. */
  #dropBeyondRetention(): void {
    if (!this.proposer.awaitsRenewal) return
    for (const { txId, transaction } of this.pool.arrivals)
      if (!this.#fitsRetention(transaction)) this.pool.delete(txId)
  }

  /**
   * Relays the transactions that later ones have overtaken, or all if nothing is executed. A
   * Byzantine root can always have a batch undecided, so that delays a relay only for a while.
   */
  #relayOverdue(): void {
    const { now, journal, manifest } = this.ctx
    const waitMs = this.#relayAfterMs
    const isStalled = now >= this.#executedAt + waitMs && journal.undecided.size === 0
    const patienceMs = isStalled ? waitMs : manifest.timing.recoveryTimeoutMs
    const overtakenUs = 1000 * ((this.#turns.latest?.timeMs ?? 0) - waitMs)
    for (const { txId, timeUs, since } of this.pool.arrivals) {
      if (timeUs >= overtakenUs && now < since + patienceMs) break
      this.#relay.add(txId)
    }
    this.#relay.flush()
    this.poll()
  }

  #onAttemptEnded(content: BatchContent | undefined): void {
    if (content && this.proposer.mayPropose) return this.proposer.propose(content)
    const delayMs = Math.min(Math.max(1, 2 * this.#retry.delayMs), this.#relayAfterMs)
    this.#retry = { at: this.ctx.now + delayMs, delayMs }
    this.poll()
  }
}
