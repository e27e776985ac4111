/** Measures one load on several systems, which take turns. */
import { join } from 'node:path'
import { present } from '../../../src/lib/base/errors.js'
import { BENCH_DEFAULTS } from '../../../src/lib/bench/benchmark-settings.js'
import { quantile } from '../../../src/lib/simulator/quantile.js'
import { packageFolder } from '../../../src/lib/system/package-folder.js'
import { TemporaryCluster } from '../../fault-tests/chaos/temporary-cluster.js'
import { measureConflicts } from './conflicts.js'
import { withDeployedShop } from './deployed-shop.js'
import { etcd } from './etcd.js'
import type { Load, Method, Side } from './loads.js'
import { measureService } from './service.js'
import { SHOP_BENCH_FLAGS, shopClusterFlags } from './shop-flags.js'

const COMMANDS_PER_RUN = 3
const KILLED_SIGNER = 1

export interface Run {
  /** Transactions per second for a throughput, and otherwise milliseconds. */
  figure: number
  /** The processor time per transaction, summed over the nodes. */
  nodesCpuMs?: number | undefined
  clientCpuMs?: number
  /** The resident memory per signer. */
  memoryBytes?: number | undefined
  /** The number of transactions that were refused or ended with an error. */
  unsuccessful?: number
  /** The latency of a lone transaction after the conflicts. */
  loneMs?: number
  /** The median latency of a service's operations. */
  latencyMs?: number
  /** The transactions per second of the application directly after the start. */
  coldPerSecond?: number
}

/** The runs of one side, by turn. A side takes no more turns after a failure. */
export interface Series {
  label: string
  runs: Run[]
  hasFailed: boolean
}

export type Result = Series[]

interface Settings {
  method: Method
  /** The folder of an earlier release. */
  earlier: string | undefined
  signal: AbortSignal
}

async function timeCommands(cluster: TemporaryCluster): Promise<Run> {
  const times: number[] = []
  for (let i = 0; i < COMMANDS_PER_RUN; i++) {
    const startedAt = performance.now()
    await cluster.submit(['hello', '--deps', 'greetings'])
    times.push(performance.now() - startedAt)
  }
  return { figure: quantile(times, 0.5) }
}

const wordsOf = (flags: string): string[] => flags.split(' ').filter(Boolean)

async function bench(cluster: TemporaryCluster, flags: string[], isLatency: boolean): Promise<Run> {
  const result = await cluster.bench(flags)
  if (result.executed === 0) throw new Error(`no transaction was executed: ${JSON.stringify(result.errors)}`)
  // Releases up to 0.3.0 have no field `down`.
  const running = result.n - (result.down?.length ?? 0)
  return {
    figure: isLatency ? result.latencyMs.p50 : result.perSecond,
    nodesCpuMs: result.perSigner ? running * result.perSigner.cpuMsPerTransaction : undefined,
    clientCpuMs: result.clientCpuMsPerTransaction,
    memoryBytes: result.memoryBytes ?? undefined,
    unsuccessful: Object.values(result.errors).reduce((sum, count) => sum + count, result.refused),
  }
}

async function benchShop(cluster: TemporaryCluster, { application }: Method): Promise<Run> {
  const run = (warmUp: number, seconds: number) => {
    const flags = wordsOf(`--clients ${application.callers} --warm-up ${warmUp} --seconds ${seconds}`)
    return bench(cluster, [...SHOP_BENCH_FLAGS, ...flags], false)
  }
  const cold = await run(0, application.coldSeconds)
  const warm = await run(application.warmUpSeconds, application.seconds)
  return { ...warm, coldPerSecond: cold.figure, unsuccessful: (cold.unsuccessful ?? 0) + (warm.unsuccessful ?? 0) }
}

/** Starts new nodes, measures them and removes them, so that no other side runs meanwhile. */
async function runOnce(load: Load, side: Side, { method, earlier, signal }: Settings): Promise<Run> {
  const { measure } = load
  const isLatency = load.type === 'latency'
  const [clients, warmUp] = [isLatency ? 1 : method.callers, method.warmUpSeconds]
  if (side.system === 'etcd') {
    const settings = { clients, payload: BENCH_DEFAULTS.payload, seconds: Number(measure), warmUp }
    const { p50, perSecond, ...cpu } = await etcd(settings, signal)
    return { figure: isLatency ? p50 : perSecond, ...cpu }
  }
  const { shop, traffic } = side
  if (shop && traffic?.isCustomer)
    return withDeployedShop(shop, (page) => measureService(page, traffic, method.customers))
  const folder = side.system === 'musig' ? packageFolder : present(earlier, 'the earlier release')
  const flags = wordsOf(`${load.cluster} ${side.cluster}`)
  if (load.type === 'conflicts') {
    const { slowestMs, loneMs } = await measureConflicts(folder, flags, signal)
    return { figure: slowestMs, loneMs }
  }
  const cluster = new TemporaryCluster(join(folder, 'bin', 'run.js'))
  try {
    if (side.shop) flags.push(...(await shopClusterFlags(side.shop, cluster.home)))
    const startedAt = performance.now()
    await cluster.up(flags)
    if (side.traffic) return await measureService({ clusterFile: cluster.folder.file }, side.traffic, method.service)
    if (side.shop) return await benchShop(cluster, method)
    if (measure === 'cluster up') return { figure: performance.now() - startedAt }
    if (measure === 'tx submit') return await timeCommands(cluster)
    if (side.hasSignerDown) await cluster.kill(KILLED_SIGNER)
    signal.throwIfAborted()
    const duration = `--seconds ${measure} --warm-up ${warmUp}`
    return await bench(cluster, wordsOf(`--clients ${clients} ${duration} ${side.bench ?? ''}`), isLatency)
  } finally {
    await cluster.end(false)
  }
}

/** Prints each run. After an abort, it returns the runs so far. */
export async function measureInTurns(load: Load, settings: Settings): Promise<Result> {
  const { method, earlier, signal } = settings
  const sides = load.sides.filter(({ system }) => system !== 'earlier release' || earlier !== undefined)
  const rows = sides.map((side): [Side, Series] => [side, { label: side.label, runs: [], hasFailed: false }])
  for (let turn = 0; turn < method.turns; turn++) {
    // The order alternates, so that a machine whose speed drifts favours no side.
    for (const [side, series] of turn % 2 === 0 ? rows : rows.toReversed()) {
      if (series.hasFailed || signal.aborted) continue
      try {
        const run = await runOnce(load, side, settings)
        series.runs.push(run)
        console.log(
          `  ${side.label}: ${run.figure.toFixed(1)} ${load.type === 'throughput' || side.shop ? 'per second' : 'ms'}`,
        )
      } catch (error) {
        series.hasFailed = true
        console.error(`  ${side.label} failed: ${error}`)
      }
    }
  }
  return rows.map(([, series]) => series)
}
