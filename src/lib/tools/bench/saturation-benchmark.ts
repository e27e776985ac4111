/**
 * Finds the saturation point of a cluster. A closed loop doubles the number of clients at each step
 * until throughput stops growing. An open loop at a lower rate then measures the latencies of the
 * unsaturated cluster.
 */

import { parseMachineName } from '../../protocol/machines/state-machine-versions.js'
import { type BenchTarget, clientFor } from './benchmark.js'
import { BENCH_LIMITS, type BenchSettings } from './benchmark-settings.js'
import { LoadGenerator, type LoadResult } from './load-generator.js'
import { probeSigners } from './probe-signers.js'
import { openWorkload } from './workload-module.js'

/** The factor by which throughput must grow in a step for the ramp to continue. */
const MIN_GROWTH = 1.05
/** The rate of the open loop, as a fraction of the saturated throughput. */
const OPEN_LOOP_FRACTION = 0.7

/**
 * The load of a step: a number of closed-loop clients, or an open-loop rate in transactions per
 * second.
 */
export type Load = { clients: number; rate: null } | { clients: null; rate: number }

/** The results of one load step. Times are in milliseconds. */
export type RampStep = Load & {
  perSecond: number
  latencyMs: { p50: number; p99: number }
  /** The fraction of transactions that were decided on the fast path. */
  fastShare: number
  /** The number of transactions whose request ended with an error. */
  errors: number
  /** The reason of the first transaction that failed or ended with an error, if there is one. */
  firstFailure?: string
}

/** The results of a saturation benchmark (`bench --ramp`). */
export interface RampResult {
  schema: 1
  n: number
  /** The names of the signers that were down at the start. */
  down: string[]
  machine: string
  settings: Omit<BenchSettings, 'clients' | 'rate'>
  /** Whether the benchmark was interrupted. If so, the unfinished step is omitted. */
  interrupted: boolean
  steps: RampStep[]
  /**
   * The last step in which throughput grew, or null if the benchmark was interrupted before finding
   * it.
   */
  knee: RampStep | null
  /** Whether throughput stopped growing before the number of clients reached its limit. */
  saturated: boolean
  /** The open-loop step, which runs at a fraction of the throughput at the knee. */
  loaded: (RampStep & { share: number; p99OfP50: number }) | null
}

/**
 * Doubles the number of clients until throughput stops growing. `measure` returns undefined if it
 * was interrupted.
 *
 * `entries` is the number of signers that receive transactions. The search continues until there
 * are more clients than that, because throughput may stall and then grow again once the
 * transactions of several clients share a batch.
 */
export async function findKnee<S extends { perSecond: number }>(
  measure: (clients: number) => Promise<S | undefined>,
  entries = 1,
): Promise<{ steps: S[]; knee: S | null; saturated: boolean }> {
  const steps: S[] = []
  let knee: S | null = null
  for (let clients = 1; clients <= BENCH_LIMITS.clients; clients *= 2) {
    const step = await measure(clients)
    if (!step) return { steps, knee: null, saturated: false }
    steps.push(step)
    const hasGrown = !knee || (step.perSecond > 0 && step.perSecond >= MIN_GROWTH * knee.perSecond)
    if (hasGrown) knee = step
    else if (clients > entries) return { steps, knee, saturated: true }
  }
  return { steps, knee, saturated: false }
}

/**
 * Runs the saturation benchmark; each step lasts `settings.seconds`. An abort during the warm-up
 * throws; a later abort returns the completed steps. Throws the client's error if the cluster is
 * unreachable.
 */
export async function ramp(
  target: BenchTarget,
  settings: BenchSettings,
  signal: AbortSignal,
  onProgress: (detail: string) => void,
): Promise<RampResult> {
  const { manifest } = target
  const client = clientFor(target)
  try {
    const { running, down } = await probeSigners(client, manifest)
    const traffic = await openWorkload(client, manifest, settings, signal)
    const drive = (more: Partial<BenchSettings>) =>
      new LoadGenerator(client, traffic, { ...settings, running, ...more })
    const measure = async (load: Load): Promise<RampStep | undefined> => {
      onProgress(
        `${load.rate === null ? `${load.clients} clients` : `${Math.round(load.rate)} per second`}, ${settings.seconds} s`,
      )
      const loadResult = await drive({ clients: load.clients ?? 1, rate: load.rate }).run(
        settings.seconds * 1000,
        signal,
      )
      return signal.aborted ? undefined : stepOf(load, loadResult)
    }
    await drive({}).prepare(onProgress)
    onProgress(`warming up, ${settings.warmUp} s`)
    await drive({}).run(settings.warmUp * 1000, signal)
    signal.throwIfAborted()
    const found = await findKnee((clients) => measure({ clients, rate: null }), settings.entries)
    const rate = OPEN_LOOP_FRACTION * (found.knee?.perSecond ?? 0)
    const loaded = rate > 0 ? await measure({ clients: null, rate: round(rate) }) : undefined
    const { clients: _, rate: __, ...rest } = settings
    return {
      ...{
        schema: 1,
        n: manifest.n,
        down,
        machine: parseMachineName(manifest.machine).machine,
        settings: rest,
        interrupted: signal.aborted,
        ...found,
      },
      loaded: loaded
        ? {
            ...loaded,
            share: OPEN_LOOP_FRACTION,
            p99OfP50: round(loaded.latencyMs.p99 / Math.max(0.001, loaded.latencyMs.p50)),
          }
        : null,
    }
  } finally {
    client.close()
  }
}

function stepOf(load: Load, { ms, executed, fast, errors, firstFailure, latencies }: LoadResult): RampStep {
  const at = (percentile: number) => round(latencies.getValueAtPercentile(percentile) / 1000)
  return {
    ...load,
    perSecond: round((1000 * executed) / ms),
    latencyMs: { p50: at(50), p99: at(99) },
    fastShare: executed > 0 ? round(fast / executed) : 0,
    errors: Object.values(errors).reduce((sum, count) => sum + count, 0),
    ...(firstFailure !== undefined && { firstFailure }),
  }
}

function round(value: number): number {
  return Math.round(value * 1000) / 1000
}
