/**
 * Accepts the transactions of a cluster with fair order, and decides when this signer builds a
 * batch (protocol/fair-order.md, *Whose turn it is*). Every signer holds every transaction, so one
 * root signer is enough: the root of the latest batch goes on, and the others take over one after
 * the other if their transactions wait. Concurrent batches waste work, but are safe.
 */
import type { Id } from '../../base/bytes.js'
import type { BatchContent, BatchProposer } from '../batching/batch-proposer.js'
import { refusalOf, type SubmitResult } from '../batching/check-submission.js'
import { isQuarterFull } from '../batching/transaction-selection.js'
import type { ExecutedBatch, TransactionRequest } from '../events-and-effects.js'
import { timestampMsOf } from '../model/batch-time.js'
import { isReconfiguration } from '../model/dependency-keys.js'
import type { MessageOf } from '../model/message.js'
import { type Transaction, transactionId } from '../model/transaction.js'
import type { SignerContext } from '../shared-signer-state.js'
import { type Arrival, ArrivalPool, CLIENTS, isOver } from './arrival-pool.js'
import { OutlierDetector } from './outlier-detector.js'
import { Relay } from './relay.js'
import { ReportCollector } from './report-collector.js'
import { Reporter } from './reporter.js'

/**
 * Fractions of the recovery timeout. A transaction that has waited for the first is relayed. The
 * other signers take over between the second and the third.
 */
const RELAY_AFTER = 1 / 50
const FIRST_TAKEOVER = 1 / 5
const LAST_TAKEOVER = 3 / 5

export class FairProposer {
  readonly pool: ArrivalPool
  readonly reporter: Reporter
  readonly collector: ReportCollector
  readonly #relay: Relay
  readonly #outliers: OutlierDetector
  /**
   * The executed batch with the latest timestamp, which does not depend on the local order of
   * execution. Its root signer builds the next batch.
   */
  #latest: { batchId: Id; root: number; timeMs: number } | undefined
  /** When a batch was last executed, and when a large one was. */
  #executedAt = Number.NEGATIVE_INFINITY
  #largeBatchAt = Number.NEGATIVE_INFINITY
  /** The back-off after attempts that yielded no batch. */
  #retry = { at: Number.NEGATIVE_INFINITY, delayMs: 0 }

  constructor(
    private readonly ctx: SignerContext,
    private readonly proposer: BatchProposer,
  ) {
    this.pool = new ArrivalPool(ctx)
    this.reporter = new Reporter(ctx, this.pool)
    this.collector = new ReportCollector(ctx, this.pool, (content) => this.#onAttemptEnded(content))
    this.#relay = new Relay(ctx, this.pool)
    this.#outliers = new OutlierDetector(ctx)
  }

  /** Takes over the previous epoch's transactions with their arrival times. */
  start(): void {
    const { options, journal, isInSignerSet } = this.ctx
    for (const { txId, transaction, source, timeUs } of isInSignerSet ? (options.arrivals ?? []) : []) {
      if (!isOver(journal, txId, transaction) && this.pool.hasRoom(source)) this.#add(txId, transaction, source, timeUs)
    }
    this.poll()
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
    const refusal = refusalOf(this.ctx, transaction)
    if (refusal) return refusal
    if (this.pool.hasRoom(CLIENTS)) return { status: 'taken' }
    return { status: 'busy', reason: 'it holds as many transactions as one arrival report can list' }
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
    const { now, batchSize } = this.ctx
    for (const { batch, skipped } of executed) {
      if (isReconfiguration(batch.keys)) continue
      for (const txId of batch.txIds) this.pool.delete(txId)
      const [latest, timeMs] = [this.#latest, timestampMsOf(batch)]
      if (!latest || timeMs > latest.timeMs || (timeMs === latest.timeMs && batch.id > latest.batchId))
        this.#latest = { batchId: batch.id, root: batch.initiator, timeMs }
      const applied = skipped.size === 0 ? batch.transactions : batch.transactions.filter((_, i) => !skipped.has(i))
      if (applied.length > 0) this.#executedAt = now
      if (isQuarterFull(applied, batchSize)) this.#largeBatchAt = now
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
    const { timers, now, manifest, connected } = this.ctx
    const { oldest } = this.pool
    if (!oldest) {
      for (const name of ['fair turn', 'overdue']) timers.clear(name)
      return
    }
    timers.setIfEarlier('overdue', now + this.#relayAfterMs, () => this.#relayOverdue())
    if (this.collector.isActive || !this.proposer.mayPropose || connected.size + 1 < manifest.quorum) return
    const dueAt = Math.max(this.#retry.at, this.#turnAt(oldest))
    if (now < dueAt) timers.setIfEarlier('fair turn', dueAt, () => this.poll())
    else if (!this.#awaitsBatch(oldest)) this.collector.start(this.#latest?.batchId ?? null)
  }

  get #relayAfterMs(): number {
    return RELAY_AFTER * this.ctx.manifest.timing.recoveryTimeoutMs
  }

  /**
   * Returns when this signer builds a batch for its oldest transaction. A large batch shows that
   * the root works through a backlog. Small ones do not count, or a root could trickle them out.
   */
  #turnAt({ since }: Arrival): number {
    const { manifest, self, connected } = this.ctx
    const { n, epoch, timing } = manifest
    let ahead = 0
    for (let signer = this.#latest?.root ?? epoch % n; signer !== self; signer = (signer + 1) % n)
      if (connected.has(signer)) ahead++
    if (ahead === 0) return since
    const fraction = FIRST_TAKEOVER + ((LAST_TAKEOVER - FIRST_TAKEOVER) * (ahead - 1)) / n
    return Math.max(since, this.#largeBatchAt) + fraction * timing.recoveryTimeoutMs
  }

  /** Whether an unexecuted batch is this signer's own, or has the transaction already. */
  #awaitsBatch({ txId }: Arrival): boolean {
    const { journal, self } = this.ctx
    return [...journal.undecided, ...journal.waiting.keys()].some((batchId) => {
      const batch = journal.get(batchId)?.batch
      return batch?.initiator === self || batch?.txIds.includes(txId)
    })
  }

  /** Relays the transactions that later ones have overtaken, or all if nothing is executed. */
  #relayOverdue(): void {
    const { now, journal } = this.ctx
    const waitMs = this.#relayAfterMs
    const isStalled = now >= this.#executedAt + waitMs && journal.undecided.size === 0
    const overtakenUs = 1000 * ((this.#latest?.timeMs ?? 0) - waitMs)
    for (const { txId, timeUs, since } of this.pool.arrivals) {
      if (timeUs >= overtakenUs && !(isStalled && now >= since + waitMs)) break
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
