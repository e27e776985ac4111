/**
 * Measures what verifying results costs, on a real cluster with one process for each signer. A
 * verifying client and one that does not verify take turns, and each figure is a median:
 *
 * - the latency of a lone transaction, which should be at most 1.5 times as long;
 * - the throughput of 1,000 callers under `musig bench`, which should be at least 85 %.
 *
 * Build the project first. With the defaults, the script takes about two minutes.
 *
 *   node --import tsx scripts/benchmarks/verified-results.ts [--only latency] [--rounds 5]
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { Client, newTransaction } from '../../src/index.js'
import { TemporaryCluster } from '../fault-tests/chaos/temporary-cluster.js'

const { values } = parseArgs({
  options: {
    n: { type: 'string', short: 'n', default: '4' },
    machine: { type: 'string', default: 'append' },
    /** `latency` or `throughput`. */
    only: { type: 'string' },
    callers: { type: 'string', default: '1000' },
    /** The number of throughput measurements of each side, and the duration of each. */
    rounds: { type: 'string', default: '5' },
    seconds: { type: 'string', default: '6' },
  },
})

const [WARM_UP_SAMPLES, LATENCY_SAMPLES] = [100, 150]
/** The pause that lets the signers finish all work on the previous transaction. */
const IDLE_MS = 25

const cluster = new TemporaryCluster()
const interruption = new AbortController()

/** The samples of the verifying side, and those of the other side. */
type Samples = [verified: number[], unverified: number[]]

function printRatio(title: string, unit: string, samples: Samples): void {
  const [a = 0, b = 0] = samples.map((side) => side.toSorted((x, y) => x - y)[side.length >> 1])
  const figures = `${a.toFixed(1)} verified against ${b.toFixed(1)} ${unit}`
  process.stdout.write(`${title}: ${figures}, ratio ${(a / b).toFixed(2)}\n`)
}

async function measureLatency(): Promise<void> {
  const clients = [true, false].map((verify) => new Client({ clusterFile: cluster.folder.file, verify }))
  const manifest = cluster.folder.manifest(cluster.folder.read())
  const latencyMs: Samples = [[], []]
  try {
    for (let i = -WARM_UP_SAMPLES; i < LATENCY_SAMPLES; i++)
      for (const [side, client] of clients.entries()) {
        await sleep(i < 0 ? 0 : IDLE_MS, undefined, { signal: interruption.signal })
        const transaction = newTransaction(manifest, { deps: ['lone'], payload: new Uint8Array() })
        const startedAt = performance.now()
        const { verified } = await client.submit(transaction)
        if (i >= 0) latencyMs[side]?.push(performance.now() - startedAt)
        if (verified !== client.verifies) throw new Error(`a result has verified: ${verified}`)
      }
    printRatio('a lone transaction', 'ms', latencyMs)
  } finally {
    for (const client of clients) client.close()
  }
}

async function measureThroughput(): Promise<void> {
  const [perSecond, clientUs, signerUs]: [Samples, Samples, Samples] = [
    [[], []],
    [[], []],
    [[], []],
  ]
  const load = ['--clients', values.callers, '--seconds', values.seconds, '--warm-up', '2']
  await cluster.bench(load)
  for (let round = 0; round < Number(values.rounds); round++)
    // The order alternates, because a cluster slows down as its state grows.
    for (const side of round % 2 === 0 ? [0, 1] : [1, 0]) {
      interruption.signal.throwIfAborted()
      const result = await cluster.bench([...load, side === 0 ? '--verify' : '--no-verify'])
      if (Object.keys(result.errors).length > 0)
        process.stdout.write(`${side === 0 ? 'verified' : 'unverified'} errors: ${JSON.stringify(result.errors)}\n`)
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
try {
  await cluster.up(['-n', values.n, '--pack', '1', '--machine', values.machine])
  if (values.only !== 'throughput') await measureLatency()
  if (values.only !== 'latency') await measureThroughput()
} finally {
  await cluster.end(false)
}
