/**
 * Measures how a signer's memory and its restart after `kill -9` depend on the history. It starts
 * five signer processes with one day of retention, and writes documents to a fixed set of keys. At
 * each of the given numbers of transactions, it prints:
 *
 * - the resident memory of signer 0, which is never restarted, and of signer 4;
 * - for each restart of signer 4, which is killed under load: the wall time and the processor time
 *   until it is ready, and its resident memory then.
 *
 * At the end it replaces signer 3 under load. It needs Linux and a built project.
 * Ctrl-C stops all processes.
 *
 *   node --import tsx scripts/benchmarks/restart.ts 100000 1000000 10000000
 */
import { readFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { Client, newTransaction, putPayload } from '../../src/index.js'
import type { Manifest } from '../../src/lib/core/model/manifest.js'
import { TemporaryCluster } from '../fault-tests/chaos/temporary-cluster.js'

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    keys: { type: 'string', default: '1000' },
    /** The number of restarts at each size. */
    restarts: { type: 'string', default: '3' },
    'no-replace': { type: 'boolean', default: false },
    /** Keeps the cluster's files. */
    keep: { type: 'boolean', default: false },
  },
})

const [ROOT, REPLACED, RESTARTED] = [0, 3, 4]
const PER_REQUEST = 1000
/** The load between two restarts, which moves the moment of the kill between two checkpoints. */
const BETWEEN_RESTARTS = 7000

function count(text: string): number {
  if (/^[1-9]\d{0,9}$/.test(text)) return Number(text)
  process.stderr.write(`Error: ${text} is not a whole number above 0\n`)
  process.exit(2)
}

const sizes = (positionals.length > 0 ? positionals : ['100000', '1000000']).map(count)
const restarts = count(values.restarts)
const payloads = Array.from({ length: count(values.keys) }, (_, key) => putPayload(`k${key}`, 1))
const interruption = new AbortController()
const cluster = new TemporaryCluster()
const print = (line: string) =>
  process.stdout.write(`${(performance.now() / 1000).toFixed(0).padStart(5)} s  ${line}\n`)

class Load {
  sent = 0

  constructor(
    private readonly client: Client,
    private readonly manifest: Manifest,
  ) {}

  async fill(size: number): Promise<void> {
    const send = async () => {
      while (this.sent < size) await this.request()
    }
    await Promise.all([send(), send(), send()])
  }

  /** Sends about a thousand transactions per second for as long as some work takes. */
  async during(work: Promise<void>): Promise<void> {
    const done = work.then(() => true)
    for (let isDone = false; !isDone; )
      [isDone] = await Promise.all([Promise.race([done, sleep(250, false)]), this.request(250)])
  }

  /** A request writes each of its keys ten times, because each key of a batch costs a hash. */
  async request(length = PER_REQUEST): Promise<void> {
    interruption.signal.throwIfAborted()
    const transactions = Array.from({ length }, () => {
      if (++this.sent % 500_000 === 0) print(`${this.sent} transactions sent`)
      return newTransaction(
        this.manifest,
        payloads[Math.floor(this.sent / 10) % payloads.length] as (typeof payloads)[0],
      )
    })
    for (const result of await this.client.submitAll(transactions, { to: ROOT, timeoutMs: 300_000 })) {
      if (result instanceof Error) throw result
      if (!result.receipt?.ok) throw new Error(`a transaction failed: ${JSON.stringify(result.receipt)}`)
    }
  }
}

async function usageOf(signer: number): Promise<{ mib: number; cpuMs: number }> {
  const pid = (await cluster.pids()).get(signer)
  const read = (file: string) => readFileSync(`/proc/${pid}/${file}`, 'utf8')
  // Fields 14 and 15 are the user and system time, in hundredths of a second.
  const [user, system] = read('stat')
    .replace(/^.*\) /, '')
    .split(' ')
    .slice(11)
  return {
    mib: Math.round(Number(/VmRSS:\s*(\d+)/.exec(read('status'))?.[1]) / 1024),
    cpuMs: 10 * (Number(user) + Number(system)),
  }
}

async function measure(load: Load, size: number): Promise<void> {
  await load.fill(size)
  const [root, other] = [await usageOf(ROOT), await usageOf(RESTARTED)]
  print(`${size}: signer ${ROOT} uses ${root.mib} MiB, signer ${RESTARTED} uses ${other.mib} MiB`)
  for (let i = 0; i < restarts; i++) {
    if (i > 0) await load.fill(load.sent + BETWEEN_RESTARTS)
    await load.during(cluster.kill(RESTARTED))
    const startedAt = performance.now()
    await cluster.restart(RESTARTED)
    const wallMs = Math.round(performance.now() - startedAt)
    const { cpuMs, mib } = await usageOf(RESTARTED)
    print(`${size}: restart in ${wallMs} ms, with ${cpuMs} ms of processor time and ${mib} MiB`)
  }
}

/** `cluster replace` returns while the new signer is still fetching the history. */
async function awaitNewSigner(): Promise<void> {
  const asker = new Client({ clusterFile: cluster.folder.file, verify: false })
  const from = cluster.folder.read().signers.length - 1
  try {
    while ((await asker.briefStatus({ from }).catch(() => undefined))?.health !== 'ready')
      await sleep(1000, undefined, { signal: interruption.signal })
  } finally {
    asker.close()
  }
}

const stop = () => interruption.abort()
process.once('SIGINT', stop).once('SIGTERM', stop)
let client: Client | undefined
try {
  await cluster.up(['-n', '5', '--pack', '1', '--machine', 'documents', '--retention', '1d'])
  client = new Client({ clusterFile: cluster.folder.file, verify: false })
  const load = new Load(client, await client.manifest())
  for (const size of sizes) await measure(load, size)
  if (!values['no-replace']) {
    const before = load.sent
    await load.during(cluster.replace(REPLACED).then(awaitNewSigner))
    print(`signer ${REPLACED} is replaced, while ${load.sent - before} transactions were executed`)
  }
  await cluster.status()
  print('all signers are ready and agree')
} finally {
  client?.close()
  await cluster.end(values.keep)
  if (values.keep) process.stderr.write(`the cluster's files are kept in ${cluster.home}\n`)
}
