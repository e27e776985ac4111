/**
 * The part of the attack `front-run` that is specific to fair order (protocol/fair-order.md). The
 * attacker's reports give rivals the earliest possible times, and omit victims. It asks for reports
 * whether or not it has the turn, and builds batches from those that are best for the oldest rival.
 */
import { type Id, utf8 } from '../../base/bytes.js'
import { digestOf } from '../../base/hash.js'
import { prefixThatFits } from '../core/batching/transaction-selection.js'
import type { Effect, Event } from '../core/events-and-effects.js'
import type { Arrival, ArrivalPool } from '../core/fair/arrival-pool.js'
import type { Signer, SignerOptions } from '../core/signer.js'
import { type ArrivalReport, RUN_BYTES, signReport, validateReport } from '../model/arrival-report.js'
import {
  encodeReports,
  type FairThresholds,
  fairOrderOf,
  fairThresholdsOf,
  millisecondsOf,
} from '../model/fair-order.js'
import type { Message } from '../model/message.js'
import { LIMITS } from '../model/protocol-limits.js'
import type { Rivals } from './rival-transactions.js'

/** A rival and its victim. */
export interface Race {
  rivalId: Id
  victimId: Id
}

type Report = Pick<ArrivalReport, 'signer' | 'upToUs' | 'txIds' | 'timesUs'>

/** Returns at least a quorum of the reports that order the rival first, if there are such. */
export function reportsThatFavour<R extends Report>(
  { rivalId, victimId }: Race,
  reports: readonly R[],
  thresholds: FairThresholds,
): R[] | undefined {
  const timeOf = ({ txIds, timesUs }: R, txId: Id) => timesUs[txIds.indexOf(txId)] ?? Number.POSITIVE_INFINITY
  const all = reports.map((report) => ({
    report,
    rivalUs: timeOf(report, rivalId),
    victimUs: timeOf(report, victimId),
  }))
  // Try each arrival of the rival as its majority time. The best reports lack the victim by then,
  // and the next best have the rival.
  for (const { rivalUs: atUs } of all) {
    const rank = ({ rivalUs, victimUs }: (typeof all)[number]) => (victimUs <= atUs ? 2 : 0) + (rivalUs <= atUs ? 0 : 1)
    const ranked = all.filter(({ report }) => report.upToUs >= atUs).sort((a, b) => rank(a) - rank(b))
    const decisive = ranked.filter(({ rivalUs }) => rivalUs <= atUs)[thresholds.majority - 1]
    if (!decisive) continue
    const chosen = ranked
      .slice(0, Math.max(thresholds.quorum, ranked.indexOf(decisive) + 1))
      .map(({ report }) => report)
    const first = fairOrderOf(chosen, thresholds).find(({ txId }) => txId === rivalId || txId === victimId)
    if (first?.txId === rivalId) return chosen
  }
  return undefined
}

export class BiasedReports {
  /** The reports that the current attempt to build a batch has collected, by signer. */
  #attempt: { reports: Map<number, ArrivalReport>; until: number } | undefined
  #attempts = 0
  /** The rival for which a second attempt was made, because the first may have been too early. */
  #retriedRivalId: Id | undefined
  #latestBatchId: Id | null = null
  #run: Uint8Array | undefined
  #sequence = 0

  constructor(
    private readonly signer: Signer,
    private readonly options: SignerOptions,
    private readonly pool: ArrivalPool,
    private readonly rivals: Rivals,
  ) {}

  get wakeAt(): number | undefined {
    return this.#attempt?.until
  }

