/**
 * Measures the memory and the restart time of a signer whose keyed state machine has a large state.
 * It fills a real cluster with small transactions that write incompressible values, overwrites some
 * of them, and prints for the last signer, which has a process of its own:
 *
 * - its highest resident memory during the load, and after each restart and some more load;
 * - the time from the start of `musig cluster restart` until the signer is ready, after kill -9.
 *
 * The resident memory includes the files that LevelDB maps. It needs Linux, and n times the size on
 * the disk. Build the project first.
 *
 *   node --import tsx scripts/benchmarks/large-state.ts [--megabytes 1024] [--value-bytes 16384]
 */
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { Client, newTransaction } from '../../src/index.js'
import { TemporaryCluster } from '../fault-tests/chaos/temporary-cluster.js'

const { values } = parseArgs({
  options: {
    n: { type: 'string', short: 'n', default: '3' },
    megabytes: { type: 'string', default: '1024' },
    'value-bytes': { type: 'string', default: '16384' },
    restarts: { type: 'string', default: '3' },
    /** More flags for `cluster up`, separated by spaces, as in `--up="--snapshot-every 100"`. */
    up: { type: 'string', default: '' },
  },
})

const MIB = 2 ** 20
const valueBytes = Number(values['value-bytes'])
const keys = Math.ceil((Number(values.megabytes) * MIB) / valueBytes)
const measured = Number(values.n) - 1
/** The transactions that are submitted together write about 8 MiB. */
const groupSize = Math.min(2000, Math.ceil((8 * MIB) / valueBytes))

const MACHINE = `import { createCipheriv, createHash } from 'node:crypto'
export function apply({ deps: [key] }, state, { txId }) {
  const seed = createHash('sha256').update(txId + (state.get(key) ?? '').slice(0, 64)).digest()
  const stream = createCipheriv('aes-256-ctr', seed, Buffer.alloc(16))
  state.set(key, stream.update(Buffer.alloc(${Math.floor((valueBytes * 3) / 4)})).toString('base64'))
  return { ok: true, result: null }
}`

const cluster = new TemporaryCluster()
const interruption = new AbortController()
const stop = () => interruption.abort()
process.once('SIGINT', stop).once('SIGTERM', stop)
const print = (line: string) => process.stdout.write(`${line}\n`)
const secondsSince = (startedAt: number) => ((performance.now() - startedAt) / 1000).toFixed(1)

/** Writes `count` keys from `first` on. Consecutive keys are far apart in the store. */
async function write(client: Client, first: number, count: number): Promise<void> {
  const manifest = await client.manifest()
  const keyOf = (i: number) => (Math.imul(i % keys, 0x9e3779b1) >>> 0).toString(16)
  for (let done = 0; done < count; done += groupSize) {
    interruption.signal.throwIfAborted()
    const transactions = Array.from({ length: Math.min(groupSize, count - done) }, (_, i) =>
      newTransaction(manifest, { deps: [keyOf(first + done + i)], payload: new Uint8Array() }),
    )
    for (const result of await client.submitAll(transactions, { to: measured, timeoutMs: 120_000 }))
      if (result instanceof Error || !result.receipt?.ok) throw new Error(`failed: ${JSON.stringify(result)}`)
  }
}

async function describeMemory(): Promise<string> {
  const status = readFileSync(`/proc/${(await cluster.pids()).get(measured)}/status`, 'utf8')
  const mebibytes = (name: string) => Math.round(Number(new RegExp(`${name}:\\s*(\\d+)`).exec(status)?.[1]) / 1024)
  return `peak ${mebibytes('VmHWM')} MiB resident; now ${mebibytes('RssAnon')} MiB and ${mebibytes('RssFile')} MiB of mapped files`
}

let client: Client | undefined
try {
  const file = join(cluster.home, 'machine.mjs')
  writeFileSync(file, MACHINE)
  await cluster.up(['-n', values.n, '--pack', '1', '--machine', file, ...values.up.split(' ').filter(Boolean)])
  client = new Client({ clusterFile: cluster.folder.file })
  const filledAt = performance.now()
  await write(client, 0, keys)
  const { storeBytes } = await client.status({ from: measured })
  print(`${keys} values in ${secondsSince(filledAt)} s; the store has ${Math.round(storeBytes / MIB)} MiB`)
  print(`filled: ${await describeMemory()}`)
  for (let round = 0; round < Number(values.restarts); round++) {
    await cluster.kill(measured)
    const startedAt = performance.now()
    await cluster.restart(measured)
    const seconds = secondsSince(startedAt)
    await write(client, round * 8 * groupSize, 8 * groupSize)
    print(`restart in ${seconds} s; after more load: ${await describeMemory()}`)
  }
  await cluster.status()
} finally {
  client?.close()
  await cluster.end(false)
}
