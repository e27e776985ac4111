/** Measures one load on several systems, which take turns. */
import { join } from 'node:path'
import { present } from '../../../src/lib/base/errors.js'
import { BENCH_DEFAULTS } from '../../../src/lib/bench/benchmark-settings.js'
import { quantile } from '../../../src/lib/simulator/quantile.js'
import { packageFolder } from '../../../src/lib/system/package-folder.js'
import { TemporaryCluster } from '../../fault-tests/chaos/temporary-cluster.js'
import { measureConflicts } from './conflicts.js'
import { etcd } from './etcd.js'
import type { Load, Method, Side } from './loads.js'

const COMMANDS_PER_RUN = 3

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
}

/** The runs of one side, by turn. A side takes no more turns after a failure. */
export interface Series {
  side: Side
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

/** The systems under one load. */
class Systems {
  readonly #clusters = new Map<Side, TemporaryCluster>()

  constructor(
    private readonly load: Load,
    private readonly settings: Settings,
  ) {}

  /** Starts and warms up the side's cluster, if it keeps one of its own between runs. */
  async start(side: Side): Promise<void> {
    if (side === 'etcd' || side === 'not verified' || this.load.type === 'conflicts') return
    const cluster = new TemporaryCluster(join(this.#folderOf(side), 'bin', 'run.js'))
    this.#clusters.set(side, cluster)
    await cluster.up([...this.load.cluster.split(' '), ...(side === 'fair order' ? ['--order', 'fair'] : [])])
    this.settings.signal.throwIfAborted()
    await this.run(side, this.settings.method.firstRunSeconds)
  }

  async run(side: Side, seconds: number): Promise<Run> {
    const { method, signal } = this.settings
    if (this.load.type === 'conflicts') {
      const { slowestMs, loneMs } = await measureConflicts(this.#folderOf(side), this.load.cluster.split(' '), signal)
      return { figure: slowestMs, loneMs }
    }
    const isLatency = this.load.type === 'latency'
    const [clients, warmUp] = [isLatency ? 1 : method.callers, method.warmUpSeconds]
    if (side === 'etcd') {
      const { p50, perSecond, ...cpu } = await etcd(
        { clients, payload: BENCH_DEFAULTS.payload, seconds, warmUp },
        signal,
      )
      return { figure: isLatency ? p50 : perSecond, ...cpu }
    }
    const cluster = present(this.#clusters.get(side === 'not verified' ? 'musig' : side), `the cluster of ${side}`)
    if (this.load.isCommand) return timeCommands(cluster)
    const flags = `--clients ${clients} --seconds ${seconds} --warm-up ${warmUp}`.split(' ')
    const result = await cluster.bench(side === 'not verified' ? [...flags, '--no-verify'] : flags)
    if (result.executed === 0) throw new Error(`no transaction was executed: ${JSON.stringify(result.errors)}`)
    return {
      figure: isLatency ? result.latencyMs.p50 : result.perSecond,
      nodesCpuMs: result.perSigner ? result.n * result.perSigner.cpuMsPerTransaction : undefined,
      clientCpuMs: result.clientCpuMsPerTransaction,
      memoryBytes: result.memoryBytes ?? undefined,
      unsuccessful: Object.values(result.errors).reduce((sum, count) => sum + count, result.refused),
    }
  }

  async stop(): Promise<void> {
    await Promise.all([...this.#clusters.values()].map((cluster) => cluster.end(false).catch(console.error)))
  }

  #folderOf(side: Side): string {
    return side === 'earlier release' ? present(this.settings.earlier, 'the earlier release') : packageFolder
  }
}

/** Prints each run. After an abort, it stops all processes and returns the runs so far. */
export async function measureInTurns(load: Load, settings: Settings): Promise<Result> {
  const { method, earlier, signal } = settings
  const sides = load.sides.filter((side) => side !== 'earlier release' || earlier !== undefined)
  const result: Result = sides.map((side) => ({ side, runs: [], hasFailed: false }))
  const turnsOf = ({ side }: Series) =>
    side === 'not verified' || side === 'fair order' || load.type === 'conflicts' ? method.fewerTurns : method.turns
  const attempt = async (series: Series, step: () => Promise<void>) => {
    if (series.hasFailed || signal.aborted) return
    await step().catch((error: unknown) => {
      series.hasFailed = true
      console.error(`  ${series.side} failed: ${error}`)
    })
  }
  const systems = new Systems(load, settings)
  for (const series of result) await attempt(series, () => systems.start(series.side))
  for (let turn = 0; turn < method.turns; turn++) {
    const due = result.filter((series) => turn < turnsOf(series))
    // The order alternates, so that a machine whose speed drifts favours no side.
    for (const series of turn % 2 === 0 ? due : due.toReversed())
      await attempt(series, async () => {
        const run = await systems.run(series.side, load.seconds ?? method.seconds)
        series.runs.push(run)
        console.log(`  ${series.side}: ${run.figure.toFixed(1)} ${load.type === 'throughput' ? 'per second' : 'ms'}`)
      })
  }
  await systems.stop()
  return result
}
