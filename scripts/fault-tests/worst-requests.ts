/**
 * Sends a sandboxed signer the largest batches and queries that the limits allow, while another
 * client makes small writes. Prints the signer's peak resident memory, which it reads from /proc.
 * Fails if that exceeds the request of the Kubernetes template, or if a small write fails.
 *
 * Usage: node --import tsx scripts/fault-tests/worst-requests.ts [--scale 0.25] [PHASE…]
 */
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { Client, newTransaction } from '../../src/index.js'
import { utf8 } from '../../src/lib/base/bytes.js'
import { LIMITS } from '../../src/lib/protocol/model/protocol-limits.js'
import { TemporaryCluster } from './chaos/temporary-cluster.js'

/** A text with one wide character takes twice its size on the heap, and `{}` twenty times. */
const SOURCE = `import 'musig:sandbox?steps=2000000000'
const text = (seed, bytes) => seed + '○' + 'x'.repeat(bytes - 64)
const VALUES = { text: (key) => text(key, 2 ** 20), wide: (key) => key + '○'.repeat(349_500), objects: () => objects(2 ** 20) }
const objects = (bytes) => Array(Math.floor((bytes - 64) / 3)).fill({})
export const check = () => undefined
export function apply({ deps, payload }, state) {
  const kind = new TextDecoder().decode(payload)
  for (const key of deps) state.set(key, VALUES[kind]?.(key) ?? kind)
  if (!kind.endsWith('receipt')) return { ok: true, result: null }
  return { ok: true, result: { z: deps[0], a: kind === 'text receipt' ? text('', 65000) : objects(65000) } }
}
export const keysOf = (path) => (path.startsWith('read:') ? { prefix: path.slice(5), limit: 16 } : undefined)
export const query = (path, values) => [...values.values()].slice(0, 3)`

const { values: flags, positionals } = parseArgs({ options: { scale: { type: 'string' } }, allowPositionals: true })
const scaled = (count: number) => Math.ceil(count * Number(flags.scale ?? 1))
const template = readFileSync(new URL('../../templates/deploy/signers.yaml', import.meta.url), 'utf8')
const requestedMiB = Number(/memory: (\d+)Mi/.exec(template)?.[1])

const cluster = new TemporaryCluster()
const file = join(cluster.home, 'machine.mjs')
writeFileSync(file, SOURCE)
process.once('SIGINT', () => void cluster.end(false).then(() => process.exit(130)))
await cluster.up(['-n', '1', '--machine', file, '--machine-workers', '4'])
const writer = new Client({ clusterFile: cluster.folder.file })
const large = new Client({ clusterFile: cluster.folder.file, verify: false })
const manifest = await writer.manifest()
const transactionOf = (deps: string[], kind: string) => newTransaction(manifest, { deps, payload: utf8(kind) })
const LONG = { timeoutMs: 300_000 }

/** Submits one batch on this many keys, and returns a function that waits for its execution. */
async function submit(prefix: string, keys: number, keysEach: number, kind: string): Promise<() => Promise<void>> {
  const all = Array.from({ length: keys }, (_, i) => `${prefix}${i}`)
  const batch = []
  for (let at = 0; at < keys; at += keysEach) batch.push(transactionOf(all.slice(at, at + keysEach), kind))
  const results = await large.submitAll(batch, { wait: 'none' })
  for (const result of results) if (result instanceof Error) throw result
  return async () => {
    const last = results.at(-1)
    const { receipt } = await large.wait(last instanceof Error ? '' : (last?.txId ?? ''), LONG)
    if (!receipt?.ok) throw new Error(`a large transaction failed: ${JSON.stringify(receipt)}`)
    while (!(await isIdle())) await sleep(200)
  }
}

async function isIdle(): Promise<boolean> {
  const metrics = await (await fetch(`${cluster.folder.read().signers[0]?.url}/metrics`)).text()
  return Number(/^musig_execution_lag\S* (\d+)/m.exec(metrics)?.[1]) <= 1
}

