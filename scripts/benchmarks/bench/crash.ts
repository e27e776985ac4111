/**
 * Measures the cost of crashes under load. Closed-loop clients keep sending while up to the
 * tolerated number of signers is killed. All signers receive transactions; the clients of a killed
 * signer resubmit their transactions to the next signer.
 */
import { MusigError } from '../../../src/lib/base/errors.js'
import { CONNECTIONS, openBenchTarget } from '../../../src/lib/bench/benchmark.js'
import { BENCH_DEFAULTS } from '../../../src/lib/bench/benchmark-settings.js'
import { BenchWorkload } from '../../../src/lib/bench/benchmark-workload.js'
import { withTemporaryCluster } from '../../../src/lib/bench/temporary-cluster.js'
import { runSteps } from '../../../src/lib/cli/progress-display.js'
import { Client } from '../../../src/lib/client/client.js'
import { killNodes } from '../../../src/lib/cluster/local/kill-pause-restart.js'
import { transactionId } from '../../../src/lib/core/model/transaction.js'

export interface CrashSettings {
  n: number
  /** The number of signers to kill. Signers with the highest indexes are chosen. */
  crashes: number
  clients: number
  /** The number of transactions in a request. */
  group: number
  /** The measured time before and after the crash, in seconds. */
  seconds: number
  warmUp: number
}

/** A completed or abandoned request. Times are in milliseconds since the crash. */
export interface Request {
  to: number
  sentAt: number
  endedAt: number
  txIds: string[]
  executed: number
}

/** Results of a crash benchmark. Times are in milliseconds, throughput in transactions/s. */
export interface CrashFigures {
  killed: number[]
  before: number
  /** The throughput measured from one second after the crash. */
  after: number
  /** Start of the first 500 ms window with at least 90 % of the earlier throughput, or null. */
  recoveredMs: number | null
  /**
   * The highest request latencies: before the crash, after the crash at surviving signers, and
   * after the crash at killed signers.
   */
  slowestBefore: number
  slowest: number
  slowestOfDead: number
  /**
   * The number of transactions that no surviving signer executed, among those sent from two seconds
   * before the crash onwards.
   */
  lost: number
}

export const CRASH_HEAD = [
  'killed',
  'tx/s before',
  'after',
  'share',
  'back at 90 %, ms',
  'slowest before, ms',
  'slowest after, ms',
  'slowest via killed, ms',
  'lost',
]

const TIMEOUT_MS = 30_000
const WINDOW_MS = 500
/** The number of transactions that are looked up at a time. */
const LOOKUP_CONCURRENCY = 64

/** Runs the benchmark on a temporary cluster. The promise rejects if `signal` aborts. */
export function crash(
  settings: CrashSettings,
  signal: AbortSignal,
  log: (line: string) => void,
): Promise<CrashFigures> {
  const surroundings = {
    signal,
    show: (steps: Parameters<typeof runSteps>[0]) => runSteps(steps, { silent: false }),
    warn: log,
  }
  return withTemporaryCluster({ n: settings.n, machine: 'append', pack: 1 }, surroundings, async (home, cluster) => {
    const { manifest, addresses, token } = openBenchTarget(home, cluster)
    const client = new Client({ addresses: [...addresses], token, connections: CONNECTIONS })
    const { clients, group, seconds, warmUp, crashes } = settings
    const traffic = new BenchWorkload(manifest, {
      ...BENCH_DEFAULTS,
      clients,
      group,
      entries: manifest.n,
      seed: 'crash',
    })
    const requests: Request[] = []
    const killed = Array.from({ length: crashes }, (_, i) => manifest.n - crashes + i)
    let turn = 0
    const begun = performance.now()
    const crashAt = begun + 1000 * (warmUp + seconds)
    const isOver = () => signal.aborted || performance.now() > crashAt + 1000 * (seconds + 1)
    const work = async () => {
      while (!isOver()) {
        const { transactions, onResponse: answered } = traffic.request(group)
        const to = turn++ % manifest.n
        const sentAt = performance.now() - crashAt
        const results = await client.submitAll(transactions, { to, timeoutMs: TIMEOUT_MS }).catch((error: unknown) => {
          if (!(error instanceof MusigError)) throw error
          return []
        })
        const executed = results.filter((result) => !(result instanceof MusigError)).length
        if (executed === group) answered()
        const txIds = transactions.map((transaction) => transactionId(manifest.clusterId, transaction))
        requests.push({ to, sentAt, endedAt: performance.now() - crashAt, txIds, executed })
      }
    }
    try {
      log(
        `${clients} clients: ${warmUp} s warm-up, ${seconds} s measurement, then killing signers ${killed.join(', ')}`,
      )
      const sent = Promise.all(Array.from({ length: clients }, work))
      await Promise.race([sent, new Promise((resolve) => setTimeout(resolve, crashAt - performance.now()))])
      await killNodes(home, cluster, killed)
      await sent
      signal.throwIfAborted()
      log('checking for lost transactions')
      const lost = await countMissing(
        client,
        requests.filter(({ sentAt }) => sentAt > -2000).flatMap(({ txIds }) => txIds),
      )
      return { ...figuresOf(requests, killed, seconds), lost }
    } finally {
      client.close()
    }
  })
}

/** Counts the given transactions that no surviving signer has executed. */
async function countMissing(client: Client, txIds: readonly string[]): Promise<number> {
  let lost = 0
  for (let at = 0; at < txIds.length; at += LOOKUP_CONCURRENCY) {
    const found = await Promise.all(
      txIds
        .slice(at, at + LOOKUP_CONCURRENCY)
        .map((txId) => client.show(txId, { from: 0, timeoutMs: TIMEOUT_MS }).catch(() => undefined)),
    )
    lost += found.filter((result) => result?.status !== 'executed').length
  }
  return lost
}

/** Computes throughput and latency before and after the crash from the recorded requests. */
export function figuresOf(
  requests: readonly Request[],
  killed: readonly number[],
  seconds: number,
): Omit<CrashFigures, 'lost'> {
  const executedIn = (from: number, to: number) =>
    requests.reduce((sum, { endedAt, executed }) => sum + (endedAt >= from && endedAt < to ? executed : 0), 0) /
    ((to - from) / 1000)
  const slowestOf = (some: readonly Request[]) =>
    Math.round(Math.max(0, ...some.map(({ sentAt, endedAt }) => endedAt - sentAt)))
  const before = executedIn(-1000 * seconds, 0)
  const starts = Array.from({ length: (1000 * seconds) / 50 }, (_, i) => 50 * i)
  const after = requests.filter(({ endedAt }) => endedAt >= 0)
  return {
    killed: [...killed],
    before: Math.round(before),
    after: Math.round(executedIn(1000, 1000 * (seconds + 1))),
    recoveredMs: starts.find((start) => executedIn(start, start + WINDOW_MS) >= 0.9 * before) ?? null,
    slowestBefore: slowestOf(requests.filter(({ sentAt, endedAt }) => sentAt >= -1000 * seconds && endedAt < 0)),
    slowest: slowestOf(after.filter(({ to }) => !killed.includes(to))),
    slowestOfDead: slowestOf(after.filter(({ to }) => killed.includes(to))),
  }
}

export function crashCells(figures: CrashFigures): (string | number)[] {
  const { killed, before, after, recoveredMs, slowestBefore, slowest, slowestOfDead, lost } = figures
  return [
    killed.length,
    before,
    after,
    `${Math.round((100 * after) / before)} %`,
    recoveredMs ?? 'never',
    slowestBefore,
    slowest,
    slowestOfDead,
    lost,
  ]
}
