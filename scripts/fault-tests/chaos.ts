/**
 * Chaos test. Injects faults chosen by a seed into a temporary cluster that runs conflicting
 * transfers, heals the cluster, and verifies the history with an independent checker. Exits with 0
 * if all invariants held and the run was conclusive, with 1 otherwise, and with 2 on a usage error.
 * Ctrl-C stops all processes.
 *
 *   npm run chaos -- --minutes 5 -n 7 --seed S
 *
 * The cluster is configured like a deployment: retention, a keyed state machine, and clients that
 * verify results. The period is so short that signers prune between faults and need state sync
 * after some. `--retention SECONDS` sets it, and 0 turns it off, as `--snapshot-every 20` does.
 * `--losses 20` replaces the faults: it deletes one or two stores and restarts all signers, 20 times.
 * `--faulty down` keeps the last signer down throughout, and `--faulty STRATEGY` makes it Byzantine.
 * The other faults then hit the others. With `--tolerance 1/3`, four signers are enough for that.
 */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { SeededRandom } from '../../src/lib/base/prng.js'
import { Client } from '../../src/lib/client/client.js'
import { RANDOM_ATTACKS } from '../../src/lib/protocol/attacks/attack-catalog.js'
import { boundsOf, parseTolerance } from '../../src/lib/protocol/model/manifest.js'
import { chosenSeed } from '../test-runner/seed.mjs'
import { checkHistory, type Violation } from './chaos/checker.js'
import { accusations, settled, verifyCertificates } from './chaos/collect.js'
import { type FaultCounts, injectFaults, NO_FAULTS } from './chaos/faults.js'
import { Observer } from './chaos/observer.js'
import { loseStores } from './chaos/store-losses.js'
import { TemporaryCluster } from './chaos/temporary-cluster.js'
import { figuresOf, Transfers } from './chaos/transfers.js'

const ACCOUNTS = 6
const PAUSE_MS = 60
/** The client timeout. It exceeds the recovery time after a fault, so clients see the outcome. */
const TIMEOUT_MS = 30_000
/** The time until a transfer expires under retention. A short period allows up to a minute. */
const LIFETIME_MS = 50_000
const RETENTION_SECONDS = 5
const SETTLE_MS = 120_000
const CERTIFICATES = 100
const SHOWN = 20

interface ChaosOptions {
  n: number
  tolerance: string
  /** `down`, or the attack strategy of the last signer. Without it, all signers are honest. */
  faulty: string | undefined
  minutes: number
  /** How many times two stores are deleted. With 0, other faults are injected for `minutes`. */
  losses: number
  /** The retention period, or 0 for none. */
  retentionSeconds: number
  /** Without retention, the number of batches between snapshots. With 0, signers never prune. */
  snapshotEvery: number
  clients: number
  seed: string
}

function parseOptions(args: string[]): ChaosOptions & { json: boolean } {
  const { values } = parseArgs({
    args,
    options: {
      n: { type: 'string', short: 'n', default: '7' },
      tolerance: { type: 'string', default: '1/2' },
      faulty: { type: 'string' },
      minutes: { type: 'string', default: '5' },
      losses: { type: 'string', default: '0' },
      retention: { type: 'string' },
      'snapshot-every': { type: 'string', default: '0' },
      clients: { type: 'string', default: '8' },
      seed: { type: 'string', default: String(chosenSeed()) },
      json: { type: 'boolean', default: false },
    },
  })
  const number = (name: Exclude<keyof typeof values, 'seed' | 'json'>, min: number, max: number): number => {
    const value = Number(values[name])
    if (!(value >= min && value <= max))
      throw new Error(`--${name} ${values[name]} is not a number from ${min} to ${max}`)
    return value
  }
  const losses = Math.floor(number('losses', 0, 1000))
  const snapshotEvery = Math.floor(number('snapshot-every', 0, 1_000_000))
  values.retention ??= String(snapshotEvery > 0 ? 0 : RETENTION_SECONDS)
  return {
    n: Math.floor(number('n', 1, 31)),
    tolerance: values.tolerance,
    faulty: values.faulty,
    minutes: number('minutes', 0.05, 600),
    losses,
    retentionSeconds: Math.floor(number('retention', 0, 86_400)),
    snapshotEvery,
    clients: Math.floor(number('clients', 1, 64)),
    seed: values.seed,
    json: values.json,
  }
}

