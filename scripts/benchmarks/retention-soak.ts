/**
 * Shows that nothing grows with uptime under retention. Four signer processes run a sandboxed
 * application under a steady load on a fixed set of keys, while clients and subscribers come and go.
 * One signer is killed for the middle third of the run, and then simply restarted. Prints each
 * signer's peak disk and memory use per minute, and at the end each measured quantity by thirds.
 *
 * Exits with 0 if every quantity levelled off, the signer returned, all signers agree, and no
 * acknowledged transaction was lost or executed twice; with 1 otherwise; with 2 on a usage error.
 *
 * A quantity has not levelled off if it rises twice, each time by more than 10% and more than its
 * usual noise. LevelDB's `MANIFEST` and `LOG` fail only above 128 MiB. Other processes stretch a
 * pause of the event loop, so each pause is multiplied by the share of the sampling interval's
 * runnable time in which Linux gave the main thread a core.
 *
 * A run of a few minutes can fail because buffers are still filling. At 100 transactions a second,
 * the cache of recent changes fills in 11 minutes, `values/` grows for about 8 minutes between
 * compactions, and the heap grows for about 25 minutes. The heap is sampled without a forced
 * garbage collection, so a run cannot rule out a small leak. An hour is too short for a store to be
 * reopened, and the memory of clients and of the explorer is not measured.
 *
 *   npm run soak:retention -- --minutes 60 --retention 10
 */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { Client } from '../../src/lib/client/client.js'
import { openBenchTarget } from '../../src/lib/tools/bench/benchmark.js'
import { TemporaryCluster } from '../fault-tests/chaos/temporary-cluster.js'
import { awaitAgreement } from './soak/await-agreement.js'
import { COUNTING_MACHINE, CountedLoad } from './soak/counted-load.js'
import { Growth, tableOf } from './soak/growth.js'
import { measureSigner } from './soak/measure-signer.js'
import { pidsOfSigners, residentBytes, storeBytes } from './soak/samples.js'
import { visitRepeatedly } from './soak/visitors.js'

const SIGNERS = 4
const ABSENT = SIGNERS - 1
const SAMPLE_MS = 2_000
/**
 * By how much the disk peak of the last third may exceed that of the first. Steady growth would
 * give 3. A level disk gives about 1.5, because the signers that serve the returning signer's state
 * sync keep a copy of one period's history for some minutes.
 */
const MAX_DISK_GROWTH = 2
/** The same for memory, compared with the middle third, because the heap warms up in the first. */
const MAX_MEMORY_GROWTH = 1.1
/** The number of retention periods that a third must last for the comparison to mean anything. */
const MIN_PERIODS_PER_THIRD = 4

/** The use of each signer in bytes. */
interface Sample {
  atMs: number
  disk: number[]
  memory: number[]
}

const options = readOptions()
const log = (line: string) => (options.json ? process.stderr : process.stdout).write(`${line}\n`)
const mebibytes = (bytes: number) => Math.round((10 * bytes) / 2 ** 20) / 10

function readOptions() {
  try {
    const { values } = parseArgs({
      options: {
        minutes: { type: 'string', default: '30' },
        /** The retention period in seconds. */
        retention: { type: 'string', default: '10' },
        /** Transactions per second. */
        rate: { type: 'string', default: '400' },
        keys: { type: 'string', default: '2000' },
        json: { type: 'boolean', default: false },
        /** Keeps the cluster's files. */
        keep: { type: 'boolean', default: false },
      },
    })
    const number = (name: 'minutes' | 'retention' | 'rate' | 'keys', max: number) => {
      const value = Number(values[name])
      if (Number.isInteger(value) && value >= 1 && value <= max) return value
      throw new Error(`--${name} ${values[name]} is not a whole number from 1 to ${max}`)
    }
    const [minutes, retention] = [number('minutes', 10_000), number('retention', 86_400)]
    if (20 * minutes < MIN_PERIODS_PER_THIRD * retention)
      throw new Error(`--minutes ${minutes} is too short; a third must last ${MIN_PERIODS_PER_THIRD} retention periods`)
    return { ...values, minutes, retention, rate: number('rate', 4000), keys: number('keys', 100_000) }
  } catch (error) {
    process.stderr.write(`Error: ${error instanceof Error ? error.message : String(error)}\n`)
    process.exit(2)
  }
}

/** Returns each signer's peak between two times. */
function peaks(samples: readonly Sample[], kind: 'disk' | 'memory', fromMs: number, toMs: number): number[] {
  const within = samples.filter(({ atMs }) => atMs >= fromMs && atMs < toMs)
  return Array.from({ length: SIGNERS }, (_, signer) =>
    mebibytes(within.reduce((peak, sample) => Math.max(peak, sample[kind][signer] ?? 0), 0)),
  )
}

/** Samples the signers until the time is over, and prints a row per minute. */
async function watch(cluster: TemporaryCluster, load: CountedLoad, signal: AbortSignal) {
  const [samples, rows, startedAt] = [[] as Sample[], [] as object[], performance.now()]
  const growth = new Growth(20_000 * options.minutes)
  const column = (values: number[]) => values.map((value) => (value ? value.toFixed(1) : '-').padStart(7)).join('')
  log(`minute  acknowledged  ${'peak disk of each signer, MiB'.padStart(35)}  ${'peak memory, MiB'.padStart(35)}`)
  while (rows.length < options.minutes && !signal.aborted) {
    await sleep(SAMPLE_MS)
    const atMs = performance.now() - startedAt
    const pids = await pidsOfSigners(cluster.folder)
    samples.push({ atMs, disk: await storeBytes(cluster.folder), memory: pids.map(residentBytes) })
    // The absent signer's restart would hide its growth.
    for (const { index, url, store } of cluster.folder.read().signers.slice(0, ABSENT))
      growth.add(atMs, index, await measureSigner(url, cluster.folder.resolve(store), pids[index]))
    const minute = rows.length + 1
    if (atMs < 60_000 * minute) continue
    const [disk = [], memory = []] = (['disk', 'memory'] as const).map((kind) =>
      peaks(samples, kind, 60_000 * (minute - 1), atMs + 1),
    )
    rows.push({ minute, acknowledged: load.acknowledged, disk, memory })
    log(`${String(minute).padStart(6)}${String(load.acknowledged).padStart(14)}  ${column(disk)}  ${column(memory)}`)
  }
  return { samples, rows, quantities: growth.rows() }
}

