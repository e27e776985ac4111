/**
 * Plans and measures closed-loop load, in which some signers always have one batch in flight.
 * Throughput and latency are measured from the time when all of these signers have completed their
 * first batch until one of them completes its last.
 */
import type { Id } from '../base/bytes.js'
import type { SeededRandom } from '../base/prng.js'
import { type Transaction, transactionId } from '../protocol/model/transaction.js'
import type { TransactionHistory } from './history-of-simulated-run.js'
import { quantile } from './quantile.js'
import { BUNDLED_BYTES, type Scenario } from './scenario.js'
import type { Costs } from './simulated-cluster.js'
import type { PlannedTransaction } from './workload.js'

/** The results of a run under load. */
export interface LoadResult {
  /** Transactions acknowledged to clients per virtual second. */
  txsPerSecond: number
  batchesPerSecond: number
  /**
   * The median time from submission to execution at the receiving signer. `p95Ms` is the 95th
   * percentile.
   */
  latencyMs: number
  p95Ms: number
  /**
   * The sending rate of the busiest signer in Mbit/s. `cpuShare` is the utilization of the busiest
   * core.
   */
  uplinkMbit: number
  cpuShare: number
  /**
   * The length of the measurement in virtual milliseconds. `batches` counts the batches completed
   * in it.
   */
  measuredMs: number
  batches: number
}

/**
 * Plans the batches of a run under load, in rounds of one batch per loaded signer. A bundle of
 * transactions is modelled as one transaction of the same total size, because signers sign and
 * order whole batches and only transport their contents.
 */
export function planLoad(
  { n, load, turns, bundle, windowMs }: Scenario,
  clusterId: Id,
  random: SeededRandom,
): PlannedTransaction[] {
  const signers = Array.from({ length: n }, (_, i) => ({ i, at: random.fraction() }))
    .sort((a, b) => a.at - b.at)
    .slice(0, load)
  return Array.from({ length: turns * load }, (_, index) => {
    const transaction: Transaction = {
      deps: [`load:${index}`],
      payload: random.bytes(bundle * BUNDLED_BYTES),
      client: null,
      nonce: random.bytes(16),
      expiry: null,
      signature: null,
    }
    const isFirst = index < load
    return {
      transaction,
      txId: transactionId(clusterId, transaction),
      atMs: isFirst ? random.fraction() * windowMs : 0,
      after: isFirst ? null : index - load,
      signer: signers[index % load]?.i ?? 0,
    }
  })
}

/**
 * Computes throughput and latency, or returns null if too few batches were executed. `all` lists
 * the transactions in plan order. `busiest` holds, for each cost, the highest total of any signer.
 */
export function measureLoad(
  { load, bundle }: Scenario,
  all: Iterable<TransactionHistory>,
  busiest: Costs,
): LoadResult | null {
  const done = [...all].flatMap(({ keys, submittedAt, acknowledgedAt }) => {
    const index = Number(keys[0]?.split(':')[1])
    return acknowledgedAt === undefined || !Number.isInteger(index)
      ? []
      : [{ chain: index % load, submittedAt, acknowledgedAt }]
  })
  const chains = Array.from({ length: load }, (_, chain) =>
    done.filter((one) => one.chain === chain).map((one) => one.acknowledgedAt),
  )
  const from = Math.max(...chains.map((times) => Math.min(...times)))
  const until = Math.min(...chains.map((times) => Math.max(...times)))
  const measured = done.filter(({ acknowledgedAt }) => acknowledgedAt > from && acknowledgedAt <= until)
  if (measured.length === 0) return null
  const batchesPerSecond = (measured.length * 1000) / (until - from)
  const latencies = measured.map(({ submittedAt, acknowledgedAt }) => acknowledgedAt - submittedAt)
  // Divide the work of the whole run by all its batches, because the totals include work outside
  // the measured interval.
  const perBatch = (cost: number) => cost / done.length
  return {
    txsPerSecond: batchesPerSecond * bundle,
    batchesPerSecond,
    latencyMs: quantile(latencies, 0.5),
    p95Ms: quantile(latencies, 0.95),
    uplinkMbit: (perBatch(busiest.bytes) * batchesPerSecond * 8) / 1e6,
    cpuShare: (perBatch(busiest.workMs) * batchesPerSecond) / 1000,
    measuredMs: until - from,
    batches: measured.length,
  }
}
