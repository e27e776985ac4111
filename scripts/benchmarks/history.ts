/**
 * Measures what writing and verifying a history cost, beside the work of a signer: for one epoch of
 * the shop's orders, for ten such epochs, and for one that is ten times as large. Each epoch is
 * a period with its own base. With `--users 1`, each batch has one transaction. Needs Linux.
 *
 *   node --import tsx scripts/benchmarks/history.ts [--transactions 3000] [--padding BYTES] [--shape 10x1] [--users 200]
 */
import { execFile, type PromiseWithChild } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { existsSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { parseArgs, promisify } from 'node:util'
import { present } from '../../src/lib/base/errors.js'
import { Client } from '../../src/lib/client/client.js'
import { baseFileName } from '../../src/lib/node/replica/history/base-file.js'
import { epochFileName } from '../../src/lib/node/replica/history/epoch-file.js'
import { makeTemporaryFolder } from '../../src/lib/system/temporary-folder.js'
import { transaction } from './figures/shop/workload.mjs'
import { shopClusterFlags } from './figures/shop-flags.js'

const BIN = fileURLToPath(new URL('../../bin/run.js', import.meta.url))
const TICK_US = 10_000
const run = promisify(execFile)
const { values: flags } = parseArgs({
  options: {
    transactions: { type: 'string', default: '3000' },
    users: { type: 'string', default: '200' },
    padding: { type: 'string', default: '0' },
    shape: { type: 'string', multiple: true, default: ['1x1', '10x1', '1x10'] },
  },
})

function readProcess(pid: number, name: string): string {
  try {
    return readFileSync(`/proc/${pid}/${name}`, 'utf8')
  } catch {
    return ''
  }
}

/** Adds the processor time of a process and its live descendants to `times`, and returns the sum. */
function processorUs(pid: number, times = new Map<number, number>()): number {
  const [user, system] = readProcess(pid, 'stat')
    .replace(/^.*\) /s, '')
    .split(' ')
    .slice(11)
  if (user) times.set(pid, TICK_US * (Number(user) + Number(system)))
  for (const task of user ? readdirSync(`/proc/${pid}/task`) : [])
    for (const child of readProcess(pid, `task/${task}/children`).match(/\d+/g) ?? []) processorUs(Number(child), times)
  return [...times.values()].reduce((sum, us) => sum + us, 0)
}

function peakMiB(pid: number): number {
  return Math.round(Number(/VmHWM:\s*(\d+)/.exec(readProcess(pid, 'status'))?.[1] ?? 0) / 1024)
}

async function order(client: Client, count: number): Promise<void> {
  let next = 0
  const user = async (): Promise<void> => {
    while (next < count) {
      const { payload, deps, secretKey } = transaction(next++)
      const padding = randomBytes(Number(flags.padding) / 2).toString('hex') || undefined
      const options = { deps, secretKey: present(secretKey, 'a key'), timeoutMs: 120_000 }
      const { receipt } = await client.submitJson({ ...payload, padding }, options)
      if (!receipt?.ok) throw new Error(JSON.stringify(receipt))
    }
  }
  await Promise.all(Array.from({ length: Number(flags.users) }, user))
}

async function awaitFullHead(client: Client, epoch: number): Promise<string> {
  for (; ; await sleep(100)) {
    const { fullHead } = await client.briefStatus({ from: 0 })
    if (fullHead?.startsWith(`${epoch}:`)) return fullHead
  }
}

async function measureRun(running: PromiseWithChild<object>) {
  const [startedAt, times, spent] = [performance.now(), new Map<number, number>(), { us: 0, peakMiB: 0 }]
  const pid = present(running.child.pid, 'the verifier')
  while (!(await Promise.race([running, sleep(25)]))) {
    spent.us = processorUs(pid, times)
    spent.peakMiB = Math.max(spent.peakMiB, peakMiB(pid))
  }
  return { ...spent, elapsedMs: Math.round(performance.now() - startedAt) }
}

async function measure(epochs: number, size: number): Promise<object> {
  const home = makeTemporaryFolder('musig-history-')
  const folder = join(home, 'history')
  const musig = (...args: string[]) => run(process.execPath, [BIN, ...args, '--home', home, '--json'])
  const settings = `-n 4 --pack 1 --tolerance 1/3 --retention 1d --peers 1`.split(' ')
  await musig(
    'cluster',
    'up',
    ...settings,
    '--sink',
    `history:${folder},base-every=1s`,
    ...(await shopClusterFlags('by-hand.ts', home)),
  )
  const client = new Client({ clusterFile: join(home, 'clusters/default/cluster.json') })
  try {
    await order(client, 1)
    const signers = await Promise.all([0, 1, 2, 3].map((from) => client.briefStatus({ from })))
    const peerStatus = () => client.briefStatus({ from: { peer: 0 } })
    const writer = (await peerStatus()).pid
    const signerUs = (): number => signers.reduce((sum, { pid }) => sum + processorUs(pid), 0) / signers.length
    const spent = { signer: -signerUs(), writer: 0, writerMiB: 0, bytes: 0 }
    const heads: string[] = []
    for (let epoch = 1; epoch <= epochs; epoch++) {
      await order(client, size)
      while ((await peerStatus()).transactions < epoch * size) await sleep(100)
      await sleep(1000)
      // This resets the peak. The writer's figures include the peer's change of the epoch, and a base.
      writeFileSync(`/proc/${writer}/clear_refs`, '5')
      const [beforeUs, beforeMiB, file] = [processorUs(writer), peakMiB(writer), join(folder, epochFileName(epoch))]
      await musig('cluster', 'renew')
      while (!existsSync(file) || !existsSync(join(folder, baseFileName(epoch)))) await sleep(20)
      spent.writer += processorUs(writer) - beforeUs
      spent.writerMiB = Math.max(spent.writerMiB, peakMiB(writer) - beforeMiB)
      spent.bytes += statSync(file).size
      heads.push(await awaitFullHead(client, epoch))
    }
    spent.signer += signerUs()
    await musig('cluster', 'down')
    const audit = (...more: string[]) =>
      measureRun(musig('verify', 'history', folder, `--head=${heads.at(-1)}`, ...more))
    const all = await audit()
    const last = epochs > 1 && (await audit(`--from=${heads.at(-2)}`))
    const each = (total: number): number => Math.round(total / (epochs * size))
    return {
      ...{ epochs, size, bytesEach: each(spent.bytes), signerUs: each(spent.signer) },
      ...{ writerUs: each(spent.writer), writerGrowthMiB: spent.writerMiB },
      ...{ verifierUs: each(all.us), verifierPeakMiB: all.peakMiB, verifierMs: all.elapsedMs },
      ...(last && { lastPeriodPercent: Math.round((100 * last.us) / all.us), lastPeriodMs: last.elapsedMs }),
    }
  } finally {
    client.close()
    await musig('cluster', 'rm')
    rmSync(home, { recursive: true })
  }
}

for (const shape of flags.shape) {
  const [epochs = 1, factor = 1] = shape.split('x').map(Number)
  console.log(JSON.stringify(await measure(epochs, factor * Number(flags.transactions))))
}