/** Kills a signer for the middle third. Returns the time that it then took to vote again. */
async function absence(cluster: TemporaryCluster, client: Client, thirdMs: number, signal: AbortSignal) {
  await sleep(thirdMs, undefined, { signal })
  const restartTime = sleep(thirdMs, undefined, { signal })
  await cluster.kill(ABSENT)
  log(`signer ${ABSENT} is killed`)
  await restartTime
  const restartedAt = performance.now()
  await cluster.restart(ABSENT)
  const { epoch } = await client.briefStatus({ from: 0 })
  for (;;) {
    const status = await client.briefStatus({ from: ABSENT }).catch(() => undefined)
    if (status?.health === 'ready' && status.epoch >= epoch) break
    await sleep(250, undefined, { signal })
  }
  const returnMs = Math.round(performance.now() - restartedAt)
  log(`signer ${ABSENT} votes in the current epoch, ${returnMs} ms after its restart`)
  return returnMs
}

function growthOf(samples: readonly Sample[], kind: 'disk' | 'memory', thirdMs: number) {
  const thirds = [0, 1, 2].map((i) => Math.max(...peaks(samples, kind, i * thirdMs, (i + 1) * thirdMs)))
  const [first = 0, middle = 0, last = 0] = thirds
  const isLevel = last > 0 && last <= (kind === 'disk' ? MAX_DISK_GROWTH * first : MAX_MEMORY_GROWTH * middle)
  log(`${kind} ${isLevel ? 'levelled off' : 'DID NOT level off'}: the peaks of the thirds are ${thirds.join(', ')} MiB`)
  return { thirds, isLevel }
}

async function run(cluster: TemporaryCluster, signal: AbortSignal) {
  const { minutes, retention, rate, keys } = options
  const machine = join(cluster.home, 'counters.mjs')
  writeFileSync(machine, COUNTING_MACHINE)
  const rules = ['--tolerance', '1/3', '--machine', machine, '--retention', `${retention}s`]
  await cluster.up(['-n', String(SIGNERS), '--pack', '1', ...rules])
  const { manifest, addresses, token } = openBenchTarget(cluster.home, cluster.cluster)
  const client = new Client({ addresses: [...addresses], token, verify: false })
  const [load, over, thirdMs] = [new CountedLoad(client, manifest, keys), new AbortController(), 20_000 * minutes]
  try {
    const loading = load.run(rate, over.signal)
    const visiting = visitRepeatedly(() => new Client({ addresses: [...addresses], token, manifest }), over.signal)
    const returning = absence(cluster, client, thirdMs, over.signal).catch((error: unknown) => {
      log(`signer ${ABSENT} DID NOT return: ${error instanceof Error ? error.message : String(error)}`)
      return null
    })
    const { samples, rows, quantities } = await watch(cluster, load, signal)
    over.abort()
    await loading
    const visits = await visiting
    log(
      `${visits.completed} clients came and went, ${visits.failed} failed, and subscribers got ${visits.received} transactions`,
    )
    const [returnMs, areAlike, problems] = [await returning, await awaitAgreement(cluster, log), await load.check()]
    const { acknowledged, unknown, repeated } = load
    const { epoch } = await client.briefStatus({ from: 0 })
    log(`${acknowledged} transactions acknowledged in ${epoch} epochs, ${repeated} submitted again, ${unknown} unknown`)
    log(areAlike ? 'all signers have the same digests' : 'the signers DO NOT agree')
    log(problems.slice(0, 10).join('\n') || 'nothing acknowledged was lost or executed twice')
    const [disk, memory] = [growthOf(samples, 'disk', thirdMs), growthOf(samples, 'memory', thirdMs)]
    log(tableOf(quantities, minutes))
    const hadLoad = acknowledged > 0 && visits.completed > 0 && visits.received > 0
    const isCorrect = hadLoad && areAlike && problems.length === 0 && returnMs !== null
    const counts = { epoch, acknowledged, unknown, repeated }
    const passed = isCorrect && disk.isLevel && memory.isLevel && quantities.every(({ isLevel }) => isLevel)
    return {
      schema: 1,
      minutes,
      retention,
      rate,
      keys,
      rows,
      ...counts,
      returnMs,
      areAlike,
      problems,
      disk,
      memory,
      visits,
      quantities,
      passed,
    }
  } finally {
    over.abort()
    client.close()
  }
}

const cluster = new TemporaryCluster()
const stop = new AbortController()
for (const name of ['SIGINT', 'SIGTERM'] as const) process.once(name, () => stop.abort())
try {
  const figures = await run(cluster, stop.signal)
  if (options.json) process.stdout.write(`${JSON.stringify(figures)}\n`)
  process.exitCode = figures.passed ? 0 : 1
} finally {
  await cluster.end(options.keep)
  if (options.keep) log(`the cluster's files are kept in ${cluster.home}`)
}
