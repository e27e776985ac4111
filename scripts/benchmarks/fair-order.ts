/**
 * Measures what fair order costs, on real clusters with one process for each signer. A fair cluster
 * and a default one take turns, and each figure is a median:
 *
 * - the latency of a lone transaction, which should be at most 2.5 times as long;
 * - the throughput of 1,000 callers under `musig bench`, which should be at least 40 %.
 *
 * Build the project first. With the defaults, the script takes about four minutes.
 *
 *   node --import tsx scripts/benchmarks/fair-order.ts [-n 4] [--only latency] [--rounds 3]
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { Client, newTransaction } from '../../src/index.js'
import { TemporaryCluster } from '../fault-tests/chaos/temporary-cluster.js'

const { values } = parseArgs({
  options: {
    n: { type: 'string', short: 'n', multiple: true, default: ['4', '7'] },
    machine: { type: 'string', default: 'append' },
    /** `latency` or `throughput`. */
    only: { type: 'string' },
    callers: { type: 'string', default: '1000' },
    /** The number of throughput measurements of each cluster, and the duration of each. */
    rounds: { type: 'string', default: '3' },
    seconds: { type: 'string', default: '5' },
  },
})

const ORDERS = ['fair', 'default'] as const
const [WARM_UP_SAMPLES, LATENCY_SAMPLES] = [100, 100]
/** The pause that lets the signers finish all work on the previous transaction. */
const IDLE_MS = 25

const interruption = new AbortController()

/** The samples of the fair cluster, and those of the default one. */
type Samples = [fair: number[], plain: number[]]

const noSamples = (): Samples => [[], []]

function printRatio(title: string, unit: string, samples: Samples): void {
  const [a = 0, b = 0] = samples.map((side) => side.toSorted((x, y) => x - y)[side.length >> 1])
  process.stdout.write(`${title}: ${a.toFixed(1)} fair against ${b.toFixed(1)} ${unit}, ratio ${(a / b).toFixed(2)}\n`)
}

async function measureLatency(clusters: readonly TemporaryCluster[]): Promise<void> {
  const clients = clusters.map(({ folder }) => new Client({ clusterFile: folder.file }))
  const latencyMs = noSamples()
  try {
    for (let i = -WARM_UP_SAMPLES; i < LATENCY_SAMPLES; i++)
      for (const [side, client] of clients.entries()) {
        const transaction = newTransaction(await client.manifest(), { deps: ['lone'], payload: new Uint8Array() })
        await sleep(i < 0 ? 0 : IDLE_MS, undefined, { signal: interruption.signal })
        const startedAt = performance.now()
        await client.submit(transaction)
        if (i >= 0) latencyMs[side]?.push(performance.now() - startedAt)
      }
    printRatio('a lone transaction', 'ms', latencyMs)
  } finally {
    for (const client of clients) client.close()
  }
}

async function measureThroughput(clusters: readonly TemporaryCluster[]): Promise<void> {
  const [perSecond, clientUs, signerUs] = [noSamples(), noSamples(), noSamples()]
  const load = ['--clients', values.callers, '--seconds', values.seconds, '--warm-up', '2']
  for (const cluster of clusters) await cluster.bench(load)
  const sides = [...clusters.entries()]
  for (let round = 0; round < Number(values.rounds); round++)
    // The order alternates, so that a machine whose speed drifts favours neither cluster.
    for (const [side, cluster] of round % 2 === 0 ? sides : sides.toReversed()) {
      interruption.signal.throwIfAborted()
      const result = await cluster.bench(load)
      if (Object.keys(result.errors).length > 0)
        process.stdout.write(`${ORDERS[side]} errors: ${JSON.stringify(result.errors)}\n`)
      perSecond[side]?.push(result.perSecond)
      clientUs[side]?.push(1000 * result.clientCpuMsPerTransaction)
      signerUs[side]?.push(1000 * (result.perSigner?.cpuMsPerTransaction ?? Number.NaN))
    }
  printRatio(`throughput of ${values.callers} callers`, 'per second', perSecond)
  printRatio('processor time of the client per transaction', 'µs', clientUs)
  printRatio('processor time of a signer per transaction', 'µs', signerUs)
}

const stop = () => interruption.abort()
process.once('SIGINT', stop).once('SIGTERM', stop)
for (const n of values.n) {
  const clusters = ORDERS.map(() => new TemporaryCluster())
  try {
    for (const [side, order] of ORDERS.entries())
      await clusters[side]?.up(['-n', n, '--pack', '1', '--machine', values.machine, '--order', order])
    process.stdout.write(`${n} signers\n`)
    if (values.only !== 'throughput') await measureLatency(clusters)
    if (values.only !== 'latency') await measureThroughput(clusters)
  } finally {
    await Promise.all(clusters.map((cluster) => cluster.end(false)))
  }
}
