/**
 * Soak test. Runs closed-loop clients against a temporary cluster for `--transactions` or
 * `--minutes`, optionally at `--rate` transactions per second. After every `--every` transactions
 * it prints latencies and the signers' memory and disk use. Finally it times a restart of one
 * signer and of all signers.
 *
 * Exits with 0 if transactions were executed, all signers agree and every garbage-collection epoch
 * began; with 1 otherwise; with 2 on a usage error. Ctrl-C prints the results so far and stops all
 * processes.
 *
 *   npm run soak -- -n 4 --transactions 1000000 --machine append
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { build } from 'hdr-histogram-js'
import { MusigError } from '../../src/lib/base/errors.js'
import { CONNECTIONS, openBenchTarget } from '../../src/lib/bench/benchmark.js'
import { BENCH_DEFAULTS, type BenchSettings } from '../../src/lib/bench/benchmark-settings.js'
import { BenchWorkload } from '../../src/lib/bench/benchmark-workload.js'
import { LoadGenerator } from '../../src/lib/bench/load-generator.js'
import { Client } from '../../src/lib/client/client.js'
import { startGcEpoch } from '../../src/lib/cluster/reconfiguration/reconfigure-local-cluster.js'
import { MACHINE_NAMES } from '../../src/lib/machines/built-in-machines.js'
import { TemporaryCluster } from '../fault-tests/chaos/temporary-cluster.js'
import { awaitAgreement } from './soak/await-agreement.js'
import { processorSeconds, residentMemory, startsSince, storeBytes } from './soak/samples.js'

/** The length of one load slice. After each slice, the clients wait for all requests in flight. */
const SLICE_MS = 5_000
/**
 * The number of distinct keys in the load. With fewer keys, some would be reused within a second,
 * which costs as much as a conflict and would keep a slow cluster slow.
 */
const MAX_KEYS = 20_000
/**
 * The pause between the load and the restarts, in which idle signers prune what they executed last.
 */
const IDLE_MS = 5_000

const { values } = readArgs()

function readArgs() {
  try {
    return parseArgs({
      options: {
        n: { type: 'string', short: 'n', default: '4' },
        machine: { type: 'string', default: 'append' },
        transactions: { type: 'string' },
        minutes: { type: 'string' },
        rate: { type: 'string' },
        every: { type: 'string', default: '100000' },
        clients: { type: 'string', default: '16' },
        group: { type: 'string', default: '250' },
        payload: { type: 'string', default: '128' },
        /** Passed to `cluster up`, whose default applies if the flag is omitted. */
        'snapshot-every': { type: 'string' },
        pack: { type: 'string' },
        /** Minutes between garbage-collection epochs, at which pruning signers drop old history. */
        'renew-every': { type: 'string' },
        json: { type: 'boolean', default: false },
        /** Keeps the cluster's files. */
        keep: { type: 'boolean', default: false },
      },
    })
  } catch (error) {
    return exitWithUsageError(error instanceof Error ? error.message : String(error))
  }
}

function exitWithUsageError(line: string): never {
  process.stderr.write(`Error: ${line}\n`)
  process.exit(2)
}

function number(
  name: 'n' | 'transactions' | 'minutes' | 'rate' | 'every' | 'clients' | 'group' | 'payload',
  min: number,
  max: number,
): number {
  const value = Number(values[name])
  return value >= min && value <= max
    ? value
    : exitWithUsageError(`--${name} ${values[name]} is not a number from ${min} to ${max}`)
}

interface Row {
  transactions: number
  perSecond: number
  p50: number
  p99: number
  /** Memory per signer in MiB: the process's memory divided by the signers that it hosts. */
  memory: number
  store: number
}

const log = (line: string) => process.stderr.write(`${line}\n`)
const mebibytes = (bytes: readonly number[]) => Math.round((10 * Math.max(0, ...bytes)) / 2 ** 20) / 10
const ms = (us: number) => Math.round(us / 100) / 10

/** Sends transactions until the target count or time is reached. Reports one row per `--every`. */
async function soak(
  cluster: TemporaryCluster,
  settings: BenchSettings,
  targetTransactions: number,
  untilMs: number,
  signal: AbortSignal,
): Promise<{ rows: Row[]; errors: number }> {
  const measured = openBenchTarget(cluster.home, cluster.cluster)
  const client = new Client({ addresses: [...measured.addresses], token: measured.token, connections: CONNECTIONS })
  const rows: Row[] = []
  const every = number('every', 1, 1e9)
  let [done, errors] = [0, 0]
  try {
    const drive = new LoadGenerator(client, new BenchWorkload(measured.manifest, settings, MAX_KEYS), settings)
    await drive.prepare(log)
    while (done < targetTransactions && performance.now() < untilMs && !signal.aborted) {
      let [executed, spentMs] = [0, 0]
      const latencies = build({
        lowestDiscernibleValue: 1,
        highestTrackableValue: 60_000_000,
        numberOfSignificantValueDigits: 3,
      })
      while (executed < Math.min(every, targetTransactions - done) && performance.now() < untilMs && !signal.aborted) {
        const driven = await drive.run(SLICE_MS, signal)
        executed += driven.executed
        spentMs += driven.ms
        latencies.add(driven.latencies)
        for (const count of Object.values(driven.errors)) errors += count
      }
      done += executed
      const [p50, p99] = [ms(latencies.getValueAtPercentile(50)), ms(latencies.getValueAtPercentile(99))]
      const [memory, store] = [
        mebibytes(await residentMemory(cluster.folder)),
        mebibytes(await storeBytes(cluster.folder)),
      ]
      const row = { transactions: done, perSecond: Math.round((1000 * executed) / spentMs), p50, p99, memory, store }
      rows.push(row)
      log(
        `${done} transactions, ${row.perSecond} /s, p50 ${p50} ms, p99 ${p99} ms; a signer: memory ${memory} MiB, store ${store} MiB; ${errors} not executed`,
      )
    }
  } finally {
    client.close()
  }
  return { rows, errors }
}

