/**
 * Measures how a new peer and a new signer join a cluster with a large keyed state under load. The
 * source of each is killed with SIGKILL halfway through the download, and restarted afterwards.
 *
 * The cluster has five signers and a retention period of one day. It starts with a short period,
 * because a new signer replays the history for as long as none of it is pruned. Tiny transactions
 * write incompressible values. Exits with 1 if a node exceeds `--limit` MiB of resident memory, or
 * if the nodes disagree. It needs Linux, a build, and ten times the size on the disk.
 *
 *   node --import tsx scripts/benchmarks/join.ts [--megabytes 2048] [--rate 100]
 */
import { type ChildProcess, execFileSync, spawn } from 'node:child_process'
import { openSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { Client, newTransaction } from '../../src/index.js'
import { equalBytes } from '../../src/lib/base/bytes.js'
import { freePorts } from '../../src/lib/cluster/local/find-free-ports.js'
import type { PeerStatusResponse, SignerStatusResponse } from '../../src/lib/contract/status.js'
import { TemporaryCluster } from '../fault-tests/chaos/temporary-cluster.js'

const { values } = parseArgs({
  options: {
    megabytes: { type: 'string', default: '2048' },
    /** The transactions per second during a join. One in ten overwrites a large value. */
    rate: { type: 'string', default: '100' },
    retention: { type: 'string', default: '1d' },
    limit: { type: 'string', default: '600' },
    /** Keeps the cluster's files and logs. */
    keep: { type: 'boolean', default: false },
  },
})

const BIN = join(import.meta.dirname, '../../bin/run.js')
const MIB = 2 ** 20
const VALUE_BYTES = 16_384
const KEYS = Math.ceil((Number(values.megabytes) * MIB) / VALUE_BYTES)
const KEYS_PER_REQUEST = 512
const LOAD_INTERVAL_MS = 500
const WAIT_MS = 120_000 + 1000 * Number(values.megabytes)

const MACHINE = `import { createCipheriv } from 'node:crypto'
export function apply({ deps: [key] }, state, { txId }) {
  const stream = createCipheriv('aes-256-ctr', Buffer.from(txId, 'hex'), Buffer.alloc(16))
  state.set(key, stream.update(Buffer.alloc(key.startsWith('large') ? ${(VALUE_BYTES * 3) / 4} : 12)).toString('base64'))
  return { ok: true, result: null }
}`

type Status = PeerStatusResponse | SignerStatusResponse

const cluster = new TemporaryCluster()
const interruption = new AbortController()
const interrupt = (reason?: unknown) => interruption.abort(reason)
process.once('SIGINT', interrupt).once('SIGTERM', interrupt)
const print = (line: string) => process.stdout.write(`${line}\n`)
const secondsSince = (startedAt: number) => ((performance.now() - startedAt) / 1000).toFixed(1)
/** Ascending keys spare LevelDB its compactions while the state is built. */
const largeKey = (i: number) => `large-${String(i % KEYS).padStart(9, '0')}`
const signers = () => cluster.folder.read().signers

async function waitFor<T>(what: string, find: () => Promise<T | undefined | false>): Promise<T> {
  for (const end = performance.now() + WAIT_MS; performance.now() < end; await sleep(200)) {
    interruption.signal.throwIfAborted()
    const found = await find()
    if (found) return found
  }
  throw new Error(`timed out waiting for ${what}; repeat with --keep, and read the logs`)
}

function statusOf(url: string): Promise<Status | undefined> {
  return fetch(new URL('/api/status', url))
    .then((response) => response.json() as Promise<Status>)
    .catch(() => undefined)
}

/** Returns the number of transactions that were executed. */
async function write(client: Client, keys: readonly string[]): Promise<number> {
  const manifest = await client.manifest()
  const transactions = keys.map((key) =>
    newTransaction(manifest, { deps: [key], payload: new Uint8Array(), expiresIn: 60 }),
  )
  const results = await client.submitAll(transactions, { timeoutMs: 60_000 })
  return results.filter((result) => !(result instanceof Error) && result.receipt?.ok).length
}

async function buildState(client: Client): Promise<void> {
  const startedAt = performance.now()
  await waitFor('the first pruning', async () => {
    await write(client, ['small-0'])
    const all = await Promise.all(signers().map(({ index }) => client.status({ from: index })))
    return all.every(({ pruned }) => pruned > 0)
  })
  execFileSync(process.execPath, [BIN, 'cluster', 'renew', '--home', cluster.home, '--retention', values.retention])
  for (let first = 0; first < KEYS; first += KEYS_PER_REQUEST) {
    interruption.signal.throwIfAborted()
    const keys = Array.from({ length: Math.min(KEYS_PER_REQUEST, KEYS - first) }, (_, i) => largeKey(first + i))
    if ((await write(client, keys)) < keys.length) throw new Error(`a write after key ${first} failed`)
  }
  print(`${values.megabytes} MiB written in ${secondsSince(startedAt)} s`)
}

let [isLoading, committed] = [true, 0]

async function runLoad(client: Client): Promise<void> {
  const length = (Number(values.rate) * LOAD_INTERVAL_MS) / 1000
  for (let sent = 0; isLoading; ) {
    const keys = Array.from({ length }, () => (sent++ % 10 === 0 ? largeKey(7919 * sent) : `small-${sent % 1000}`))
    const [count] = await Promise.all([write(client, keys).catch(() => 0), sleep(LOAD_INTERVAL_MS)])
    committed += count
  }
}

/** Watches a node that has just been started, kills its source, and reports the result. */
async function measure(client: Client, role: string, url: string, pid: number, log: string): Promise<void> {
  const [startedAt, committedBefore] = [performance.now(), committed]
  const [pids, manifest] = await Promise.all([cluster.pids(), client.manifest()])
  const half = await waitFor('half of the download', async () => {
    const progress = (await statusOf(url))?.beginning
    return progress?.phase === 'fetching' && 2 * progress.bytes >= progress.ofBytes && progress
  })
  const key = manifest.signers[half.signer ?? -1]?.publicKey
  const source = signers().find(({ publicKey }) => key && equalBytes(publicKey, key))?.index ?? -1
  const sourcePid = pids.get(source)
  if (sourcePid === undefined) throw new Error(`the source ${half.signer} has no process`)
  const sourcePeak = peakMiB(sourcePid)
  process.kill(sourcePid, 'SIGKILL')
  await waitFor('another source', async () => (await statusOf(url))?.beginning?.signer !== half.signer)
  // Without the source and the new signer, the load has no quorum.
  const restarted = cluster.restart(source).catch(interrupt)
  await waitFor(`the ${role}`, async () => ['level', 'ready'].includes((await statusOf(url))?.health ?? ''))
  const reused = Number(/"reusedBytes":(\d+)/.exec(readFileSync(log, 'utf8'))?.[1])
  print(
    `${role}: joined in ${secondsSince(startedAt)} s with a peak of ${peakMiB(pid)} MiB, while ${committed - committedBefore} transactions committed; ` +
      `its source (peak ${sourcePeak} MiB) was killed at ${Math.round(half.bytes / MIB)} of ${Math.round(half.ofBytes / MIB)} MiB, and ${Math.round(reused / MIB)} MiB were reused`,
  )
  if (peakMiB(pid) >= Number(values.limit)) process.exitCode = 1
  await restarted
}

function peakMiB(pid: number): number {
  return Math.round(Number(/VmHWM:\s*(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1]) / 1024)
}

const clients: Client[] = []
function newClient(): Client {
  const client = new Client({ clusterFile: cluster.folder.file })
  clients.push(client)
  return client
}

let peer: ChildProcess | undefined
try {
  const { home, folder } = cluster
  const [file, peerLog] = [join(home, 'machine.mjs'), join(home, 'peer.log')]
  writeFileSync(file, MACHINE)
  await cluster.up(['-n', '5', '--pack', '1', '--machine', file, '--retention', '2s'])
  await buildState(newClient())
  const load = runLoad(newClient())

  const api = `http://127.0.0.1:${(await freePorts(1, new Set(), 'join'))[0]}`
  const files = ['--manifest', folder.resolve('manifest.json'), '--addresses', folder.resolve('addresses.json')]
  const own = ['--store', join(home, 'peer'), '--api', api, '--machine-file', file, '--from-snapshot']
  peer = spawn(process.execPath, [BIN, 'peer', 'start', ...files, ...own], {
    stdio: ['ignore', openSync(peerLog, 'w'), 'inherit'],
  }).once('exit', (code) => interrupt(new Error(`the peer exited with code ${code}`)))
  await measure(newClient(), 'peer', api, peer.pid as number, peerLog)

  const replaced = cluster.replace(0).catch(interrupt)
  const pid = await waitFor('the new signer’s process', async () => (await cluster.pids()).get(5))
  const { url, log } = await waitFor('the new signer', async () => signers()[5])
  await measure(newClient(), 'signer', url, pid, folder.resolve(log))
  await replaced

  isLoading = false
  await load
  await waitFor('equal states', async () => {
    const all = await Promise.all(
      [
        api,
        ...signers()
          .slice(1)
          .map(({ url }) => url),
      ].map(statusOf),
    )
    return all.every((status) => status?.machineDigest && status.machineDigest === all[0]?.machineDigest)
  })
  print('all nodes have the same state')
} finally {
  isLoading = false
  peer?.kill('SIGKILL')
  for (const client of clients) client.close()
  await cluster.end(values.keep)
  if (values.keep) print(`the files are kept in ${cluster.home}`)
}
