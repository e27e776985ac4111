/**
 * Measures a state mirror on a peer with a small heap: how long it takes to fill the table, and how
 * far the table lags behind four signers under the shop's orders. It needs PostgreSQL's binaries.
 * Build the project first.
 *
 *   node --import tsx scripts/benchmarks/state-mirror.ts [--keys 1000000] [--heap 256] [--seconds 30]
 */
import { readFileSync, writeFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import pg from 'pg'
import { Client } from '../../src/index.js'
import { present } from '../../src/lib/base/errors.js'
import { PostgresServer } from '../../test/replica/sinks/postgres-server.js'
import { TemporaryCluster } from '../fault-tests/chaos/temporary-cluster.js'
import { SHOP_BENCH_FLAGS, shopClusterFlags } from './figures/shop-flags.js'

const { values } = parseArgs({
  options: {
    keys: { type: 'string', default: '1000000' },
    /** The peer's heap, in MiB. */
    heap: { type: 'string', default: '256' },
    seconds: { type: 'string', default: '30' },
  },
})
const LIMIT_MS = 900_000

const interruption = new AbortController()
process.once('SIGINT', () => interruption.abort()).once('SIGTERM', () => interruption.abort())
const pause = (delayMs: number) => sleep(delayMs, undefined, { signal: interruption.signal })
const print = (line: string) => process.stdout.write(`${line}\n`)
const [cluster, server] = [new TemporaryCluster(), await PostgresServer.start()]
const database = new pg.Pool({ connectionString: server.url() }).on('error', () => interruption.abort())

/** Returns how long it takes until a query finds a row, in milliseconds. */
async function timeUntil(sql: string): Promise<number> {
  const startedAt = performance.now()
  while ((await database.query(sql)).rowCount === 0) {
    if (performance.now() - startedAt > LIMIT_MS) throw new Error(`no row within ${LIMIT_MS} ms: ${sql}`)
    await pause(25)
  }
  return Math.round(performance.now() - startedAt)
}

async function startSigners(): Promise<void> {
  const flags = await shopClusterFlags('by-hand.ts', cluster.home)
  const file = present(flags[flags.indexOf('--initial-values') + 1], 'the file of the initial values')
  const state = JSON.parse(readFileSync(file, 'utf8'))
  for (let i = Object.keys(state).length; i < Number(values.keys); i++)
    state[`item:${i}`] = { stock: i % 97, name: `Item ${i}` }
  writeFileSync(file, JSON.stringify(state))
  await cluster.up(['-n', '4', '--pack', '1', '--tolerance', '1/3', '--retention', '1d', ...flags])
}

async function measureFilling(): Promise<void> {
  const { NODE_OPTIONS = '' } = process.env
  process.env.NODE_OPTIONS = `${NODE_OPTIONS} --max-old-space-size=${values.heap}`
  const [, durationMs] = await Promise.all([
    cluster.up(['--peers', '1', '--sink', `${server.url()},content=state`]),
    timeUntil(`SELECT 1 WHERE to_regclass('musig_state') IS NOT NULL`).then(() =>
      timeUntil('SELECT 1 FROM musig_state_position WHERE transactions IS NOT NULL'),
    ),
  ])
  process.env.NODE_OPTIONS = NODE_OPTIONS
  const rows = Number((await database.query('SELECT count(*) FROM musig_state')).rows[0].count)
  print(
    `Filled ${rows} rows in ${durationMs} ms with a heap of ${values.heap} MiB: ${Math.round((1000 * durationMs) / rows)} µs a row`,
  )
}

/** The lag is the time until the table has as many transactions as a signer has just reported. */
async function measureLag(client: Client): Promise<void> {
  const lagsMs: number[] = []
  let isLoaded = true
  async function sample(): Promise<void> {
    for (let previous = 0; isLoaded; await pause(200)) {
      const { transactions } = await client.briefStatus({ from: lagsMs.length % 4 })
      if (transactions > previous)
        lagsMs.push(await timeUntil(`SELECT 1 FROM musig_state_position WHERE transactions >= ${transactions}`))
      previous = transactions
    }
  }
  const load = cluster.bench([...SHOP_BENCH_FLAGS, '--clients', '200', '--seconds', values.seconds]).finally(() => {
    isLoaded = false
  })
  const [{ executed, seconds }] = await Promise.all([load, sample()])
  lagsMs.sort((a, b) => a - b)
  print(
    `Lag at ${Math.round(executed / seconds)} orders a second: median ${lagsMs[lagsMs.length >> 1]} ms, at most ${lagsMs.at(-1)} ms (${lagsMs.length} samples)`,
  )
}

let client: Client | undefined
try {
  await startSigners()
  await measureFilling()
  client = new Client({ clusterFile: cluster.folder.file })
  await measureLag(client)
} finally {
  interruption.abort()
  client?.close()
  await cluster.end(false)
  await database.end()
  await server.remove()
}
