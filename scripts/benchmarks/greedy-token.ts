/**
 * Measures what one token can cost another on four signer processes with TLS. One default token
 * sends endless loops to every signer as fast as it can, while another writes, watches and sets
 * timers. Exits with 1 if any of these is more than 3 s late after the first ten seconds. `--in`
 * says where the loops run: `apply`, `check` or `dry-run`. Build the project first.
 *
 *   node --import tsx scripts/benchmarks/greedy-token.ts [--seconds 60] [--in apply] [--keys 1]
 */
import { fork, spawn } from 'node:child_process'
import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { addToken } from '../../src/lib/node/api/access/token-file.js'
import { loopingCluster } from '../../test/node/api/looping-cluster.js'
import { until } from '../../test/until.js'
import type { Flood } from './greedy-client.js'

const { values } = parseArgs({
  options: {
    seconds: { type: 'string', default: '60' },
    in: { type: 'string', default: 'apply' },
    /** The number of keys over which the loops are spread. */
    keys: { type: 'string', default: '1' },
  },
})
const [SETTLING_MS, ALLOWED_MS, TIMEOUT_MS] = [10_000, 3000, 30_000]
const BIN = fileURLToPath(new URL('../../bin/run.js', import.meta.url))

const cluster = await loopingCluster(4, { tolerance: { a: 1, b: 3 }, retentionSeconds: 86_400 })
const { modest, addresses, manifest } = cluster
const token = await addToken(cluster.access, { name: 'flood', role: 'submit', perSecond: 1000 })
const signers = cluster.configs.map((config) => {
  const flags = Object.entries(config).map(([name, value]) => `--${name.replace('File', '-file')}=${value}`)
  const child = spawn(process.execPath, [BIN, 'signer', 'start', ...flags], { stdio: 'ignore' })
  return { child, ended: once(child, 'exit') }
})
let [startedAt, endsAt] = [0, 0]
const seen = new Map<string, unknown>()
const write = (payload: object) => modest.submitJson(payload, { deps: 'auto', timeoutMs: TIMEOUT_MS })

// In this process, the flood would keep the other client from reading its responses.
const greedy = fork(fileURLToPath(new URL('greedy-client.ts', import.meta.url)), { serialization: 'advanced' })
const greedyIsLoaded = once(greedy, 'message')

/** Each waits for an event, and returns the time at which that was due. */
const PROBES: Record<string, () => Promise<number>> = {
  async 'A verified write, with its key search'() {
    const value = Date.now()
    await write({ key: 'written', value })
    return value
  },
  async 'From a write’s result to its watcher'() {
    const value = Date.now()
    await write({ key: 'watched', value })
    const writtenAt = Date.now()
    await until('the watcher has the value', () => seen.get('watched') === value, TIMEOUT_MS)
    return writtenAt
  },
  async 'From a timer’s time to its watcher'() {
    const before = seen.get('timed')
    await write({ key: 'timed', delayMs: 1500 })
    await until('the timer has fired', () => seen.get('timed') !== before, TIMEOUT_MS)
    return Number(seen.get('timed'))
  },
}

async function measure([title, probe]: [string, () => Promise<number>]): Promise<void> {
  const [early, later]: [number[], number[]] = [[], []]
  for (; Date.now() < endsAt; await sleep(500)) {
    const dueAt = await probe()
    if (dueAt < startedAt + SETTLING_MS) early.push(Date.now() - dueAt)
    if (Date.now() > startedAt + SETTLING_MS) later.push(Date.now() - Math.max(dueAt, startedAt + SETTLING_MS))
  }
  later.sort((a, b) => a - b)
  process.stdout.write(
    `${title}: median ${later[later.length >> 1]} ms, at most ${later.at(-1)} ms (${later.length}); at first up to ${Math.max(0, ...early)} ms\n`,
  )
  if (later.length === 0 || later.some((lateMs) => lateMs > ALLOWED_MS)) process.exitCode = 1
}

try {
  for (const to of signers.keys()) {
    const submit = () => modest.submit(cluster.transactionOf('written', { value: 0 }), { to })
    await until(`signer ${to} is up`, async () => (await submit()).via === to, 120_000, 500)
  }
  await modest.watch(['watched', 'timed'], ({ key, value }) => void seen.set(key, value), { timeoutMs: TIMEOUT_MS })
  await greedyIsLoaded
  greedy.send({ client: { addresses, manifest, token }, place: values.in, keys: Number(values.keys) } satisfies Flood)
  startedAt = Date.now()
  endsAt = startedAt + 1000 * Number(values.seconds)
  await Promise.all(Object.entries(PROBES).map(measure))
  if (!greedy.connected) throw new Error('the greedy client ended early')
  process.stdout.write(`${(await modest.status()).transactions} transactions were executed\n`)
} finally {
  endsAt = 0
  greedy.kill('SIGKILL')
  for (const client of [cluster.greedy, modest]) client.close()
  for (const { child } of signers) child.kill('SIGKILL')
  await Promise.all(signers.map(({ ended }) => ended))
  cluster.remove()
}