async function inParallel(count: number, request: () => Promise<unknown>): Promise<void> {
  await Promise.allSettled(Array.from({ length: count }, request))
}

const FULL = scaled(LIMITS.keysPerBatch)
const PHASES: Record<string, () => Promise<void>> = {
  /** One batch writes 1 GiB, and a backlog of others waits behind it. */
  async writes() {
    const finish = await submit('a', FULL, 4, 'wide')
    for (let i = 0; i < Math.max(2, scaled(12)); i++) await submit(`b${i}-`, 8, 4, 'text')
    await submit('c', 16, 1, 'objects')
    await finish()
  },
  /** Tiny writes overwrite that gigabyte, and the signer is killed in the middle. */
  async crash() {
    const finish = await submit('a', FULL, 4, 'tiny')
    await sleep(2000)
    await restart()
    await finish()
  },
  async receipts() {
    await submit('r', FULL, 1, 'text receipt')
    await submit('s', FULL, 1, 'text receipt')
    await (await submit('t', Math.ceil(FULL / 4), 1, 'objects receipt'))()
  },
  /** Queries and dry runs read 16 MiB each, and their clients give up. */
  async queries() {
    const keys = Array.from({ length: 15 }, (_, i) => `c${i}`)
    for (let round = 0; round < 3; round++)
      await Promise.all([
        inParallel(scaled(100), () => large.query('read:c', { fresh: false, timeoutMs: 3000 })),
        inParallel(scaled(100), () => large.query('read:b', { fresh: false, timeoutMs: 3000 })),
        inParallel(4, () => large.dryRun(transactionOf(keys, 'tiny'), { timeoutMs: 3000 })),
      ])
  },
  replay: restart,
}

let [peakMiB, isRestarting, isDone] = [0, false, false]
let small = { count: 0, slowestMs: 0, errors: [] as string[] }

/** Also resets the peak that the kernel records. */
async function takePeak(): Promise<void> {
  const pid = (await cluster.pids()).get(0)
  const kib = /VmHWM:\s+(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1]
  peakMiB = Math.max(peakMiB, Math.ceil(Number(kib) / 1024))
  writeFileSync(`/proc/${pid}/clear_refs`, '5')
}

async function restart(): Promise<void> {
  isRestarting = true
  await smallWrite
  await takePeak()
  await cluster.kill(0)
  await cluster.restart(0)
  isRestarting = false
}

async function writeOnce(): Promise<void> {
  const startedAt = performance.now()
  await writer.submit(transactionOf(['small'], 'tiny')).catch((error: unknown) => small.errors.push(String(error)))
  small.count++
  small.slowestMs = Math.max(small.slowestMs, performance.now() - startedAt)
}

let smallWrite = Promise.resolve()
const writing = (async () => {
  for (; !isDone; await sleep(200)) {
    if (!isRestarting) smallWrite = writeOnce()
    await smallWrite
  }
})()

try {
  for (const [name, run] of Object.entries(PHASES)) {
    if (positionals.length > 0 && !positionals.includes(name)) continue
    const startedAt = performance.now()
    await run()
    await smallWrite
    await takePeak()
    const [seconds, { count, slowestMs, errors }] = [Math.round((performance.now() - startedAt) / 1000), small]
    console.log(
      `${name}: ${seconds} s, peak ${peakMiB} MiB of ${requestedMiB}; ${count} small writes, ${errors.length} failed, slowest ${Math.round(slowestMs)} ms`,
    )
    for (const error of new Set(errors)) console.log(`  ${error}`)
    if (peakMiB > requestedMiB || errors.length > 0) process.exitCode = 1
    peakMiB = 0
    small = { count: 0, slowestMs: 0, errors: [] }
  }
} finally {
  isDone = true
  await writing
  for (const client of [writer, large]) client.close()
  await cluster.end(false)
}
