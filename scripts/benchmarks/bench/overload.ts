/**
 * Measures a cluster under overload. Closed-loop clients first find the peak throughput. An
 * open-loop load then sends a multiple of that rate, and finally a single transaction measures
 * recovery. The status of every signer is polled during the overload.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { setTimeout as sleep } from 'node:timers/promises'
import { CONNECTIONS, openBenchTarget } from '../../../src/lib/bench/benchmark.js'
import { BENCH_DEFAULTS } from '../../../src/lib/bench/benchmark-settings.js'
import { BenchWorkload } from '../../../src/lib/bench/benchmark-workload.js'
import { LoadGenerator } from '../../../src/lib/bench/load-generator.js'
import { Client } from '../../../src/lib/client/client.js'
import { TemporaryCluster } from '../../fault-tests/chaos/temporary-cluster.js'

export interface OverloadSettings {
  n: number
  /** The offered load as a multiple of the cluster's peak throughput. */
  times: number
  /** The share of transactions on one key. */
  conflicts: number
  /** The number of other processes that keep a core busy. */
  busy: number
  clients: number
  /** The duration of each load phase, in seconds. */
  seconds: number
  warmUp: number
}

export interface OverloadFigures {
  /** Executed transactions per second, at peak throughput and under overload. */
  best: number
  overloaded: number
  /** The number of transactions that were turned away or timed out, by error code. */
  errors: Record<string, number>
  /** The highest latency of a status request, in milliseconds. */
  slowestStatusMs: number
  /** How long the first transaction took after the load had ended, in milliseconds. */
  firstAfterMs: number
}

export const OVERLOAD_HEAD = [
  'peak tx/s',
  'tx/s under overload',
  'share',
  'not executed',
  'slowest status, ms',
  'first tx after, ms',
]

const TIMEOUT_MS = 60_000
const POLL_MS = 200

/**
 * Runs the benchmark on a temporary cluster. The batch size is 1, because clients on the same
 * machine could not otherwise overload the cluster. Rejects if `signal` aborts.
 */
export async function overload(
  settings: OverloadSettings,
  signal: AbortSignal,
  log: (line: string) => void,
): Promise<OverloadFigures> {
  const cluster = new TemporaryCluster()
  const others: ChildProcess[] = []
  try {
    await cluster.up(['-n', String(settings.n), '--machine', 'append', '--batch-size', '1'])
    for (let i = 0; i < settings.busy; i++)
      others.push(spawn(process.execPath, ['--eval', 'for (;;);'], { stdio: 'ignore' }))
    return await measure(cluster, settings, signal, log)
  } finally {
    for (const other of others) other.kill()
    await cluster.end(false)
  }
}

async function measure(
  cluster: TemporaryCluster,
  { n, times, conflicts, clients, seconds, warmUp }: OverloadSettings,
  signal: AbortSignal,
  log: (line: string) => void,
): Promise<OverloadFigures> {
  const { manifest, addresses, token } = openBenchTarget(cluster.home, cluster.cluster)
  const client = new Client({ addresses: [...addresses], token })
  const loading = new Client({ addresses: [...addresses], token, connections: CONNECTIONS })
  const usual = { ...BENCH_DEFAULTS, conflicts, clients, seconds, warmUp, entries: n, seed: 'overload' }
  const traffic = new BenchWorkload(manifest, usual)
  const drive = (rate: number | null) => new LoadGenerator(loading, traffic, { ...usual, rate })
  try {
    log(`${clients} clients for ${warmUp} s to warm up and ${seconds} s to measure`)
    await drive(null).run(1000 * warmUp, signal)
    const baseline = await drive(null).run(1000 * seconds, signal)
    const best = (1000 * baseline.executed) / baseline.ms
    log(`${Math.round(times * best)} transactions a second for ${seconds} s`)
    const [ended, watched] = [new AbortController(), new AbortController()]
    const statuses = Array.from(addresses, (_, from) => slowestStatus(client, from, watched.signal))
    const begun = performance.now()
    const during = watchExecuted(client, begun + 1000 * seconds)
    const flooded = drive(times * best).run(1000 * seconds, ended.signal)
    const overloaded = await during
    ended.abort()
    const { errors } = await flooded
    loading.close()
    const endedAt = performance.now()
    await client.submit(traffic.next(), { timeoutMs: TIMEOUT_MS })
    const firstAfterMs = performance.now() - endedAt
    watched.abort()
    const slowestStatusMs = Math.max(...(await Promise.all(statuses)))
    signal.throwIfAborted()
    return {
      best: Math.round(best),
      overloaded: Math.round(overloaded),
      errors,
      slowestStatusMs: Math.round(slowestStatusMs),
      firstAfterMs: Math.round(firstAfterMs),
    }
  } finally {
    client.close()
    loading.close()
  }
}

/** Measures the transactions per second that signer 0 executes from now to `until`. */
async function watchExecuted(client: Client, until: number): Promise<number> {
  const executed = async () => (await client.status({ from: 0, timeoutMs: TIMEOUT_MS })).transactions
  const before = await executed()
  const begun = performance.now()
  await sleep(until - begun)
  const after = await executed()
  return (1000 * (after - before)) / (performance.now() - begun)
}

/** Polls a signer's status until `signal` aborts. Returns the highest latency in milliseconds. */
async function slowestStatus(client: Client, from: number, signal: AbortSignal): Promise<number> {
  let slowest = 0
  while (!signal.aborted) {
    const asked = performance.now()
    await client.status({ from, timeoutMs: TIMEOUT_MS })
    slowest = Math.max(slowest, performance.now() - asked)
    await sleep(POLL_MS)
  }
  return slowest
}

export function overloadCells({
  best,
  overloaded,
  errors,
  slowestStatusMs,
  firstAfterMs,
}: OverloadFigures): (string | number)[] {
  const missing = Object.entries(errors).map(([code, count]) => `${count} ${code}`)
  return [
    best,
    overloaded,
    `${Math.round((100 * overloaded) / best)} %`,
    missing.join(', ') || 'none',
    slowestStatusMs,
    firstAfterMs,
  ]
}
