/** Runs one simulation, and reduces it to the figures that `musig sim scale` compares. */
import type { Id } from '../../base/bytes.js'
import type { History } from '../history-of-simulated-run.js'
import type { LoadResult } from '../measure-throughput-and-latency.js'
import { quantile } from '../quantile.js'
import type { Scenario } from '../scenario.js'
import { type PerSigner, type RunResult, simulate, type Verdict } from '../simulate.js'

/**
 * The figures of every run (docs/simulator.md, *Comparing sizes*). A latency is the median of the
 * run's transactions. A cost is for one transaction or, under load, for one batch.
 */
export const FIGURES = [
  'hops',
  'latencyVirtualMs',
  'everywhereVirtualMs',
  'messagesPerSigner',
  'messagesOfBusiest',
  'bytesPerSigner',
  'bytesOfBusiest',
  'signaturesPerSigner',
  'verificationsPerSigner',
] as const

/** The further figures of a run under load. */
export const LOAD_FIGURES = [
  'p50VirtualMs',
  'p95VirtualMs',
  'txsPerSecond',
  'uplinkMbit',
  'cpuPercent',
  'maxTxsPerSecond',
  'maxTxsPerSecondInTurns',
] as const

export type Figure = (typeof FIGURES | typeof LOAD_FIGURES)[number]
type Figures = Partial<Record<Figure, number>>

/** A run that gives no figures, because it failed or is inconclusive. */
export interface UnmeasuredRun {
  verdict: Exclude<Verdict, 'ok'>
  reasons: string[]
  /** The command that replays the run. */
  command: string
}

export type Measurement = { type: 'measured'; figures: Figures } | { type: 'unmeasured'; run: UnmeasuredRun }

/** Runs a scenario. Throws `BAD_INPUT` if it is invalid. */
export function measureRun(scenario: Scenario): Measurement {
  let [submitted, everywhereVirtualMs] = [0, 0]
  const result = simulate(scenario, {
    history: (history) => {
      submitted = history.transactions.size
      everywhereVirtualMs = quantile(latenciesEverywhere(history), 0.5)
    },
  })
  const run = unmeasuredRunOf(scenario, result)
  if (run) return { type: 'unmeasured', run }
  const { latency, perSigner, busiest, load } = result
  const figures = {
    hops: latency.hops,
    latencyVirtualMs: latency.ms,
    everywhereVirtualMs,
    messagesPerSigner: perSigner.messages / submitted,
    messagesOfBusiest: busiest.messages / submitted,
    bytesPerSigner: perSigner.bytes / submitted,
    bytesOfBusiest: busiest.bytes / submitted,
    signaturesPerSigner: perSigner.signatures / submitted,
    verificationsPerSigner: perSigner.verifications / submitted,
    ...(load && loadFigures(scenario, result, load, submitted)),
  }
  return { type: 'measured', figures }
}

function unmeasuredRunOf({ load }: Scenario, result: RunResult): UnmeasuredRun | undefined {
  const { verdict, violations, unknown, command } = result
  if (verdict !== 'ok')
    return { verdict, command, reasons: [...violations.map(({ id, text }) => `${id}  ${text}`), ...unknown] }
  const inconclusive = (reason: string): UnmeasuredRun => ({ verdict: 'unknown', command, reasons: [reason] })
  // The transactions that never finish would be missing from the latency, which would look too good.
  if (result.live === null) return inconclusive('the faults leave too few signers to guarantee progress')
  if (load > 0 && !result.load)
    return inconclusive('no batch finished under the full load; raise --batches-per-signer or --delay')
  return undefined
}

/** Returns, for each executed transaction, the time until the last honest signer first executed it. */
function latenciesEverywhere({ signers, transactions }: History): number[] {
  const lastAt = new Map<Id, number>()
  for (const { executed } of signers) {
    const seen = new Set<Id>()
    for (const { at, applied } of executed)
      for (const txId of applied) {
        if (!seen.has(txId)) lastAt.set(txId, Math.max(at, lastAt.get(txId) ?? at))
        seen.add(txId)
      }
  }
  return [...transactions.values()].flatMap(({ txId, submittedAt }) => {
    const at = lastAt.get(txId)
    return at === undefined ? [] : [at - submittedAt]
  })
}

function loadFigures(scenario: Scenario, result: RunResult, load: LoadResult, batches: number): Figures {
  const ofBusiest = maxTxsPerSecond(scenario, result.busiest, batches)
  const ofAverage = maxTxsPerSecond(scenario, result.perSigner, batches)
  return {
    p50VirtualMs: load.latencyMs,
    p95VirtualMs: load.p95Ms,
    txsPerSecond: load.txsPerSecond,
    uplinkMbit: load.uplinkMbit,
    cpuPercent: 100 * load.cpuShare,
    ...(Number.isFinite(ofBusiest) && { maxTxsPerSecond: ofBusiest, maxTxsPerSecondInTurns: ofAverage }),
  }
}

/**
 * Returns the throughput that would fill the core or the uplink of a signer with these costs for
 * `batches` batches. It is infinite if computation is free and bandwidth is unlimited.
 */
function maxTxsPerSecond({ bandwidth, bundle }: Scenario, { workMs, bytes }: PerSigner, batches: number): number {
  const uplinkSeconds = bandwidth > 0 ? (8 * bytes) / (bandwidth * 1e6) : 0
  return (bundle * batches) / Math.max(workMs / 1000, uplinkSeconds)
}
