/**
 * Measures timers on four signer processes at the tolerance 1/3: a client's latency before and while
 * many timers are due together, and then how late a subscriber hears of single timers. Each handler
 * runs an empty loop `--loops` times. Build the project first.
 *
 *   node --import tsx scripts/benchmarks/timers.ts [--timers 100000] [--loops 0] [--seconds 600]
 */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { Client, MusigError } from '../../src/index.js'
import { TemporaryCluster } from '../fault-tests/chaos/temporary-cluster.js'

const { values } = parseArgs({
  options: {
    timers: { type: 'string', default: '100000' },
    loops: { type: 'string', default: '0' },
    /** The longest time to wait for the timers. */
    seconds: { type: 'string', default: '600' },
  },
})
const [TIMERS, SAMPLES, TIMEOUT] = [Number(values.timers), 30, { timeoutMs: 60_000 }]

const WITHOUT_HANDLER = `import 'musig:sandbox'
export function apply({ deps: [key], payload }, state, { timeMs }) {
  if (key === 'client') state.set(key, timeMs)
  else state.setTimer('single', { atMs: timeMs + Number(new TextDecoder().decode(payload)), deps: ['single'] })
  return { ok: true, result: null }
}`
const WITH_HANDLER = `${WITHOUT_HANDLER}
export function onTimer({ atMs, deps: [key] }, state) {
  for (let i = 0; i < ${Number(values.loops)}; i++);
  state.set(key, (state.get(key) ?? 0) + 1)
  return { ok: true, result: atMs }
}`

const cluster = new TemporaryCluster()
const interruption = new AbortController()
process.once('SIGINT', () => interruption.abort()).once('SIGTERM', () => interruption.abort())
const pause = (delayMs: number) => sleep(delayMs, undefined, { signal: interruption.signal })

function fileWith(name: string, text: string): string {
  writeFileSync(join(cluster.home, name), text)
  return join(cluster.home, name)
}

function print(title: string, samples: number[]): void {
  const sorted = samples.map(Math.round).sort((a, b) => a - b)
  process.stdout.write(
    `${title}: median ${sorted[sorted.length >> 1]} ms, at most ${sorted.at(-1)} ms (${sorted.length})\n`,
  )
}

async function write(client: Client): Promise<number> {
  await pause(100)
  const startedAt = performance.now()
  await client.submitJson(0, { deps: ['client'], ...TIMEOUT })
  return performance.now() - startedAt
}

/** Returns whether all timers have fired. They wait until an upgrade gives them their handler. */
async function measureBacklog(client: Client): Promise<boolean> {
  const [idle, busy]: [number[], number[]] = [[], []]
  while (idle.length < SAMPLES) idle.push(await write(client))
  print('A write without timers', idle)
  await cluster.upgrade(fileWith('second.mjs', WITH_HANDLER))
  const startedAt = performance.now()
  const seconds = () => Math.round((performance.now() - startedAt) / 1000)
  const isDone = () =>
    client.query(`done:${TIMERS - 1}`, TIMEOUT).then(Boolean, (error: unknown) => {
      if (error instanceof MusigError && error.code === 'NOT_FOUND') return false
      throw error
    })
  do busy.push(await write(client))
  while (seconds() < Number(values.seconds) && !(await isDone()))
  print('A write beside the due timers', busy)
  const others = (await client.status()).transactions - idle.length - busy.length
  process.stdout.write(`${others} firings and reconfigurations in ${seconds()} s\n`)
  return isDone()
}

async function measureLateness(client: Client): Promise<void> {
  const lateMs: number[] = []
  await client.subscribe(({ receipt }) => receipt?.ok && lateMs.push(Date.now() - Number(receipt.result)), {
    keys: ['single'],
  })
  for (let i = 0; i < SAMPLES; i++) {
    await client.submitJson(300 + 17 * i, { deps: ['musig:timer:single'], ...TIMEOUT })
    while (lateMs.length <= i) await pause(10)
  }
  print('From a timer’s time to its verified receipt', lateMs)
}

let client: Client | undefined
try {
  const timers = Array.from({ length: TIMERS }, (_, i) => [`musig:timer:${i}`, { atMs: i, deps: [`done:${i}`] }])
  await cluster.up([
    ...['-n', '4', '--tolerance', '1/3', '--retention', '1d', '--machine', fileWith('first.mjs', WITHOUT_HANDLER)],
    ...['--initial-values', fileWith('timers.json', JSON.stringify(Object.fromEntries(timers)))],
  ])
  client = new Client({ clusterFile: cluster.folder.file })
  if (await measureBacklog(client)) await measureLateness(client)
} finally {
  client?.close()
  await cluster.end(false)
}
