/**
 * Measures how long commits pause when a signer is evicted, admitted and replaced in a cluster with
 * `--keys` dependency keys. It fills a real cluster, keeps a steady load running, runs the three
 * commands, and prints one row for each, after a row without any reconfiguration:
 *
 * - `pause`: the longest time without an acknowledged transaction, from the start of the command
 *   until every signer, including a new one, has caught up and the load has resumed;
 * - `command`: the time of the command, which includes starting a new signer.
 *
 * Exits with 1 if a command fails, or if an acknowledged transaction is lost or executed twice at
 * any signer. Build the project first. Ctrl-C stops all processes.
 *
 *   node --import tsx scripts/benchmarks/reconfiguration-pause.ts -n 5 --keys 100000
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { Client } from '../../src/index.js'
import { activeSigners } from '../../src/lib/cluster/cluster-folder.js'
import { TemporaryCluster } from '../fault-tests/chaos/temporary-cluster.js'
import { DocumentLoad, fillDocuments } from './reconfiguration-pause/document-load.js'

const { values } = parseArgs({
  options: {
    n: { type: 'string', short: 'n', default: '5' },
    keys: { type: 'string', default: '10' },
    /** More flags for `cluster up`, separated by spaces, as in `--up="--snapshot-every 100"`. */
    up: { type: 'string', default: '' },
    json: { type: 'boolean', default: false },
    /** Keeps the cluster's files. */
    keep: { type: 'boolean', default: false },
  },
})

/** How long the load runs for the row without a reconfiguration. */
const BASELINE_MS = 5_000
/** The number of acknowledgements after which the load counts as running. */
const RESUMED_WRITES = 40
const CATCH_UP_MS = 1_800_000
const POLL_MS = 250

function wholeNumber(flag: string, text: string, min: number, max: number): number {
  const value = Number(text)
  if (Number.isInteger(value) && value >= min && value <= max) return value
  process.stderr.write(`Error: --${flag} ${text} is not a whole number from ${min} to ${max}\n`)
  process.exit(2)
}

function printRow(cells: readonly (string | number)[]): void {
  process.stdout.write(`${cells.map((cell) => String(cell).padStart(12)).join('')}\n`)
}

const n = wholeNumber('n', values.n, 3, 100)
const keys = wholeNumber('keys', values.keys, 0, 10_000_000)
const cluster = new TemporaryCluster()
const interruption = new AbortController()
const { signal } = interruption
const stop = () => interruption.abort()
process.once('SIGINT', stop).once('SIGTERM', stop)

function currentSigners(): number[] {
  return activeSigners(cluster.folder.read()).map(({ index }) => index)
}

/** Waits until every signer can commit, so that each reconfiguration starts from the same state. */
async function awaitSigners(client: Client): Promise<void> {
  const deadline = performance.now() + CATCH_UP_MS
  for (const from of currentSigners())
    while ((await client.health({ from }).catch(() => undefined))?.status !== 'ready') {
      if (performance.now() > deadline) throw new Error(`signer ${from} is not ready after ${CATCH_UP_MS / 1000} s`)
      await sleep(POLL_MS, undefined, { signal })
    }
}

async function measure(client: Client, load: DocumentLoad, step: string, run: () => Promise<void>): Promise<void> {
  const startedAt = performance.now()
  await run()
  const commandMs = Math.round(performance.now() - startedAt)
  await awaitSigners(client)
  await load.awaitWrites(RESUMED_WRITES, signal)
  const row = { step, pauseMs: Math.round(load.longestPauseMs(startedAt)), commandMs }
  if (values.json) process.stdout.write(`${JSON.stringify({ schema: 1, n, keys, ...row })}\n`)
  else printRow(Object.values(row))
}

let client: Client | undefined
let load: DocumentLoad | undefined
try {
  await cluster.up(['-n', String(n), '--machine', 'documents', ...values.up.split(' ').filter(Boolean)])
  client = new Client({ clusterFile: cluster.folder.file })
  const manifest = await client.manifest()
  const startedAt = performance.now()
  await fillDocuments(client, manifest, keys, signal)
  process.stderr.write(`${n} signers hold ${keys} keys after ${Math.round(performance.now() - startedAt)} ms\n`)
  load = new DocumentLoad(client, manifest)
  await load.awaitWrites(RESUMED_WRITES, signal)
  if (!values.json) printRow(['step', 'pause ms', 'command ms'])
  await measure(client, load, 'none', () => sleep(BASELINE_MS, undefined, { signal }))
  await measure(client, load, 'evict', () => cluster.evict(0))
  await measure(client, load, 'admit', () => cluster.admit())
  await measure(client, load, 'replace', () => cluster.replace(1))
  await load.verify(currentSigners(), keys)
  process.stderr.write(`every signer has executed each of the ${load.acknowledgedAt.length} acknowledged writes once\n`)
} finally {
  client?.close()
  await load?.stop()
  await cluster.end(values.keep)
  if (values.keep) process.stderr.write(`the cluster's files are kept in ${cluster.home}\n`)
}
