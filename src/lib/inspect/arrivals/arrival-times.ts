/**
 * Explains the position of a transaction in a cluster with fair order (protocol/fair-order.md):
 * when each signer received it and its neighbours, according to the reports in their batches.
 */

import type { Ed25519 } from '../../base/bls/backend.js'
import type { Id } from '../../base/bytes.js'
import { invariant, MusigError } from '../../base/errors.js'
import type { ArrivalReport } from '../../protocol/model/arrival-report.js'
import {
  fairOrderOf,
  fairThresholdsOf,
  type MajorityTime,
  reportsOf,
  validateFairOrder,
  watermarkOf,
} from '../../protocol/model/fair-order.js'
import type { Manifest } from '../../protocol/model/manifest.js'
import type { Batch } from '../../protocol/model/transaction.js'
import type { SignerFindings } from '../batch/diagram-data.js'
import { toNumber } from '../drawing/signer-numbers.js'
import { shortIds } from '../drawing/terminal-formatting.js'

/**
 * What the reports in a transaction's batch say about it. Times are in Unix microseconds, and
 * signers are indexes into the manifest of the batch's epoch.
 */
export interface TransactionArrivals {
  readonly txId: Id
  readonly batchId: Id
  readonly index: number
  readonly keys: readonly string[]
  readonly majorityTimeUs: number
  /** The signer whose arrival time is the majority time. */
  readonly majoritySigner: number
  readonly watermarkUs: number
  /** Each signer's arrival time; null if it has no report, or if that omits the transaction. */
  readonly arrivalsUs: readonly (number | null)[]
  /** The time at which each signer's report ends; null if the batch has no report of the signer. */
  readonly reportedUpToUs: readonly (number | null)[]
}

/** A transaction and its neighbours in the order. `sentences` explains each neighbour. */
export interface ArrivalTimes extends SignerFindings {
  readonly epoch: number
  readonly n: number
  readonly quorum: number
  readonly majority: number
  readonly before: TransactionArrivals | null
  readonly transaction: TransactionArrivals
  readonly after: TransactionArrivals | null
  readonly sentences: readonly string[]
}

/** Explains why a transaction in a batch has no arrival times. */
export const NO_REPORTS = 'A reconfiguration has no arrival reports, so the votes on its batch give its position.'

/** A batch whose reports have valid signatures and give the order of its transactions. */
export class ReportedBatch {
  readonly #reports: readonly ArrivalReport[]
  readonly #order: readonly MajorityTime[]

  /** Throws `CHECK_FAILED` if the batch breaks the rule of fair order. */
  constructor(
    ed25519: Ed25519,
    readonly manifest: Manifest,
    readonly batch: Batch,
  ) {
    const problem = validateFairOrder(ed25519, manifest, batch)
    if (problem !== undefined)
      throw new MusigError(
        'CHECK_FAILED',
        `the node returned batch ${batch.id}, which breaks the rule of fair order (${problem}); query another node with --from`,
      )
    this.#reports = reportsOf(batch) ?? []
    this.#order = fairOrderOf(this.#reports, fairThresholdsOf(manifest))
  }

  /** Returns what the reports say about the transaction with this index in the batch. */
  arrivalsOf(index: number): TransactionArrivals {
    const { manifest, batch } = this
    const [decisive, transaction] = [this.#order[index], batch.transactions[index]]
    invariant(decisive && transaction, 'each transaction of a batch with reports must have a majority time')
    const reports = manifest.signers.map((_, signer) => this.#reports.find((report) => report.signer === signer))
    return {
      txId: decisive.txId,
      batchId: batch.id,
      index,
      keys: transaction.deps,
      majorityTimeUs: decisive.timeUs,
      majoritySigner: decisive.signer,
      watermarkUs: watermarkOf(this.#reports, fairThresholdsOf(manifest)),
      arrivalsUs: reports.map((report) => report?.timesUs[report.txIds.indexOf(decisive.txId)] ?? null),
      reportedUpToUs: reports.map((report) => report?.upToUs ?? null),
    }
  }
}

type Neighbourhood = Pick<ArrivalTimes, 'before' | 'transaction' | 'after'>

/** Adds the thresholds and the explanations to a transaction and its neighbours. */
export function explainArrivals(
  manifest: Manifest,
  neighbourhood: Neighbourhood,
  numbers?: readonly number[],
): ArrivalTimes {
  const { before, transaction, after } = neighbourhood
  const bounds = { epoch: manifest.epoch, n: manifest.n, ...fairThresholdsOf(manifest), ...(numbers && { numbers }) }
  const nameOf = namesOf(neighbourhood)
  const sentences = [
    ...(before ? [explainPair(bounds, before, transaction, nameOf)] : []),
    ...(after ? [explainPair(bounds, transaction, after, nameOf)] : []),
  ]
  return { ...bounds, before, transaction, after, sentences }
}

/** Returns a transaction and those of its neighbours that exist, in their order. */
export function transactionsOf({ before, transaction, after }: Neighbourhood): TransactionArrivals[] {
  return [before, transaction, after].filter((one) => one !== null)
}

/** Returns a function that shortens the ids of a transaction and its neighbours. */
export function namesOf(neighbourhood: Neighbourhood): (txId: Id) => string {
  return shortIds(transactionsOf(neighbourhood).map(({ txId }) => txId))
}

function explainPair(
  { n, majority, numbers }: Pick<ArrivalTimes, 'n' | 'majority' | 'numbers'>,
  first: TransactionArrivals,
  second: TransactionArrivals,
  nameOf: (txId: Id) => string,
): string {
  const [one, other] = [nameOf(first.txId), nameOf(second.txId)]
  const leadUs = second.majorityTimeUs - first.majorityTimeUs
  const start = `${one} comes before ${other} because`
  const end = first.keys.some((key) => second.keys.includes(key))
    ? '.'
    : '; they share no key, so the order has no effect.'
  const earlier = `a majority (${majority} of ${n} signers) had it ${durationText(leadUs)} earlier`
  if (first.batchId !== second.batchId)
    // The two batches have different reports, so their majority times need not be in order.
    return leadUs > 0
      ? `${start} it is in an earlier batch, and ${earlier}${end}`
      : `${start} it is in an earlier batch, whose reports do not show that a majority had ${other} first${end}`
  if (leadUs > 0) return `${start} ${earlier}${end}`
  const [winner, loser] = [first.majoritySigner, second.majoritySigner].map(toNumber({ numbers }))
  return `${start} both have the same majority time, and the tie goes to the manifest’s earlier signer that completed a majority (${winner}, not ${loser})${end}`
}

/** The units of long durations, each with the number of seconds from which it is used. */
const LONG_UNITS = [
  { name: 'years', seconds: 31_557_600, from: 1e8 },
  { name: 'days', seconds: 86_400, from: 1e6 },
  { name: 'h', seconds: 3600, from: 1e4 },
  { name: 's', seconds: 1, from: 100 },
]

/** Formats microseconds exactly up to a second, and with one decimal place above that. */
export function durationText(us: number): string {
  const unit = LONG_UNITS.find(({ from }) => us >= 1e6 * from)
  if (unit) return `${Number((us / 1e6 / unit.seconds).toFixed(1))} ${unit.name}`
  return `${Number((us / 1000).toFixed(us < 1e6 ? 3 : 1))} ms`
}
