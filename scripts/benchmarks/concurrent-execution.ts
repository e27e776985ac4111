/**
 * Measures the concurrent execution of keyed state machines on real clusters, with one process for
 * each signer. The two sides of each comparison take turns, and each figure is a median:
 *
 * - `beside`: the latency on one key while a 200 ms `apply` runs on another, and when idle;
 * - `eight`: eight 200 ms transactions on eight keys, and one, with eight workers that have started;
 * - `throughput`: a trivial keyed module, and the built-in `append`, under `musig bench`.
 *   `--compare ledger/4,ledger/3` measures two built-in state machines instead, and
 *   `--compare sandbox,module` the same module inside and outside the sandbox.
 *
 * The slow `apply` blocks without using the processor. Build the project first.
 *
 *   node --import tsx scripts/benchmarks/concurrent-execution.ts [--only throughput] [--rounds 5]
 */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { Client, newTransaction } from '../../src/index.js'
import { TemporaryCluster } from '../fault-tests/chaos/temporary-cluster.js'

const { values } = parseArgs({
  options: {
    n: { type: 'string', short: 'n', default: '4' },
    /** `latency` or `throughput`. */
    only: { type: 'string' },
    compare: { type: 'string' },
    /** The number of throughput measurements of each side, and the duration of each. */
    rounds: { type: 'string', default: '3' },
    seconds: { type: 'string', default: '8' },
    /** The load, as flags for `musig bench`, as in `--load="--clients 1000"`. */
    load: { type: 'string', default: '--clients 32 --group 250' },
  },
})

const SLOW_MS = 200
const LATENCY_SAMPLES = 25
/** The transaction beside a slow one is sent this long after it, when its batch has been ordered. */
const BESIDE_AFTER_MS = 80

const SLOW_MACHINE = `export function apply({ deps, payload }, state) {
  if (payload[0] === 1) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ${SLOW_MS})
  for (const key of deps) state.set(key, (state.get(key) ?? 0) + 1)
  return { ok: true, result: null }
}`
const TRIVIAL_MACHINE = `export function apply({ deps }, state) {
  for (const key of deps) state.set(key, (state.get(key) ?? 0) + 1)
  return { ok: true, result: null }
}`

const MODULES = new Map([
  ['module', { source: TRIVIAL_MACHINE }],
  ['sandbox', { source: `import 'musig:sandbox'\n${TRIVIAL_MACHINE}` }],
])

const clusters: TemporaryCluster[] = []
const interruption = new AbortController()

/** Starts a cluster with a built-in state machine, or with a module that has this source. */
async function startCluster(machine: string | { source: string }, ...flags: string[]): Promise<TemporaryCluster> {
  const cluster = new TemporaryCluster()
  clusters.push(cluster)
  const name = typeof machine === 'string' ? machine : join(cluster.home, 'machine.mjs')
  if (typeof machine !== 'string') writeFileSync(name, machine.source)
  await cluster.up(['-n', values.n, '--pack', '1', '--machine', name, ...flags])
  return cluster
}

function printRatio(title: string, unit: string, measured: number[], reference: number[]): void {
  const median = (samples: number[]) => samples.toSorted((a, b) => a - b)[samples.length >> 1] ?? Number.NaN
  const [a, b] = [median(measured), median(reference)]
  process.stdout.write(`${title}: ${a.toFixed(1)} against ${b.toFixed(1)} ${unit}, ratio ${(a / b).toFixed(2)}\n`)
}

async function measureLatency(): Promise<void> {
  const cluster = await startCluster({ source: SLOW_MACHINE }, '--machine-workers', '8')
  const client = new Client({ clusterFile: cluster.folder.file })
  try {
    const manifest = await client.manifest()
    /** Submits one transaction on each key, and returns the time until all have their receipts. */
    const timeMs = async (keys: string, isSlow: boolean) => {
      interruption.signal.throwIfAborted()
      const payload = Uint8Array.of(isSlow ? 1 : 0)
      const transactions = [...keys].map((key) => newTransaction(manifest, { deps: [key], payload }))
      const startedAt = performance.now()
      for (const result of await client.submitAll(transactions, { to: 0 }))
        if (result instanceof Error || !result.receipt?.ok) throw new Error(`failed: ${JSON.stringify(result)}`)
      return performance.now() - startedAt
    }
    for (let i = 0; i < 100; i++) await timeMs('B', false)
    process.stdout.write(`eight slow keys while the workers start: ${(await timeMs('CDEFGHIJ', true)).toFixed(0)} ms\n`)
    for (let i = 0; i < 3; i++) await timeMs('CDEFGHIJ', true)
    const samples = { idle: [] as number[], beside: [] as number[], one: [] as number[], eight: [] as number[] }
    while (samples.idle.length < LATENCY_SAMPLES) {
      await sleep(BESIDE_AFTER_MS)
      samples.idle.push(await timeMs('B', false))
      await sleep(BESIDE_AFTER_MS)
      const beside = sleep(BESIDE_AFTER_MS).then(() => timeMs('B', false))
      samples.beside.push((await Promise.all([beside, timeMs('A', true)]))[0])
      for (const [list, keys] of [[samples.one, 'A'] as const, [samples.eight, 'CDEFGHIJ'] as const]) {
        await sleep(BESIDE_AFTER_MS)
        list.push(await timeMs(keys, true))
      }
    }
    printRatio('key B beside a slow key A, against idle', 'ms', samples.beside, samples.idle)
    printRatio('eight slow keys, against one', 'ms', samples.eight, samples.one)
  } finally {
    client.close()
    await cluster.down()
  }
}

async function measureThroughput(): Promise<void> {
  const sideOf = (cluster: TemporaryCluster) => ({ cluster, perSecond: [] as number[], cpuUs: [] as number[] })
  const [name = 'module', referenceName = 'append'] = values.compare?.split(',') ?? []
  const keyed = sideOf(await startCluster(MODULES.get(name) ?? name))
  const reference = sideOf(await startCluster(MODULES.get(referenceName) ?? referenceName))
  for (let round = 0; round < Number(values.rounds); round++)
    for (const side of [keyed, reference]) {
      interruption.signal.throwIfAborted()
      const flags = [...values.load.split(' '), '--seconds', values.seconds, '--warm-up', round === 0 ? '10' : '2']
      const { perSecond, perSigner } = await side.cluster.bench(flags)
      side.perSecond.push(perSecond)
      side.cpuUs.push(1000 * (perSigner?.cpuMsPerTransaction ?? Number.NaN))
    }
  const title = `throughput of ${name}, against ${referenceName}`
  printRatio(title, 'per second', keyed.perSecond, reference.perSecond)
  printRatio('processor time of a signer per transaction', 'µs', keyed.cpuUs, reference.cpuUs)
}

const stop = () => interruption.abort()
process.once('SIGINT', stop).once('SIGTERM', stop)
try {
  if (values.only !== 'throughput') await measureLatency()
  if (values.only !== 'latency') await measureThroughput()
} finally {
  for (const cluster of clusters) await cluster.end(false)
}