/** Throws unless the cluster tolerates the faults that the options ask for. */
function checkBounds({ n, tolerance, faulty, losses }: ChaosOptions): void {
  const { crashBound, asyncByzantineBound } = boundsOf(n, parseTolerance(tolerance))
  const cluster = `${n} signers with the tolerance ${tolerance}`
  if (losses > 0 && crashBound === 0) throw new Error(`--losses needs more than ${cluster}`)
  if (faulty === undefined) return
  const choices = ['down', ...RANDOM_ATTACKS]
  if (!choices.includes(faulty)) throw new Error(`--faulty ${faulty} is not one of ${choices.join(', ')}`)
  if (losses > 0) throw new Error('--faulty and --losses exclude each other')
  if (crashBound === 0 || (faulty !== 'down' && asyncByzantineBound === 0))
    throw new Error(`--faulty ${faulty} is more than ${cluster} tolerate`)
}

/** The number of signers that faults hit and whose states are checked. They are the first ones. */
function honestCountOf({ n, faulty }: ChaosOptions): number {
  return faulty === undefined ? n : n - 1
}

/** Runs the transfers and the faults together, and returns how often each fault occurred. */
async function runFaults(
  options: ChaosOptions,
  { cluster, transfers }: { cluster: TemporaryCluster; transfers: Transfers },
  signal: AbortSignal,
): Promise<FaultCounts> {
  const { minutes, losses, clients, seed } = options
  const n = honestCountOf(options)
  const { quorum } = cluster.folder.manifest(cluster.folder.read())
  const endsAt = performance.now() + minutes * 60_000
  let hasFault = false
  let haveFaultsEnded = false
  // A short run lasts until its first fault, because it would be inconclusive without one.
  const isOver = () => signal.aborted || (hasFault && performance.now() > endsAt)
  const logFault = (line: string) => {
    hasFault = true
    log(line)
  }
  const choice = new SeededRandom(`${seed}/faults`)
  const inject = async (): Promise<FaultCounts> => {
    try {
      if (losses === 0) return await injectFaults(cluster, n, n - quorum, choice, isOver, logFault)
      await loseStores({ cluster, n, rounds: losses }, choice, signal, log)
      return { ...NO_FAULTS, lose: losses }
    } finally {
      haveFaultsEnded = true
    }
  }
  const [faults] = await Promise.all([inject(), transfers.run(clients, PAUSE_MS, () => haveFaultsEnded || isOver())])
  return faults
}

/** Checks that new transfers are executed. Signers that are stuck between epochs look settled. */
async function checkProgress(transfers: Transfers, signal: AbortSignal): Promise<Violation[]> {
  const first = transfers.seen.length
  const deadline = performance.now() + SETTLE_MS
  const hasProgress = () => transfers.seen.slice(first).some(({ outcome }) => outcome === 'ok')
  await transfers.run(1, PAUSE_MS, () => hasProgress() || signal.aborted || performance.now() > deadline)
  return hasProgress() ? [] : [{ invariant: 'L1', detail: `no new transfer was executed within ${SETTLE_MS} ms` }]
}