  /** Handles a report or a request for one. Returns undefined for any other message. */
  receive({ from, message, now }: Extract<Event, { type: 'message' }>): Effect[] | undefined {
    if (message.type !== 'report-request' && message.type !== 'report') return undefined
    const { manifest } = this.signer.journal
    const { epoch, attempt } = message
    if (epoch !== manifest.epoch) return []
    if (message.type === 'report-request')
      return [sendAtOnce(from, { type: 'report', epoch, attempt, report: this.#falseReport(now, from) })]
    const { report } = message
    if (attempt === this.#attempts && validateReport(this.options.crypto.ed25519, manifest, report) === undefined)
      this.#attempt?.reports.set(report.signer, report)
    return []
  }

  /** Ends and starts attempts to build a batch. `effects` are those of the current step. */
  poll(now: number, effects: readonly Effect[]): Effect[] {
    const { journal, connected } = this.signer
    const { epoch, quorum, timing } = journal.manifest
    for (const effect of effects) if (effect.type === 'execute') this.#latestBatchId = effect.executed.batch.id
    if (this.#attempt) {
      const { reports, until } = this.#attempt
      if (reports.size < connected.size && now < until) return []
      this.#attempt = undefined
      if (this.#mayPropose) this.#proposeFrom([...reports.values(), this.#falseReport(now)])
    }
    if (!this.pool.oldest || connected.size + 1 < quorum || !this.#mayPropose) return []
    this.#attempt = { reports: new Map(), until: now + timing.hopTimeoutMs }
    const request = { type: 'report-request', epoch, attempt: ++this.#attempts, after: this.#latestBatchId } as const
    return [...connected].map((to) => sendAtOnce(to, request))
  }

  /** Whether the signer may propose, and all of its own batches are executed. */
  get #mayPropose(): boolean {
    const { journal, self, components } = this.signer
    const unexecuted = [...journal.undecided, ...journal.waiting.keys()]
    return components.proposer.mayPropose && unexecuted.every((id) => journal.get(id)?.batch.initiator !== self)
  }

  #proposeFrom(all: readonly ArrivalReport[]): void {
    const { journal, components } = this.signer
    const thresholds = fairThresholdsOf(journal.manifest)
    const race = this.#oldestRace()
    const favourable = race && reportsThatFavour(race, all, thresholds)
    if (race && !favourable && race.rivalId !== this.#retriedRivalId) {
      this.#retriedRivalId = race.rivalId
      return
    }
    // A lost race gets a batch too, or another signer would take over the turn.
    const reports = favourable ?? all
    const order = fairOrderOf(reports, thresholds)
    const held: Arrival[] = []
    for (const { txId } of order) {
      const arrival = this.pool.get(txId)
      if (!arrival) break
      held.push(arrival)
    }
    const transactions = [...prefixThatFits(held, LIMITS.transactionsPerBatch)].map(({ transaction }) => transaction)
    const last = order[transactions.length - 1]
    if (last)
      components.proposer.propose({ transactions, timeMs: millisecondsOf(last), reports: encodeReports(reports) })
  }

  #oldestRace(): Race | undefined {
    for (const { txId, transaction } of this.pool.arrivals) {
      const victimId = this.rivals.victimIdOf(transaction)
      if (victimId !== undefined && !this.signer.journal.hasExecuted(victimId)) return { rivalId: txId, victimId }
    }
    return undefined
  }

  #falseReport(now: number, root = this.signer.self): ArrivalReport {
    const { crypto, linkSecretKey } = this.options
    const upToUs = this.pool.nextTimeUs()
    const txIds = [...this.pool.arrivals]
      .filter(({ transaction }) => !this.rivals.isVictim(transaction))
      .map(({ txId }) => txId)
    // Each start numbers its reports apart, because two reports with one number would be evidence.
    this.#run ??= digestOf(utf8(`front-run ${upToUs} ${now}`)).subarray(0, RUN_BYTES)
    const numbered = { signer: this.signer.self, run: this.#run, sequence: this.#sequence++ }
    const report = { ...numbered, root, upToUs, txIds, timesUs: txIds.map((_, i) => i) }
    return signReport(crypto.ed25519, this.signer.journal.manifest, linkSecretKey, report)
  }
}

function sendAtOnce(to: number, message: Message): Effect {
  return { type: 'send', to, message, isPassedOn: true }
}
