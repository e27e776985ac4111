/**
 * Lets a Byzantine signer ask for arrival reports at any time, and build a batch from the reports
 * and transactions of its choice whenever a quorum responds. `unfair-root-attack.ts` makes unfair
 * choices. Other strategies use it to get batches that conflict with those of honest root signers.
 */
import type { Id } from '../../base/bytes.js'
import { dropOldest } from '../../base/collections.js'
import { prefixThatFits } from '../core/batching/transaction-selection.js'
import type { Effect, Event } from '../core/events-and-effects.js'
import { type ArrivalReport, arrivalsPerReport, validateReport } from '../model/arrival-report.js'
import { isReconfiguration } from '../model/dependency-keys.js'
import { fairOrderOf, fairThresholdsOf, type MajorityTime, millisecondsOf } from '../model/fair-order.js'
import { LIMITS } from '../model/protocol-limits.js'
import { type Transaction, transactionId } from '../model/transaction.js'
import type { AttackContext } from './byzantine-signer.js'
import { batchWithReports, earliestReport, mayPropose } from './fabricate-batches.js'

/** What the attacker knows when it builds a batch. */
export interface Knowledge {
  /** The other signers' responses to the current request, and earlier responses. */
  fresh: readonly ArrivalReport[]
  stale: readonly ArrivalReport[]
  /** The unexecuted transactions in the order in which the attacker received them. */
  waiting: readonly Id[]
  transactions: ReadonlyMap<Id, Transaction>
}

/** The content of a batch. A batch that `isInvalid` is never decided, so nothing waits for it. */
export interface Choice {
  reports: readonly ArrivalReport[]
  order: readonly MajorityTime[]
  isInvalid?: boolean
}

/** The wrapped honest signer numbers its own attempts from 1. */
const FIRST_ATTEMPT = 2 ** 30
/** How long the attacker waits for the reports of all signers. */
const REPORT_WAIT_MS = 40
const MAX_STALE_REPORTS = 64

/** Returns the choice of all transactions that these reports order. */
export function allOrderedBy({ manifest }: AttackContext, reports: readonly ArrivalReport[]): Choice {
  return { reports, order: fairOrderOf(reports, fairThresholdsOf(manifest)) }
}

export class OutOfTurnRoot {
  readonly #transactions = new Map<Id, Transaction>()
  readonly #waiting = new Set<Id>()
  #stale: ArrivalReport[] = []
  #attempt: { number: number; startedAt: number; reports: Map<number, ArrivalReport> } | undefined
  #attempts = FIRST_ATTEMPT
  /** The back-off after attempts that yielded no batch. */
  #retry = { at: Number.NEGATIVE_INFINITY, delayMs: 0 }
  #ownBatchId: Id | undefined

  /** By default, the attacker uses all fresh reports. */
  constructor(
    private readonly tools: AttackContext,
    private readonly choose = ({ fresh, waiting }: Knowledge): Choice =>
      allOrderedBy(tools, [...fresh, earliestReport(tools, waiting)]),
  ) {}

  /** Observes a step of the wrapped signer, and returns further effects. */
  step(event: Event, effects: readonly Effect[]): Effect[] {
    const { journal, manifest, self } = this.tools
    this.#observe(event, effects)
    if (!mayPropose(this.tools, event) || journal.fences.length > 0) return []
    const { now } = event
    if (this.#attempt) return this.#endAttempt(this.#attempt, now)
    if (this.#waiting.size === 0 || now < this.#retry.at || journal.undecided.has(this.#ownBatchId ?? '')) return []
    this.#attempt = { number: ++this.#attempts, startedAt: now, reports: new Map() }
    const message = { type: 'report-request', epoch: manifest.epoch, attempt: this.#attempts, after: null } as const
    return manifest.signers.flatMap((_, to): Effect[] => (to === self ? [] : [{ type: 'send', to, message }]))
  }

  #observe(event: Event, effects: readonly Effect[]): void {
    const { crypto, manifest } = this.tools
    if (event.type === 'submit') for (const { transaction } of event.requests) this.#remember(transaction)
    for (const effect of effects)
      if (effect.type === 'execute') for (const txId of effect.executed.batch.txIds) this.#waiting.delete(txId)
    if (event.type !== 'message') return
    const { message } = event
    if (message.type === 'relay') for (const transaction of message.transactions) this.#remember(transaction)
    if (message.type !== 'report' || message.attempt !== this.#attempt?.number) return
    if (validateReport(crypto.ed25519, manifest, message.report) === undefined)
      this.#attempt.reports.set(message.report.signer, message.report)
  }

  #remember(transaction: Transaction): void {
    const { manifest, journal, check } = this.tools
    const txId = transactionId(manifest.clusterId, transaction)
    if (this.#transactions.has(txId) || isReconfiguration(transaction.deps) || check(transaction) !== undefined) return
    dropOldest(this.#transactions.set(txId, transaction), 2 * LIMITS.arrivalsPerReport)
    if (!journal.hasExecuted(txId)) dropOldest(this.#waiting.add(txId), arrivalsPerReport(manifest.n))
    this.#retry = { at: Number.NEGATIVE_INFINITY, delayMs: 0 }
  }

  #endAttempt(
    { startedAt, reports }: { startedAt: number; reports: Map<number, ArrivalReport> },
    now: number,
  ): Effect[] {
    const { n, quorum, timing } = this.tools.manifest
    const hasQuorum = reports.size + 1 >= quorum
    if (reports.size + 1 < n && now < startedAt + (hasQuorum ? REPORT_WAIT_MS : timing.hopTimeoutMs)) return []
    this.#attempt = undefined
    const fresh = [...reports.values()]
    const knowledge = { fresh, stale: this.#stale, waiting: [...this.#waiting], transactions: this.#transactions }
    const effects = hasQuorum ? this.#propose(this.choose(knowledge), now) : []
    this.#stale = [...this.#stale, ...fresh].slice(-MAX_STALE_REPORTS)
    const delayMs = effects.length > 0 ? 0 : Math.max(REPORT_WAIT_MS / 4, 2 * this.#retry.delayMs)
    this.#retry = { at: now + delayMs, delayMs }
    return effects
  }

  /** Proposes as much of a choice as the attacker holds, unless all of that is executed. */
  #propose({ reports, order, isInvalid }: Choice, now: number): Effect[] {
    const { journal, self } = this.tools
    const held: { transaction: Transaction; since: number }[] = []
    for (const { txId } of order) {
      const transaction = this.#transactions.get(txId)
      if (!transaction) break
      held.push({ transaction, since: now })
    }
    const transactions = [...prefixThatFits(held, LIMITS.transactionsPerBatch)].map(({ transaction }) => transaction)
    const taken = order.slice(0, transactions.length)
    if (taken.every(({ txId }) => journal.hasExecuted(txId))) return []
    const timeMs = Math.max(...taken.map(millisecondsOf))
    const batch = batchWithReports(this.tools, { transactions, reports, timeMs }, journal.nextSequence(self))
    this.#ownBatchId = isInvalid ? undefined : batch.id
    return this.tools.propose(batch, now)
  }
}