async function chaos(options: ChaosOptions, cluster: TemporaryCluster, signal: AbortSignal) {
  const { n, tolerance, faulty, minutes, losses, retentionSeconds, snapshotEvery, clients, seed } = options
  const honest = honestCountOf(options)
  const attack = faulty === undefined || faulty === 'down' ? [] : ['--byzantine', `${honest}:${faulty}`]
  const prunes = snapshotEvery > 0 ? ['--snapshot-every', String(snapshotEvery)] : []
  const retention = retentionSeconds > 0 ? `${retentionSeconds}s` : 'off'
  const signers = ['-n', String(n), '--tolerance', tolerance, '--pack', '1', ...attack]
  await cluster.up([...signers, '--machine', 'ledger', '--retention', retention, ...prunes])
  if (faulty === 'down') await cluster.keepDown(honest)
  const clusterFile = cluster.folder.file
  const violations: Violation[] = []
  const reportClient = (detail: string) => violations.push({ invariant: 'CLIENT', detail })
  // The client must accuse no honest signer.
  const client = new Client({
    clusterFile,
    verify: true,
    onCulprit: ({ node, message }) => {
      if (attack.length === 0 || node !== honest) reportClient(message)
    },
  })
  const reader = new Client({ clusterFile, verify: false })
  const transfers = new Transfers({
    client,
    clusterId: cluster.folder.manifest(cluster.folder.read()).clusterId,
    // Some attacks need batches of their own.
    n: faulty === 'down' || faulty === 'silent' ? honest : n,
    prefix: 'a',
    accounts: ACCOUNTS,
    conflicts: 0.6,
    doubles: 0.2,
    timeoutMs: TIMEOUT_MS,
    lifetimeMs: retentionSeconds > 0 ? LIFETIME_MS : undefined,
    random: new SeededRandom(`${seed}/load`),
  })
  const observer = new Observer(reader, honest, transfers)
  try {
    await transfers.open()
    const begun = performance.now()
    const faults = await runFaults(options, { cluster, transfers }, signal)
    signal.throwIfAborted()
    log('healing')
    await cluster.startKilled()
    violations.push(...(await checkProgress(transfers, signal)))
    const rest = await settled(reader, honest, SETTLE_MS)
    signal.throwIfAborted()
    const { states, batches, epochs, certificatesChecked, ...found } = await inspect(
      reader,
      cluster,
      transfers,
      observer,
    ).catch((error: unknown) => {
      if ('ms' in rest) throw error
      // Signers that have not settled may not respond either. The summary still reports why.
      log(`cannot check the history: ${error instanceof Error ? error.message : String(error)}`)
      return { states: [], batches: 0, epochs: 0, certificatesChecked: 0, violations: [] }
    })
    violations.push(...found.violations, ...('ms' in rest ? [] : [rest]))
    for (const { txId, outcome, verified } of transfers.seen)
      if (outcome === 'ok' && !verified) reportClient(`the result of ${txId} was not verified`)
    writeFileSync(
      join(cluster.home, 'history.json'),
      JSON.stringify({
        seen: transfers.seen,
        states: states.map((state) => ({ ...state, places: [...state.places] })),
      }),
    )
    const figures = figuresOf(transfers.seen, begun)
    const happened = transfers.seen.filter(
      ({ txId, outcome }) => outcome === 'unknown' && states[0]?.places.has(txId),
    ).length
    return {
      schema: 1,
      seed,
      n,
      tolerance,
      faulty: faulty ?? null,
      minutes,
      losses,
      retentionSeconds,
      snapshotEvery,
      clients,
      verdict: verdictOf(violations, figures, faults),
      faults,
      ...figures,
      /** The number of transfers with an unknown result that were executed in the end. */
      happened,
      batches,
      epochs,
      certificatesChecked,
      settledMs: 'ms' in rest ? rest.ms : null,
      violations,
    }
  } finally {
    client.close()
    reader.close()
    await observer.stop()
  }
}

/** Fetches every signer's state, and checks the history, the certificates and the evidence. */
async function inspect(reader: Client, cluster: TemporaryCluster, transfers: Transfers, observer: Observer) {
  log(`asking the signers for ${transfers.seen.length} transactions`)
  const states = await observer.finalStates()
  await observer.stop()
  const batches = new Set([...(states[0]?.places.values() ?? [])].map(({ batchId }) => batchId)).size
  const { epoch } = await reader.briefStatus({ timeoutMs: TIMEOUT_MS })
  const accused = await accusations(reader, states.length)
  const certificates = await verifyCertificates(reader, cluster, observer.certificates, CERTIFICATES)
  const violations = [...checkHistory(transfers.seen, states), ...certificates.violations, ...accused]
  return { states, batches, epochs: epoch + 1, certificatesChecked: certificates.checked, violations }
}

