/**
 * Measures how the time of a status with digests, and the memory of a signer, depend on the number
 * of dependency keys. It fills a real cluster through its API, and prints one row for each size:
 *
 * - `first`: the first request for digests at that size, sent `--pause` seconds after the load;
 * - `after batch`: the same request right after one more transaction, as a median;
 * - `command` and `--json`: `musig cluster status` after one more transaction, as medians;
 * - the resident memory and the used heap of signer 0, before any digest is requested at that size.
 *
 * A `ledger` transaction opens one account and is signed, so that machine takes longest to fill.
 * Build the project first. Ctrl-C stops all processes.
 *
 *   node --import tsx scripts/benchmarks/many-keys.ts --machine documents --keys 1000,100000
 */
import { randomBytes } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { allPayload, Client, newTransaction, openPayload, type Transaction } from '../../src/index.js'
import type { Manifest } from '../../src/lib/core/model/manifest.js'
import { LIMITS } from '../../src/lib/core/model/protocol-limits.js'
import { parseMachineName } from '../../src/lib/machines/state-machine-versions.js'
import { TemporaryCluster } from '../fault-tests/chaos/temporary-cluster.js'

const { values } = parseArgs({
  options: {
    n: { type: 'string', short: 'n', default: '4' },
    /** A built-in state machine, optionally with a version, as in `documents/3`. */
    machine: { type: 'string', default: 'append' },
    keys: { type: 'string', default: '1000,100000,1000000' },
    pause: { type: 'string', default: '2' },
    /** More flags for `cluster up`, separated by spaces, as in `--up="--snapshot-every 100"`. */
    up: { type: 'string', default: '' },
    json: { type: 'boolean', default: false },
    /** Keeps the cluster's files. */
    keep: { type: 'boolean', default: false },
  },
})

const TIMEOUT_MS = 300_000
const REQUEST_SAMPLES = 9
const COMMAND_SAMPLES = 3
const MIB = 2 ** 20

function wholeNumber(flag: string, text: string, min: number, max: number): number {
  const value = Number(text)
  if (Number.isInteger(value) && value >= min && value <= max) return value
  process.stderr.write(`Error: --${flag} ${text} is not a whole number from ${min} to ${max}\n`)
  process.exit(2)
}

const sizes = values.keys.split(',').map((text) => wholeNumber('keys', text, 1, 10_000_000))
const pauseMs = 1000 * wholeNumber('pause', values.pause, 0, 600)
const secretKey = new Uint8Array(randomBytes(32))
const interruption = new AbortController()

/** Submits transactions that each use new keys. */
class Filler {
  count = 0
  readonly #machine: string
  readonly #keysPerTransaction: number

  constructor(
    private readonly client: Client,
    private readonly manifest: Manifest,
  ) {
    this.#machine = parseMachineName(manifest.machine).machine
    this.#keysPerTransaction = this.#machine === 'ledger' ? 1 : LIMITS.keysPerTransaction
  }

  /** Submits full batches, two at a time, until `size` keys are used. */
  async fill(size: number): Promise<void> {
    const submitBatches = async () => {
      while (this.count < size) await this.#submit(Math.min(size - this.count, LIMITS.keysPerBatch))
    }
    await Promise.all([submitBatches(), submitBatches()])
  }

  submitOne(): Promise<void> {
    return this.#submit(this.#keysPerTransaction)
  }

  async #submit(keys: number): Promise<void> {
    interruption.signal.throwIfAborted()
    const transactions: Transaction[] = []
    for (let left = keys; left > 0; left -= this.#keysPerTransaction) {
      const length = Math.min(left, this.#keysPerTransaction)
      transactions.push(this.#transactionOn(Array.from({ length }, () => `k${this.count++}`)))
    }
    for (const result of await this.client.submitAll(transactions, { to: 0, timeoutMs: TIMEOUT_MS })) {
      if (result instanceof Error) throw result
      if (!result.receipt?.ok) throw new Error(`a transaction failed: ${JSON.stringify(result.receipt)}`)
    }
  }

  #transactionOn(names: string[]): Transaction {
    if (this.#machine === 'ledger') return newTransaction(this.manifest, { ...openPayload(names[0] ?? ''), secretKey })
    if (this.#machine === 'append') return newTransaction(this.manifest, { deps: names, payload: Uint8Array.of(1) })
    return newTransaction(this.manifest, allPayload(names.map((id) => ({ op: 'put', id, document: 1 }))))
  }
}

async function get(url: string): Promise<string> {
  const response = await fetch(url)
  if (!response.ok) throw new Error(`${url} responded with ${response.status}`)
  return response.text()
}

async function timeMs(work: () => Promise<unknown>): Promise<number> {
  const startedAt = performance.now()
  await work()
  return Math.round(10 * (performance.now() - startedAt)) / 10
}

/** Returns the median time of some work, each time after one more transaction. */
async function medianMs(filler: Filler, samples: number, work: () => Promise<unknown>): Promise<number> {
  const times: number[] = []
  while (times.length < samples) {
    await filler.submitOne()
    times.push(await timeMs(work))
  }
  return times.sort((a, b) => a - b)[samples >> 1] ?? Number.NaN
}

async function measure(cluster: TemporaryCluster, filler: Filler, keys: number) {
  const url = cluster.folder.read().signers[0]?.url
  const fillMs = await timeMs(() => filler.fill(keys))
  await sleep(pauseMs)
  const metrics = await get(`${url}/metrics`)
  const mebibytes = (name: string) =>
    Math.round(Number(new RegExp(`^${name}\\S* (\\S+)$`, 'm').exec(metrics)?.[1]) / MIB)
  const request = () => get(`${url}/api/status?incremental`)
  return {
    keys,
    fillMs: Math.round(fillMs),
    firstMs: await timeMs(request),
    afterBatchMs: await medianMs(filler, REQUEST_SAMPLES, request),
    commandMs: await medianMs(filler, COMMAND_SAMPLES, () => cluster.status()),
    jsonMs: await medianMs(filler, COMMAND_SAMPLES, () => cluster.status(['--json'])),
    residentMiB: mebibytes('process_resident_memory_bytes'),
    heapMiB: mebibytes('nodejs_heap_size_used_bytes'),
  }
}

function printRow(cells: readonly (string | number)[]): void {
  process.stdout.write(`${cells.map((cell) => String(cell).padStart(15)).join('')}\n`)
}

const cluster = new TemporaryCluster()
const stop = () => interruption.abort()
process.once('SIGINT', stop).once('SIGTERM', stop)
let client: Client | undefined
try {
  const n = wholeNumber('n', values.n, 1, 31)
  await cluster.up(['-n', String(n), '--machine', values.machine, ...values.up.split(' ').filter(Boolean)])
  client = new Client({ clusterFile: cluster.folder.file })
  const filler = new Filler(client, await client.manifest())
  if (!values.json)
    printRow(['keys', 'fill ms', 'first ms', 'after batch ms', 'command ms', '--json ms', 'resident MiB', 'heap MiB'])
  for (const keys of sizes) {
    const row = await measure(cluster, filler, keys)
    if (values.json) process.stdout.write(`${JSON.stringify({ schema: 1, machine: values.machine, n, ...row })}\n`)
    else printRow(Object.values(row))
  }
} finally {
  client?.close()
  await cluster.end(values.keep)
  if (values.keep) process.stderr.write(`the cluster's files are kept in ${cluster.home}\n`)
}
