/**
 * Suspects a signer whose arrival times are persistently far from the majority times
 * (protocol/evidence.md, *Outliers*). This proves nothing: a slow network or a client that skips a
 * signer has the same effect. Only a sample of the executed batches is examined.
 */
import { getOrAdd } from '../../../base/collections.js'
import type { ArrivalReport } from '../../model/arrival-report.js'
import { fairOrderOf, type MajorityTime, reportsOf } from '../../model/fair-order.js'
import type { ExecutedBatch } from '../events-and-effects.js'
import type { SignerContext } from '../shared-signer-state.js'

const SAMPLE_INTERVAL_MS = 1000
/** A signer is suspected while this many of its latest sampled reports err in one direction. */
const OUTLIERS_TO_SUSPECT = 15
const SAMPLES_KEPT = 20
/** The distance from the majority time that is normal, as a fraction of the recovery timeout. */
const TOLERANCE = 1 / 5

const REASONS = {
  early: 'it persistently reports arrival times long before the majority times',
  late: 'it persistently reports transactions long after the majority times, or omits them',
}
type Direction = keyof typeof REASONS

export class OutlierDetector {
  /** For each signer, the direction in which each of its latest sampled reports erred, if any. */
  readonly #samples = new Map<number, (Direction | undefined)[]>()
  #nextSampleAt = Number.NEGATIVE_INFINITY

  constructor(private readonly ctx: SignerContext) {}

  onBatchExecuted({ batch, skipped }: ExecutedBatch): void {
    const { now, manifest, fairThresholds } = this.ctx
    if (now < this.#nextSampleAt) return
    this.#nextSampleAt = now + SAMPLE_INTERVAL_MS
    const reports = reportsOf(batch) ?? []
    const order = fairOrderOf(reports, fairThresholds)
    // A signer rightly omits a duplicate, because it may have executed it already.
    const applied = order.slice(0, batch.txIds.length).filter((_, i) => !skipped.has(i))
    if (applied.length === 0) return
    for (const report of reports) {
      const direction = directionOf(report, applied, 1000 * TOLERANCE * manifest.timing.recoveryTimeoutMs)
      // A signer with a queue of transactions to relay really has them long before the others.
      const hasQueue = report.txIds.length > 2 * order.length
      this.#addSample(report.signer, direction === 'early' && hasQueue ? undefined : direction, batch.id)
    }
  }

  #addSample(signer: number, direction: Direction | undefined, batchId: string): void {
    const samples = getOrAdd(this.#samples, signer, () => [])
    if (samples.push(direction) > SAMPLES_KEPT) samples.shift()
    if (direction && samples.filter((one) => one === direction).length >= OUTLIERS_TO_SUSPECT)
      this.ctx.suspect(signer, `${direction}-arrivals`, REASONS[direction], batchId)
  }
}

/**
 * Returns the direction in which a report is too far off for most of these transactions. One that
 * the report omits counts as arriving at the report's end.
 */
function directionOf(
  { txIds, timesUs, upToUs }: ArrivalReport,
  transactions: readonly MajorityTime[],
  toleranceUs: number,
): Direction | undefined {
  const arrivals = new Map(txIds.map((txId, i) => [txId, timesUs[i]]))
  const offsetsUs = transactions.map(({ txId, timeUs }) => (arrivals.get(txId) ?? upToUs) - timeUs)
  const isMostly = (sign: number) => 2 * offsetsUs.filter((us) => sign * us > toleranceUs).length > offsetsUs.length
  return isMostly(1) ? 'late' : isMostly(-1) ? 'early' : undefined
}
