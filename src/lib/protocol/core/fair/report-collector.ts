/**
 * Builds one batch of a cluster with fair order: collects the arrival reports of a quorum, derives
 * their order, and fetches the transactions that this signer lacks (protocol/fair-order.md,
 * *Building a batch*). `fair-proposer.ts` decides when this signer does so.
 */
import type { Id } from '../../../base/bytes.js'
import { type ArrivalReport, validateReport } from '../../model/arrival-report.js'
import { encodeReports, fairOrderOf, type MajorityTime, millisecondsOf } from '../../model/fair-order.js'
import type { MessageOf } from '../../model/message.js'
import { transactionId } from '../../model/transaction.js'
import type { BatchContent } from '../batching/batch-proposer.js'
import { prefixThatFits, type QueuedTransaction } from '../batching/transaction-selection.js'
import type { SignerContext } from '../shared-signer-state.js'
import type { AdaptiveTimeouts } from '../sync/adaptive-timeouts.js'
import type { ArrivalPool } from './arrival-pool.js'
import { mayBeInFairBatch } from './relay.js'

/** The shortest wait for further reports once a quorum has reported. */
const MIN_GRACE_MS = 2

interface Attempt {
  number: number
  startedAt: number
  /** The signers that have responded. Each is heard once, so invalid responses cost little. */
  responded: Set<number>
  reports: ArrivalReport[]
  /** Set once the reports are complete, while transactions are fetched from `supplier`. */
  fetch?: { order: MajorityTime[]; supplier: number; askedAt: number }
}

export class ReportCollector {
  #attempt: Attempt | undefined
  #attempts = 0
  /** When each signer that has been asked for transactions has its next turn (REPORT-19). */
  readonly #supplierTurns = new Map<number, number>()

  /** `onEnd` gets the content of the batch, or undefined if the attempt yields none. */
  constructor(
    private readonly ctx: SignerContext,
    private readonly pool: ArrivalPool,
    private readonly adaptiveTimeouts: AdaptiveTimeouts,
    private readonly onEnd: (content: BatchContent | undefined) => void,
  ) {}

  get isActive(): boolean {
    return this.#attempt !== undefined
  }

