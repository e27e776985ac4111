/**
 * Measures what watches cost: the throughput of four signers with and without watchers, in turns,
 * and the bytes that the watcher of a quiet key receives meanwhile. Each watcher has its own key, and
 * `--changes` of these keys are written each second, in the turns without watchers too.
 *
 *   npm run build && node --import tsx scripts/benchmarks/watchers.ts
 */
import { once } from 'node:events'
import { type AddressInfo, connect, createServer } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { Client, newTransaction, putPayload } from '../../src/index.js'
import { inChunks } from '../../src/lib/base/collections.js'
import { platform } from '../../src/lib/client/platform/node.js'
import { TemporaryCluster } from '../fault-tests/chaos/temporary-cluster.js'

const { values: flags } = parseArgs({
  options: {
    watchers: { type: 'string', default: '1000' },
    changes: { type: 'string', default: '1' },
    seconds: { type: 'string', default: '8' },
    turns: { type: 'string', default: '4' },
  },
})
const CALLERS = 8
const GROUP = 100
const PATIENT = { timeoutMs: 60_000 }
const ids = Array.from({ length: Number(flags.watchers) }, (_, i) => `watched-${i}`)
const counts = { executed: 0, quietBytes: 0, delivered: 0 }

/** Returns an address that leads to a signer, and counts all bytes that come back. */
async function countingProxy(address: string): Promise<string> {
  const { host, hostname, port } = new URL(address)
  const server = createServer((client) => {
    const signer = connect(Number(port), hostname).on('data', ({ length }) => {
      counts.quietBytes += length
    })
    client.on('error', () => signer.destroy()).on('close', () => signer.destroy())
    client.on('data', (data) => signer.write(data.toString('latin1').replace(/^host: .*/im, `Host: ${host}`), 'latin1'))
    signer.on('error', () => client.destroy()).pipe(client)
  })
  await once(server.listen(0, '127.0.0.1').unref(), 'listening')
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`
}

/** Writes documents for one turn, and returns the transactions per second. */
async function runLoad(client: Client): Promise<number> {
  const manifest = await client.manifest()
  const write = async (written: string[]) => {
    const transactions = written.map((id) => newTransaction(manifest, putPayload(id, counts.executed)))
    for (const result of await client.submitAll(transactions, PATIENT)) {
      if (result instanceof Error) throw result
      if (!result.receipt?.ok) throw new Error(`a write has failed: ${JSON.stringify(result.receipt)}`)
      counts.executed++
    }
  }
  const [startedAt, before] = [performance.now(), counts.executed]
  const seconds = () => (performance.now() - startedAt) / 1000
  let changed = 0
  const call = async (_: unknown, caller: number) => {
    while (seconds() < Number(flags.seconds)) {
      const isWatched = () => changed < seconds() * Number(flags.changes)
      await write(
        Array.from({ length: GROUP }, (_, i) =>
          isWatched() ? `watched-${changed++ % ids.length}` : `other-${caller}-${i}`,
        ),
      )
    }
  }
  await Promise.all(Array.from({ length: CALLERS }, call))
  return (counts.executed - before) / seconds()
}

async function runWatchedLoad(client: Client, clusterFile: string): Promise<number> {
  const watching = new Client({ clusterFile })
  try {
    for (const some of inChunks(ids, 250))
      await Promise.all(some.map((id) => watching.watch([`doc:${id}`], () => counts.delivered++, PATIENT)))
    counts.delivered -= ids.length
    return await runLoad(client)
  } finally {
    watching.close()
    await sleep(500)
  }
}

async function measure(cluster: TemporaryCluster): Promise<void> {
  await cluster.up('-n 4 --tolerance 1/3 --pack 1 --machine documents --retention 1d'.split(' '))
  const clusterFile = cluster.folder.resolve('cluster.json')
  const client = new Client({ clusterFile })
  const addresses = await Promise.all(platform.watchCluster(clusterFile).content.addresses.map(countingProxy))
  const quiet = new Client({ addresses, manifest: await client.manifest() })
  try {
    const startedAt = performance.now()
    await quiet.watch(['doc:quiet'], () => {}, PATIENT)
    for (let warmUp = 0; warmUp < 2; warmUp++) await runLoad(client)
    const sums = { with: 0, without: 0 }
    for (let turn = 0; turn < Number(flags.turns); turn++)
      for (const side of turn % 2 ? (['with', 'without'] as const) : (['without', 'with'] as const)) {
        const rate = await (side === 'with' ? runWatchedLoad(client, clusterFile) : runLoad(client))
        sums[side] += rate
        console.log(`${side} watchers: ${Math.round(rate)} transactions/s`)
      }
    const loss = (100 * (1 - sums.with / sums.without)).toFixed(1)
    const seconds = Math.round((performance.now() - startedAt) / 1000)
    console.log(`${ids.length} watchers, who received ${counts.delivered} changes, cost ${loss}% of the throughput.`)
    console.log(
      `The quiet watcher received ${counts.quietBytes} bytes during ${counts.executed} transactions in ${seconds} s.`,
    )
  } finally {
    for (const one of [client, quiet]) one.close()
  }
}

const temporary = new TemporaryCluster()
for (const signal of ['SIGINT', 'SIGTERM'])
  process.once(signal, () => temporary.end(false).then(() => process.exit(130)))
await measure(temporary).finally(() => temporary.end(false))
