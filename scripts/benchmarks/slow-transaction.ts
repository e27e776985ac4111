/**
 * Measures how much a slow transaction in the sandbox delays one on another key. The slow one
 * computes until its budget ends. Build the project first.
 *
 * The cluster has one signer by default, because several would compute on the same cores.
 *
 *   node --import tsx scripts/benchmarks/slow-transaction.ts [-n 1] [--rounds 5]
 */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { Client } from '../../src/index.js'
import { quantile } from '../../src/lib/simulator/quantile.js'
import { TemporaryCluster } from '../fault-tests/chaos/temporary-cluster.js'

const { values } = parseArgs({
  options: { n: { type: 'string', short: 'n', default: '1' }, rounds: { type: 'string', default: '5' } },
})

const MACHINE = `import 'musig:sandbox?steps=2000000000'
export function check() {}
export function apply({ deps: [key] }, state) {
  while (key === 'slow');
  state.set(key, (state.get(key) ?? 0) + 1)
  return { ok: true, result: null }
}`
/** After this many milliseconds, the batch of the slow transaction has been ordered. */
const LATER_MS = 100

const interruption = new AbortController()
const slowMs: number[] = []

async function latencyMs(client: Client, key: string): Promise<number> {
  interruption.signal.throwIfAborted()
  const startedAt = performance.now()
  await client.submitJson(null, { deps: [key], to: 0, timeoutMs: 60_000 })
  return performance.now() - startedAt
}

async function besideSlow(client: Client, batch: 'same' | 'later'): Promise<number> {
  const [slow, quick] = await Promise.all([
    latencyMs(client, 'slow'),
    batch === 'same' ? latencyMs(client, 'quick') : sleep(LATER_MS).then(() => latencyMs(client, 'quick')),
  ])
  slowMs.push(slow)
  return quick
}

async function report(title: string, measure: () => Promise<number>, rounds = Number(values.rounds)): Promise<void> {
  const samples: number[] = []
  while (samples.length < rounds) samples.push(await measure())
  console.log(`${title}: median ${quantile(samples, 0.5).toFixed(0)} ms, at most ${Math.max(...samples).toFixed(0)} ms`)
}

const stop = () => interruption.abort()
process.once('SIGINT', stop).once('SIGTERM', stop)
const cluster = new TemporaryCluster()
const clients: Client[] = []
try {
  const file = join(cluster.home, 'machine.mjs')
  writeFileSync(file, MACHINE)
  await cluster.up(['-n', values.n, '--delta', '0', '--machine', file])
  const clusterFile = cluster.folder.file
  const [client, trusting] = [new Client({ clusterFile }), new Client({ clusterFile, verify: false })]
  clients.push(client, trusting)
  for (let i = 0; i < 20; i++) for (const one of clients) await latencyMs(one, 'quick')
  await report('alone', () => latencyMs(client, 'quick'))
  await report('after the first slow transaction, while a worker starts', () => besideSlow(client, 'later'), 1)
  await report('in a later batch', () => besideSlow(client, 'later'))
  await report('in the same batch, not verified', () => besideSlow(trusting, 'same'))
  await report('in the same batch, whose proof waits for the slow one', () => besideSlow(client, 'same'))
  console.log(`the slow transaction: median ${quantile(slowMs, 0.5).toFixed(0)} ms`)
} finally {
  for (const client of clients) client.close()
  await cluster.end(false)
}
