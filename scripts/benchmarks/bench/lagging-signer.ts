/**
 * Measures catch-up under load. One signer is killed while closed-loop clients keep sending, and is
 * restarted once it lacks a given number of batches. Reports how long the signer takes to catch up,
 * and the request latency at the other signers meanwhile.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { MusigError } from '../../../src/lib/base/errors.js'
import { CONNECTIONS, openBenchTarget } from '../../../src/lib/bench/benchmark.js'
import { BENCH_DEFAULTS } from '../../../src/lib/bench/benchmark-settings.js'
import { BenchWorkload } from '../../../src/lib/bench/benchmark-workload.js'
import { Client } from '../../../src/lib/client/client.js'
import { quantile } from '../../../src/lib/simulator/quantile.js'
import { TemporaryCluster } from '../../fault-tests/chaos/temporary-cluster.js'

export interface BehindSettings {
  n: number
  /** The number of batches that the killed signer lacks when it is restarted. */
  behind: number
  clients: number
  /** The number of transactions per request, which is also the batch size. */
  group: number
  warmUp: number
}

/** Results of the catch-up benchmark. Times are in milliseconds. */
export interface BehindFigures {
  /** The number of batches that the signer lacked when it was restarted. */
  batches: number
  transactions: number
  /**
   * Time from the restart until the signer lagged another signer by at most MAX_LAG_MS. Null if it
   * did not catch up within the time limit.
   */
  levelMs: number | null
  /** Median request latency at the other signers during the outage and during catch-up. */
  p50Before: number
  p50Meanwhile: number
}

export const BEHIND_HEAD = [
  'batches behind',
  'transactions',
  'caught up after, ms',
  'p50 before, ms',
  'p50 meanwhile, ms',
]

const TIMEOUT_MS = 30_000
/** The benchmark stops waiting for the signer to catch up after this time. */
const LIMIT_MS = 60_000
const POLL_MS = 50
/** The lag up to which a signer counts as caught up. A batch in flight takes longer than this. */
const MAX_LAG_MS = 250

/** Runs the benchmark on a temporary cluster. The promise rejects if `signal` aborts. */
export async function behind(
  settings: BehindSettings,
  signal: AbortSignal,
  log: (line: string) => void,
): Promise<BehindFigures> {
  const cluster = new TemporaryCluster()
  try {
    const { n, group } = settings
    await cluster.up(['-n', String(n), '--machine', 'append', '--pack', '1', '--batch-size', String(group)])
    return await measure(cluster, settings, signal, log)
  } finally {
    await cluster.end(false)
  }
}

async function measure(
  cluster: TemporaryCluster,
  settings: BehindSettings,
  signal: AbortSignal,
  log: (line: string) => void,
): Promise<BehindFigures> {
  const { manifest, addresses, token } = openBenchTarget(cluster.home, cluster.cluster)
  const client = new Client({ addresses: [...addresses], token, connections: CONNECTIONS })
  const { clients, group, warmUp } = settings
  const laggingSigner = manifest.n - 1
  const traffic = new BenchWorkload(manifest, {
    ...BENCH_DEFAULTS,
    clients,
    group,
    entries: laggingSigner,
    seed: 'behind',
  })
  const requests: { endedAt: number; ms: number }[] = []
  let isOver = false
  let turn = 0
  const work = async () => {
    while (!isOver) {
      const { transactions, onResponse: answered } = traffic.request(group)
      const sentAt = performance.now()
      const results = await client
        .submitAll(transactions, { to: turn++ % laggingSigner, timeoutMs: TIMEOUT_MS })
        .catch((error: unknown) => {
          if (!(error instanceof MusigError)) throw error
          return [error]
        })
      if (!results.some((result) => result instanceof MusigError)) answered()
      const endedAt = performance.now()
      requests.push({ endedAt, ms: endedAt - sentAt })
    }
  }
  const executed = async (from: number) => {
    const { executed: batches, transactions } = await client.briefStatus({ from, timeoutMs: TIMEOUT_MS })
    return { batches, transactions }
  }
  const p50 = (from: number, to: number) =>
    Math.round(
      quantile(
        requests.flatMap(({ endedAt, ms }) => (endedAt >= from && endedAt < to ? [ms] : [])),
        0.5,
      ),
    )
  const sent = Promise.all(Array.from({ length: clients }, work))
  try {
    await sleep(1000 * warmUp)
    const had = await executed(laggingSigner)
    await cluster.kill(laggingSigner)
    const killedAt = performance.now()
    log(`killed signer ${laggingSigner}`)
    let now = had
    while (now.batches < had.batches + settings.behind) {
      signal.throwIfAborted()
      await sleep(POLL_MS)
      now = await executed(0)
    }
    const startedAt = performance.now()
    log(`restarting signer ${laggingSigner}, which is ${now.batches - had.batches} batches behind`)
    const restarted = cluster.restart(laggingSigner)
    let caughtUpAt: number | null = null
    /** The number of batches that signer 0 had executed at each poll. */
    const others: { at: number; batches: number }[] = []
    while (caughtUpAt === null && performance.now() < startedAt + LIMIT_MS) {
      signal.throwIfAborted()
      others.push({ at: performance.now(), batches: (await executed(0)).batches })
      const before = others.findLast(({ at }) => at <= performance.now() - MAX_LAG_MS)
      const own = before && (await executed(laggingSigner).catch(() => undefined))
      if (before && own && own.batches >= before.batches) caughtUpAt = performance.now()
      await sleep(POLL_MS)
    }
    const endedAt = performance.now()
    await restarted
    return {
      batches: now.batches - had.batches,
      transactions: now.transactions - had.transactions,
      levelMs: caughtUpAt === null ? null : Math.round(caughtUpAt - startedAt),
      p50Before: p50(killedAt + 1000, startedAt),
      p50Meanwhile: p50(startedAt, endedAt),
    }
  } finally {
    isOver = true
    await sent
    client.close()
  }
}

export function behindCells({
  batches,
  transactions,
  levelMs,
  p50Before,
  p50Meanwhile,
}: BehindFigures): (string | number)[] {
  return [batches, transactions, levelMs ?? 'never', p50Before, p50Meanwhile]
}