function log(line: string): void {
  process.stderr.write(`${line}\n`)
}

/**
 * A run is inconclusive (`unknown`) if no fault occurred or at most half the transfers executed.
 */
function verdictOf(
  violations: readonly Violation[],
  { sent, executed }: { sent: number; executed: number },
  faults: FaultCounts,
): 'ok' | 'broken' | 'unknown' {
  if (violations.length > 0) return 'broken'
  return executed > sent / 2 && Object.values(faults).some((count) => count > 0) ? 'ok' : 'unknown'
}

async function main(): Promise<void> {
  const options = parseOptions(process.argv.slice(2))
  checkBounds(options)
  const stop = new AbortController()
  for (const name of ['SIGINT', 'SIGTERM'] as const) process.on(name, () => stop.abort(new Error('interrupted')))
  const length = options.losses > 0 ? `--losses ${options.losses}` : `--minutes ${options.minutes}`
  const prunes =
    options.snapshotEvery > 0
      ? ` --snapshot-every ${options.snapshotEvery}`
      : ` --retention ${options.retentionSeconds}`
  const signers = `-n ${options.n} --tolerance ${options.tolerance}${options.faulty ? ` --faulty ${options.faulty}` : ''}`
  const again = `npm run chaos -- ${length}${prunes} ${signers} --clients ${options.clients} --seed ${options.seed}`
  const cluster = new TemporaryCluster()
  let isGood = false
  try {
    const summary = await chaos(options, cluster, stop.signal)
    isGood = summary.verdict === 'ok'
    if (options.json) console.log(JSON.stringify(isGood ? summary : { ...summary, again, home: cluster.home }))
    else show(summary)
  } finally {
    await cluster.end(!isGood && !stop.signal.aborted)
    if (!isGood && !stop.signal.aborted)
      process.stderr.write(`again with: ${again}\nlogs and history are in ${cluster.home}\n`)
  }
  if (!isGood) process.exitCode = 1
}

function show(summary: Awaited<ReturnType<typeof chaos>>): void {
  const { faults, latencyMs, violations } = summary
  const length = summary.losses > 0 ? `${summary.losses} × lost stores` : `${summary.minutes} min`
  const faulty = summary.faulty ? `, signer ${summary.n - 1}: ${summary.faulty}` : ''
  console.log(
    `${summary.verdict}: n = ${summary.n}, tolerance ${summary.tolerance}${faulty}, ${length}, ${summary.epochs} epochs, seed ${summary.seed}`,
  )
  console.log(
    `  faults: ${faults.kill} × kill -9 of some, ${faults.killAll} × of all, ${faults.lose} × lost stores, ${faults.pause} × pause, ${faults.partition} × partition, ${faults.links} × late and lossy links; settled after ${summary.settledMs ?? '–'} ms`,
  )
  const reasons = Object.entries(summary.reasons).map(([code, count]) => `${count} ${code}`)
  const maybe = summary.unknown > 0 ? ` (${reasons.join(', ')}; ${summary.happened} were executed in the end)` : ''
  console.log(
    `  ${summary.sent} sent, ${summary.executed} executed, ${summary.refused} rejected, ${summary.unknown} with unknown outcome${maybe}; ${summary.perSecond} /s`,
  )
  console.log(
    `  p50 ${latencyMs.p50} ms, p95 ${latencyMs.p95} ms, p99 ${latencyMs.p99} ms; ${summary.fastShare} on the fast path, ${summary.recovered} by recovery`,
  )
  console.log(`  ${summary.certificatesChecked} certificates of ${summary.batches} batches verified offline`)
  for (const { invariant, detail } of violations.slice(0, SHOWN)) console.log(`  ${invariant}: ${detail}`)
  if (violations.length > SHOWN) console.log(`  and ${violations.length - SHOWN} more`)
}

main().catch((error: unknown) => {
  process.stderr.write(`${error instanceof Error ? error.message : String(error)}\n`)
  process.exitCode = error instanceof Error && error.message.startsWith('--') ? 2 : 1
})
