/** Measures the rows of one table, which take turns. */
import { present, unreachable } from '../../../src/lib/base/errors.js'
import { BENCH_DEFAULTS } from '../../../src/lib/tools/bench/benchmark-settings.js'
import { TemporaryCluster } from '../../fault-tests/chaos/temporary-cluster.js'
import { measureCustomers } from './customers.js'
import { withDeployedShop } from './deployed-shop.js'
import { etcd } from './etcd.js'
import { measureOrders } from './library-shop/measure-orders.js'
import { type RunningShop, withLibraryShop } from './library-shop/running-shop.js'
import { CLUSTER_FLAGS, type Method, type Run, type Side } from './loads.js'
import { measureTransfers } from './local-cluster.js'
import { shopClusterFlags } from './shop-flags.js'

/** The runs of one side, by turn. A side takes no more turns after a failure. */
export interface Series {
  label: string
  runs: Run[]
  hasFailed: boolean
}

export type Result = Series[]

/** The number of callers, and the seconds of the warm-up and of the measurement. */
type Phase = { clients: number; warmUp: number; seconds: number }

async function bench(cluster: TemporaryCluster, phase: Phase): Promise<Run> {
  const { clients, warmUp, seconds } = phase
  const result = await cluster.bench(`--clients ${clients} --warm-up ${warmUp} --seconds ${seconds}`.split(' '))
  if (result.executed === 0) throw new Error(`no transaction was executed: ${JSON.stringify(result.errors)}`)
  if (result.down.length > 0) throw new Error(`these signers were down: ${result.down.join(', ')}`)
  return {
    perSecond: result.perSecond,
    latencyMs: result.latencyMs.p50,
    nodesCpuMs: result.perSigner ? result.n * result.perSigner.cpuMsPerTransaction : undefined,
    clientCpuMs: result.clientCpuMsPerTransaction,
    memoryBytes: result.memoryBytes ?? undefined,
    unsuccessful: Object.values(result.errors).reduce((sum, count) => sum + count, result.refused),
  }
}

/** Measures a new local cluster, and removes it. */
async function withCluster(
  flags: string,
  use: (cluster: TemporaryCluster, startMs: number) => Promise<Run>,
): Promise<Run> {
  const cluster = new TemporaryCluster()
  try {
    const startedAt = performance.now()
    await cluster.up(flags.split(' '))
    return await use(cluster, performance.now() - startedAt)
  } finally {
    await cluster.end(false)
  }
}

const unsuccessfulIn = (...runs: Run[]): number => runs.reduce((sum, run) => sum + (run.unsuccessful ?? 0), 0)

async function measureShop(
  shop: RunningShop,
  side: Side & { type: 'library' },
  method: Method['application'],
): Promise<Run> {
  const load = { ...side, callers: method.callers }
  await shop.keepPagesOpen(side.pagesPerCaller * method.callers)
  await measureOrders(shop, load, method.warmUpSeconds)
  return measureOrders(shop, load, method.seconds)
}

/** Returns the figures of many callers, with the latency of a lone one. */
async function measureWrites(method: Method['etcd'], measure: (phase: Phase) => Promise<Run>): Promise<Run> {
  const { callers, warmUpSeconds: warmUp, seconds, latencySeconds } = method
  const loaded = await measure({ clients: callers, warmUp, seconds })
  const lone = await measure({ clients: 1, warmUp, seconds: latencySeconds })
  return { ...loaded, latencyMs: lone.latencyMs, unsuccessful: unsuccessfulIn(loaded, lone) }
}

/** Except for the library's shop, this starts new nodes and removes them, so that no other side runs meanwhile. */
function runOnce(side: Side, method: Method, signal: AbortSignal, shop?: RunningShop): Promise<Run> {
  switch (side.type) {
    case 'library':
      return measureShop(present(shop, 'the running shop'), side, method.application)
    case 'customers': {
      const prepare = (folder: string) => shopClusterFlags(side.shop, folder, { hasUsers: true })
      return withDeployedShop({ prepare }, ({ page }) => measureCustomers(page, side.operation, method.customers))
    }
    case 'local':
      return withCluster(side.flags, async (cluster, startMs) => {
        const { callers: clients, warmUpSeconds: warmUp, seconds } = method.local
        const transfers = await measureTransfers(cluster, method.local)
        return { ...(await bench(cluster, { clients, warmUp, seconds })), ...transfers, startMs }
      })
    case 'append':
      return measureWrites(method.etcd, (phase) => {
        signal.throwIfAborted()
        return withCluster(`${CLUSTER_FLAGS} --machine append`, (cluster) => bench(cluster, phase))
      })
    case 'etcd':
      return measureWrites(method.etcd, async (phase) => {
        const { p50, ...figures } = await etcd({ ...phase, payload: BENCH_DEFAULTS.payload }, signal)
        return { ...figures, latencyMs: p50 }
      })
    default:
      return unreachable(side)
  }
}

/** Prints each run. After an abort, it returns the runs so far. */
export function measureInTurns(sides: readonly Side[], method: Method, signal: AbortSignal): Promise<Result> {
  const pagesPerCaller = sides.flatMap((side) => (side.type === 'library' ? [side.pagesPerCaller] : []))
  if (pagesPerCaller.length === 0) return takeTurns(sides, method, signal)
  const { callers, preheatSeconds } = method.application
  return withLibraryShop({ customers: callers * Math.max(1, ...pagesPerCaller) }, async (shop) => {
    console.log(`  warming up for ${preheatSeconds} s`)
    await measureOrders(shop, { callers }, preheatSeconds)
    return takeTurns(sides, method, signal, shop)
  })
}

async function takeTurns(
  sides: readonly Side[],
  method: Method,
  signal: AbortSignal,
  shop?: RunningShop,
): Promise<Result> {
  const rows = sides.map((side): [Side, Series] => [side, { label: side.label, runs: [], hasFailed: false }])
  for (let turn = 0; turn < method.turns; turn++) {
    // The order alternates, so that a machine whose speed drifts favours no side.
    for (const [side, series] of turn % 2 === 0 ? rows : rows.toReversed()) {
      if (series.hasFailed || signal.aborted) continue
      try {
        const run = await runOnce(side, method, signal, shop)
        series.runs.push(run)
        console.log(`  ${side.label}: ${run.perSecond.toFixed(1)} per second`)
      } catch (error) {
        series.hasFailed = true
        console.error(`  ${side.label} failed: ${error}`)
      }
    }
  }
  return rows.map(([, series]) => series)
}