  /** `after` is the latest batch that this signer has executed. */
  start(after: Id | null): void {
    const { manifest, now, self, connected } = this.ctx
    const attempt: Attempt = { number: ++this.#attempts, startedAt: now, responded: new Set(), reports: [] }
    this.#attempt = attempt
    this.ctx.setAdaptiveTimer('reports', manifest.timing.hopTimeoutMs, () => {
      // If the timeout is too short for the network, no batch arrives to start the probes (WAIT-1).
      this.adaptiveTimeouts.startProbing()
      // A quorum's reports still count, or a silent signer could spoil every attempt.
      this.#deriveOrder(attempt, true)
    })
    const request = { type: 'report-request', epoch: manifest.epoch, attempt: this.#attempts, after } as const
    for (const signer of [...connected, self]) this.ctx.sendImmediately(signer, request)
  }

  onReport(from: number, message: MessageOf<'report'>): void {
    const { crypto, manifest, timers, now, self, connected, fairThresholds, upcalls } = this.ctx
    const [attempt, { report }] = [this.#attemptOf(message), message]
    if (!attempt || attempt.fetch || attempt.responded.has(from)) return
    attempt.responded.add(from)
    if (report.signer !== from || report.root !== self)
      return this.ctx.suspect(
        from,
        'invalid-report',
        `it sent a report of signer ${report.signer} for signer ${report.root}`,
      )
    const problem =
      from === self ? undefined : validateReport(crypto.ed25519, manifest, report, upcalls.detector.onReport)
    if (problem !== undefined) return this.ctx.suspect(from, 'invalid-report', problem)
    attempt.reports.push(report)
    if (attempt.reports.length < fairThresholds.quorum) return
    // A count would not do, because a signer can disconnect after its response.
    if ([self, ...connected].every((signer) => attempt.responded.has(signer))) return this.#deriveOrder(attempt, true)
    // A Byzantine signer may be among the first, with a report that holds the watermark back.
    const graceMs = Math.max(MIN_GRACE_MS, now - attempt.startedAt)
    timers.setIfEarlier('late reports', now + graceMs, () => this.#deriveOrder(attempt, false))
  }

  onBodies(from: number, message: MessageOf<'bodies'>): void {
    const attempt = this.#attemptOf(message)
    if (attempt?.fetch?.supplier !== from) return
    const { manifest, now } = this.ctx
    const wanted = new Set(attempt.fetch.order.map(({ txId }) => txId))
    const fetched = new Map<Id, QueuedTransaction>()
    for (const transaction of message.transactions) {
      const txId = transactionId(manifest.clusterId, transaction)
      if (!wanted.delete(txId) || !mayBeInFairBatch(this.ctx, transaction)) break
      fetched.set(txId, { transaction, since: now })
    }
    this.#end(this.#contentOf(attempt, attempt.fetch.order, fetched))
  }

  #attemptOf({ epoch, attempt }: { epoch: number; attempt: number }): Attempt | undefined {
    return epoch === this.ctx.manifest.epoch && attempt === this.#attempt?.number ? this.#attempt : undefined
  }

  #deriveOrder(attempt: Attempt, isLastChance: boolean): void {
    const { journal, manifest, batchSize, fairThresholds, self, timers, now } = this.ctx
    timers.clear('late reports')
    const order = fairOrderOf(attempt.reports, fairThresholds).slice(0, batchSize)
    const [first] = order
    if (!first || order.every(({ txId }) => journal.hasExecuted(txId)))
      return this.#awaitsReports(attempt, isLastChance) ? undefined : this.#end()
    const content = this.#contentOf(attempt, order)
    if (content) return this.#end(content)
    // Byzantine signers choose which transaction is first and who holds it, but not their turns.
    const turnOf = (signer: number) => this.#supplierTurns.get(signer) ?? 0
    const holders = attempt.reports.filter(({ signer, txIds }) => signer !== self && txIds.includes(first.txId))
    const [supplier] = holders.map(({ signer }) => signer).sort((a, b) => turnOf(a) - turnOf(b))
    if (supplier === undefined) return this.#end()
    attempt.fetch = { order, supplier, askedAt: now }
    this.ctx.setAdaptiveTimer('reports', manifest.timing.hopTimeoutMs, () => this.#end())
    const txIds = order.map(({ txId }) => txId).filter((txId) => !this.pool.get(txId))
    this.ctx.sendImmediately(supplier, {
      type: 'bodies-request',
      epoch: manifest.epoch,
      attempt: attempt.number,
      txIds,
    })
  }

  /**
   * Whether a slow signer's report could still give this signer's oldest transaction a majority
   * time. Starting again at once would leave that signer out every time.
   */
  #awaitsReports({ startedAt }: Attempt, isLastChance: boolean): boolean {
    const waitedMs = startedAt - (this.pool.oldest?.since ?? startedAt)
    return !isLastChance && waitedMs > this.ctx.manifest.timing.catchUpWaitMs
  }

  /** Returns the longest prefix of the order that this signer holds and that fits into a batch. */
  #contentOf(
    { reports }: Attempt,
    order: readonly MajorityTime[],
    fetched?: ReadonlyMap<Id, QueuedTransaction>,
  ): BatchContent | undefined {
    const held: QueuedTransaction[] = []
    for (const { txId } of order) {
      const queued = this.pool.get(txId) ?? fetched?.get(txId)
      if (!queued) break
      held.push(queued)
    }
    const transactions = [...prefixThatFits(held, held.length)].map(({ transaction }) => transaction)
    const last = order[transactions.length - 1]
    return last && { transactions, timeMs: millisecondsOf(last), reports: encodeReports(reports) }
  }

  #end(content?: BatchContent): void {
    const [{ manifest, now }, fetch] = [this.ctx, this.#attempt?.fetch]
    if (fetch) {
      const waitedMs = content ? now - fetch.askedAt : manifest.timing.hopTimeoutMs
      this.#supplierTurns.set(fetch.supplier, now + manifest.n * waitedMs)
    }
    this.#attempt = undefined
    for (const name of ['reports', 'late reports']) this.ctx.timers.clear(name)
    this.onEnd(content)
  }
}
