/**
 * Chaos test. Injects faults chosen by a seed into a temporary cluster that runs conflicting
 * transfers, heals the cluster, and verifies the history with an independent checker. Exits with 0
 * if all invariants held and the run was conclusive, with 1 otherwise, and with 2 on a usage error.
 * Ctrl-C stops all processes.
 *
 *   npm run chaos -- --minutes 5 -n 7 --seed S
 *
 * `--losses 20` instead deletes two stores and restarts all signers, 20 times. `--snapshot-every
 * 20` makes the signers prune, so that a signer that lost its store needs state sync.
 */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { SeededRandom } from '../../src/lib/base/prng.js'
import { Client } from '../../src/lib/client/client.js'
import { chosenSeed } from '../test-runner/seed.mjs'
import { checkHistory, type Violation } from './chaos/checker.js'
import { accusations, settled, statesOf, verifyCertificates } from './chaos/collect.js'
import { type FaultCounts, injectFaults, NO_FAULTS } from './chaos/faults.js'
import { loseStores } from './chaos/store-losses.js'
import { TemporaryCluster } from './chaos/temporary-cluster.js'
import { figuresOf, Transfers } from './chaos/transfers.js'

const ACCOUNTS = 6
const PAUSE_MS = 60
/** The client timeout. It exceeds the recovery time after a fault, so clients see the outcome. */
const TIMEOUT_MS = 30_000
const SETTLE_MS = 120_000
const CERTIFICATES = 200
const SHOWN = 20

interface ChaosOptions {
  n: number
  minutes: number
  /** How many times two stores are deleted. With 0, other faults are injected for `minutes`. */
  losses: number
  /** The number of executed batches between snapshots. With 0, the signers never prune. */
  snapshotEvery: number
  clients: number
  seed: string
}

function parseOptions(args: string[]): ChaosOptions & { json: boolean } {
  const { values } = parseArgs({
    args,
    options: {
      n: { type: 'string', short: 'n', default: '7' },
      minutes: { type: 'string', default: '5' },
      losses: { type: 'string', default: '0' },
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
  return {
    n: Math.floor(number('n', losses > 0 ? 5 : 1, 31)),
    minutes: number('minutes', 0.05, 600),
    losses,
    snapshotEvery: Math.floor(number('snapshot-every', 0, 1_000_000)),
    clients: Math.floor(number('clients', 1, 64)),
    seed: values.seed,
    json: values.json,
  }
}

async function chaos(
  { n, minutes, losses, snapshotEvery, clients, seed }: ChaosOptions,
  cluster: TemporaryCluster,
  signal: AbortSignal,
  log: (line: string) => void,
) {
  const prunes = snapshotEvery > 0 ? ['--snapshot-every', String(snapshotEvery)] : []
  await cluster.up(['-n', String(n), '--pack', '1', '--machine', 'ledger', ...prunes])
  const { clusterId, quorum } = cluster.folder.manifest(cluster.folder.read())
  const client = new Client({ clusterFile: cluster.folder.file })
  try {
    const random = new SeededRandom(`${seed}/load`)
    const transfers = new Transfers({
      client,
      clusterId,
      n,
      prefix: 'a',
      accounts: ACCOUNTS,
      conflicts: 0.6,
      doubles: 0.2,
      timeoutMs: TIMEOUT_MS,
      random,
    })
    await transfers.open()
    const begun = performance.now()
    let areLost = false
    let hasFault = false
    // A short run lasts until its first fault, because it would be inconclusive without one.
    const isOver = () =>
      signal.aborted || (losses > 0 ? areLost : hasFault && performance.now() - begun > minutes * 60_000)
    const logFault = (line: string) => {
      hasFault = true
      log(line)
    }
    const choice = new SeededRandom(`${seed}/faults`)
    const loseAll = async () => {
      try {
        await loseStores({ cluster, client, n, rounds: losses }, choice, signal, log)
        return { ...NO_FAULTS, lose: losses }
      } finally {
        areLost = true
      }
    }
    const [faults] = await Promise.all([
      losses > 0 ? loseAll() : injectFaults(cluster, n, n - quorum, choice, isOver, logFault),
      transfers.run(clients, PAUSE_MS, isOver),
    ])
    signal.throwIfAborted()
    log('healing')
    await cluster.up()
    const rest = await settled(client, n, SETTLE_MS)
    signal.throwIfAborted()
    const { states, batches, certificatesChecked, ...found } = await inspect(
      client,
      cluster,
      transfers,
      { n, snapshotEvery },
      log,
    ).catch((error: unknown) => {
      if ('ms' in rest) throw error
      // Signers that have not settled may not respond either. The summary still reports why.
      log(`cannot check the history: ${error instanceof Error ? error.message : String(error)}`)
      return { states: [], batches: 0, certificatesChecked: 0, violations: [] }
    })
    const violations = [...found.violations, ...('ms' in rest ? [] : [rest])]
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
      minutes,
      losses,
      snapshotEvery,
      clients,
      verdict: verdictOf(violations, figures, faults),
      faults,
      ...figures,
      /** The number of transfers with an unknown result that were executed in the end. */
      happened,
      batches,
      certificatesChecked,
      settledMs: 'ms' in rest ? rest.ms : null,
      violations,
    }
  } finally {
    client.close()
  }
}

/** Fetches every signer's state, and checks the history, the certificates and the evidence. */
async function inspect(
  client: Client,
  cluster: TemporaryCluster,
  transfers: Transfers,
  { n, snapshotEvery }: Pick<ChaosOptions, 'n' | 'snapshotEvery'>,
  log: (line: string) => void,
) {
  log(`asking ${n} signers for ${transfers.seen.length} transactions`)
  const states = await statesOf(client, n, transfers)
  const batchIds = [...new Set([...(states[0]?.places.values() ?? [])].map(({ batchId }) => batchId))]
  log(`checking certificates of ${batchIds.length} batches`)
  const certificates = await verifyCertificates(client, cluster, batchIds, {
    most: CERTIFICATES,
    prunes: snapshotEvery > 0,
  })
  const violations: Violation[] = [
    ...checkHistory(transfers.seen, states),
    ...certificates.violations,
    ...(await accusations(client, n)),
  ]
  return { states, batches: batchIds.length, certificatesChecked: certificates.checked, violations }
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
  const stop = new AbortController()
  for (const name of ['SIGINT', 'SIGTERM'] as const) process.on(name, () => stop.abort(new Error('interrupted')))
  const length = options.losses > 0 ? `--losses ${options.losses}` : `--minutes ${options.minutes}`
  const prunes = options.snapshotEvery > 0 ? ` --snapshot-every ${options.snapshotEvery}` : ''
  const again = `npm run chaos -- ${length}${prunes} -n ${options.n} --clients ${options.clients} --seed ${options.seed}`
  const cluster = new TemporaryCluster()
  let isGood = false
  try {
    const summary = await chaos(options, cluster, stop.signal, (line) => process.stderr.write(`${line}\n`))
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
  console.log(`${summary.verdict}: n = ${summary.n}, ${length}, seed ${summary.seed}`)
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