/** Periodically begins a garbage-collection epoch under load. Returns the number of failures. */
async function renewing(cluster: TemporaryCluster, over: AbortSignal, signal: AbortSignal): Promise<number> {
  let failed = 0
  const everyMs = 60_000 * Number(values['renew-every'])
  while (!over.aborted) {
    await sleep(everyMs, undefined, { signal: over }).catch(() => {})
    if (over.aborted) break
    const began = performance.now()
    try {
      const { epoch } = await startGcEpoch(cluster.home, cluster.cluster, signal)
      log(`epoch ${epoch} after ${Math.round(performance.now() - began)} ms`)
    } catch (error) {
      if (!(error instanceof MusigError)) throw error
      failed++
      log(`could not begin a garbage-collection epoch: ${error.message}`)
    }
  }
  return failed
}

async function restarts(cluster: TemporaryCluster) {
  const { folder } = cluster
  await cluster.kill(0)
  const one = Date.now()
  await cluster.restart(0)
  const [oneMs] = startsSince(folder, one)
  const processor = await processorSeconds(folder, 0)
  await cluster.down()
  const all = Date.now()
  await cluster.up()
  const allMs = Math.max(...startsSince(folder, all))
  return {
    oneMs: oneMs ?? null,
    processorSeconds: processor,
    allMs,
    readyMs: Date.now() - all,
    memory: mebibytes(await residentMemory(folder)),
  }
}

async function run(cluster: TemporaryCluster, signal: AbortSignal) {
  const [n, minutes] = [
    Math.floor(number('n', 1, 31)),
    values.minutes === undefined ? undefined : number('minutes', 0, 10_000),
  ]
  const targetTransactions =
    values.transactions === undefined && minutes !== undefined
      ? Number.POSITIVE_INFINITY
      : number('transactions', 1, 1e9)
  const rate = values.rate === undefined ? null : number('rate', 1, 1e6)
  const load = {
    clients: Math.floor(number('clients', 1, 4096)),
    group: Math.floor(number('group', 1, 1024)),
    payload: number('payload', 1, 64 * 1024),
  }
  if (!MACHINE_NAMES.includes(values.machine as (typeof MACHINE_NAMES)[number]))
    exitWithUsageError(`--machine ${values.machine} is not one of ${MACHINE_NAMES.join(', ')}`)
  const every = values['snapshot-every']
  const asked = [
    ...(values.pack === undefined ? [] : ['--pack', values.pack]),
    ...(every === undefined ? [] : ['--snapshot-every', every]),
  ]
  await cluster.up(['-n', String(n), '--machine', values.machine, ...asked])
  const idle = mebibytes(await residentMemory(cluster.folder))
  log(`${n} signers, ${idle} MiB each before the first transaction`)
  const settings: BenchSettings = { ...BENCH_DEFAULTS, ...load, rate, entries: n, seed: 'soak' }
  const untilMs = minutes === undefined ? Number.POSITIVE_INFINITY : performance.now() + 60_000 * minutes
  const over = new AbortController()
  const renewed = values['renew-every'] === undefined ? 0 : renewing(cluster, over.signal, signal)
  const { rows, errors } = await soak(cluster, settings, targetTransactions, untilMs, signal)
  over.abort()
  const notRenewed = await renewed
  const areAlike = await awaitAgreement(cluster, log)
  await sleep(IDLE_MS)
  const restart = await restarts(cluster)
  return {
    schema: 1,
    n,
    machine: values.machine,
    rate,
    ...load,
    idle,
    rows,
    errors,
    notRenewed,
    areAlike,
    restart,
    stillAlike: await awaitAgreement(cluster, log),
  }
}

if (values.transactions === undefined && values.minutes === undefined)
  exitWithUsageError('give --transactions or --minutes')
const cluster = new TemporaryCluster()
const stop = new AbortController()
for (const name of ['SIGINT', 'SIGTERM'] as const) process.once(name, () => stop.abort())
try {
  const figures = await run(cluster, stop.signal)
  const { rows, restart, areAlike, stillAlike } = figures
  if (values.json) process.stdout.write(`${JSON.stringify(figures)}\n`)
  else
    process.stdout.write(
      `A killed signer restarted in ${restart.oneMs} ms (${restart.processorSeconds} s of processor time until it was ready). After a full shutdown, all signers restarted in ${restart.allMs} ms and accepted transactions after ${restart.readyMs} ms. Each signer then used ${restart.memory} MiB.` +
        `${areAlike && stillAlike ? ' All signers agree.' : ' The signers do not agree.'}\n`,
    )
  process.exitCode = areAlike && stillAlike && figures.notRenewed === 0 && (rows.at(-1)?.transactions ?? 0) > 0 ? 0 : 1
} finally {
  await cluster.end(values.keep)
  if (values.keep) log(`the cluster's files are kept in ${cluster.home}`)
}
