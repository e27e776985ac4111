/**
 * The rule of fair order (protocol/fair-order.md): a batch carries the arrival reports of a quorum,
 * and its transactions are the first ones in the order that these reports give. The rule reads
 * nothing but the batch and the manifest, so it needs no durable state, and anyone can check it.
 */

import type { Ed25519 } from '../../base/bls/backend.js'
import type { Id } from '../../base/bytes.js'
import { fromCbor, list, toCbor } from '../../base/codec.js'
import { MusigError } from '../../base/errors.js'
import { type ArrivalReport, type ReportObserver, reportCodec, validateReport } from './arrival-report.js'
import { timestampMsOf } from './batch-time.js'
import { isReconfiguration } from './dependency-keys.js'
import type { Manifest } from './manifest.js'
import { LIMITS } from './protocol-limits.js'
import { type Batch, encodedReportsOf } from './transaction.js'

/** The numbers of signers that determine the watermark, and the time of a transaction. */
export interface FairThresholds {
  quorum: number
  majority: number
}

/** The time at which a majority had a transaction, and the signer that completed the majority. */
export interface MajorityTime {
  txId: Id
  timeUs: number
  signer: number
}

type Reports = readonly Pick<ArrivalReport, 'signer' | 'upToUs' | 'txIds' | 'timesUs'>[]

const reportsCodec = list(reportCodec, LIMITS.fairSigners)

export function fairThresholdsOf({
  quorum,
  fairThreshold,
}: Pick<Manifest, 'quorum' | 'fairThreshold'>): FairThresholds {
  return { quorum, majority: fairThreshold }
}

/**
 * Returns the latest time up to which a quorum has reported, or −1 if there are too few reports.
 */
export function watermarkOf(reports: Reports, { quorum }: FairThresholds): number {
  return reports.map(({ upToUs }) => upToUs).sort((a, b) => b - a)[quorum - 1] ?? -1
}

/**
 * Returns the transactions that a majority had received by the watermark, in the order of their
 * majority times. The signer breaks ties, so the order never depends on a transaction's id.
 */
export function fairOrderOf(reports: Reports, thresholds: FairThresholds): MajorityTime[] {
  const watermark = watermarkOf(reports, thresholds)
  const arrivalsById = new Map<Id, MajorityTime[]>()
  for (const { signer, txIds, timesUs } of reports)
    txIds.forEach((txId, i) => {
      const arrival = { txId, timeUs: timesUs[i] as number, signer }
      if (arrival.timeUs > watermark) return
      const arrivals = arrivalsById.get(txId)
      if (!arrivals) arrivalsById.set(txId, [arrival])
      // A report that lists a transaction twice counts once.
      else if (arrivals.at(-1)?.signer !== signer) arrivals.push(arrival)
    })
  const order: MajorityTime[] = []
  for (const arrivals of arrivalsById.values()) {
    const decisive = arrivals.sort(byTime)[thresholds.majority - 1]
    if (decisive) order.push(decisive)
  }
  return order.sort(byTime)
}

function byTime(a: MajorityTime, b: MajorityTime): number {
  return a.timeUs - b.timeUs || a.signer - b.signer
}

export function millisecondsOf({ timeUs }: Pick<MajorityTime, 'timeUs'>): number {
  return Math.floor(timeUs / 1000)
}

/** Encodes reports for a batch, in the order of their signers. */
export function encodeReports(reports: Iterable<ArrivalReport>): Uint8Array {
  return toCbor(
    reportsCodec,
    [...reports].sort((a, b) => a.signer - b.signer),
  )
}

/** Returns the reports of a batch, or undefined if it has none. Throws `BAD_ENCODING`. */
export function reportsOf(batch: Batch): ArrivalReport[] | undefined {
  const encoded = encodedReportsOf(batch)
  return encoded && fromCbor(reportsCodec, encoded, LIMITS.reportsBytes, 'batch.reports', { shares: true })
}

/**
 * The majority times of the batches that were validated, so that execution need not derive them.
 */
const knownTimesMs = new WeakMap<Batch, readonly number[]>()

/**
 * Returns the majority time of each transaction of a valid batch, in Unix milliseconds, or
 * undefined if the batch has no reports.
 */
export function majorityTimesMsOf(batch: Batch, thresholds: FairThresholds): readonly number[] | undefined {
  const known = knownTimesMs.get(batch)
  knownTimesMs.delete(batch)
  if (known) return known
  const reports = reportsOf(batch)
  return reports && fairOrderOf(reports, thresholds).slice(0, batch.txIds.length).map(millisecondsOf)
}

/**
 * Returns the reason why a batch breaks the rule of fair order, or undefined. `manifest` is that of
 * the batch's epoch. Reconfigurations and the batches of other clusters must have no reports.
 */
export function validateFairOrder(
  ed25519: Ed25519,
  manifest: Manifest,
  batch: Batch,
  thresholds = fairThresholdsOf(manifest),
  observe?: ReportObserver,
): string | undefined {
  let reports: ArrivalReport[] | undefined
  try {
    reports = reportsOf(batch)
  } catch (error) {
    if (error instanceof MusigError) return error.message
    throw error
  }
  if (manifest.order !== 'fair' || isReconfiguration(batch.keys))
    return reports && 'arrival reports in a batch that must have none'
  if (!reports || reports.length < thresholds.quorum)
    return `${reports?.length ?? 0} arrival reports, fewer than the quorum of ${thresholds.quorum}`
  for (const [i, report] of reports.entries()) {
    if (report.signer <= (reports[i - 1]?.signer ?? -1)) return 'arrival reports that are not sorted and unique'
    if (report.root !== batch.initiator) return `the report of signer ${report.signer} is for another root signer`
    const problem = validateReport(ed25519, manifest, report, observe)
    if (problem !== undefined) return problem
  }
  const { txIds } = batch
  const order = fairOrderOf(reports, thresholds).slice(0, txIds.length)
  const misplaced = txIds.findIndex((txId, i) => txId !== order[i]?.txId)
  if (misplaced >= 0) return `transaction ${misplaced} is not the next one in the order of the arrival reports`
  const timesMs = order.map(millisecondsOf)
  if (timestampMsOf(batch) !== timesMs.at(-1)) return 'a timestamp other than the majority time of the last transaction'
  knownTimesMs.set(batch, timesMs)
  return undefined
}
