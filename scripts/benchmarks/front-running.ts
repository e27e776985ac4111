/**
 * Measures how often the attack `front-run` has its rival executed before a victim's transaction,
 * on a default and on a fair cluster (reference/large-clusters.md, *Front-running*).
 *
 *   node --import tsx scripts/benchmarks/front-running.ts [-n 7,31] [--races 500] [--seed 1]
 *     [--attackers 1]
 *   node --import tsx scripts/benchmarks/front-running.ts --processes
 *
 * The first command uses the simulator. The second needs a build, and runs seven processes
 * for five minutes.
 */
import { parseArgs } from 'node:util'
import { RacingProcesses } from './front-running/process-races.js'
import { type RaceOptions, type RaceResults, simulateRaces } from './front-running/simulated-races.js'

const { values } = parseArgs({
  options: {
    n: { type: 'string', short: 'n', default: '7,31' },
    /** The number of simulated races in the main row. Other rows get a fraction of it. */
    races: { type: 'string' },
    attackers: { type: 'string', default: '1' },
    seed: { type: 'string', default: '1' },
    processes: { type: 'boolean', default: false },
  },
})

interface Row extends Omit<RaceOptions, 'n' | 'attackers' | 'races' | 'seed'> {
  label: string
  /** The row's number of simulated races, as a fraction of that of the main row. Default: 0.1. */
  share?: number
  /** How long the row runs on real processes, if it does. Seven turns take 70 seconds. */
  seconds?: number
}

const TO_ALL = { order: 'fair', receivers: 'all' } as const
const ROWS: readonly Row[] = [
  { ...TO_ALL, share: 1, seconds: 140, label: 'all signers, as Client does' },
  { ...TO_ALL, share: 0.3, isInAttackersTurns: true, label: 'all signers; only in the turns of attackers' },
  { order: 'fair', receivers: 'honest', share: 0.2, seconds: 70, label: 'one honest signer, which relays it' },
  { order: 'fair', receivers: 'byzantine', seconds: 15, label: 'one Byzantine signer' },
  { ...TO_ALL, attackerHopMs: 1, label: 'all signers; attackers have 1 ms hops' },
  { ...TO_ALL, share: 0.2, skewMs: 10, label: 'all signers; clocks are off by up to 10 ms' },
  { order: 'default', receivers: 'byzantine', seconds: 15, label: 'one Byzantine signer' },
  { order: 'default', receivers: 'honest', seconds: 30, label: 'one honest signer' },
  { order: 'default', receivers: 'all', label: 'all signers' },
]

function printRow(n: number, row: Row, results: Pick<RaceResults, 'races' | 'rivalFirst'>, remark = ''): void {
  const { rivalFirst, races } = results
  const figure = `${rivalFirst} of ${races} (${((100 * rivalFirst) / races).toFixed(1)} %)`
  process.stdout.write(`n = ${n}, ${row.order}, sent to ${row.label}: rival first in ${figure}${remark}\n`)
}

function raceInSimulator(n: number): void {
  const attackers = Number(values.attackers)
  const mainRaces = Number(values.races ?? (n <= 7 ? 500 : 300))
  for (const row of ROWS) {
    // Every signer proposes such a transaction, and so many conflicts take minutes to simulate.
    if (row.order === 'default' && row.receivers === 'all' && n > 13) continue
    // Each signer gets the same number of turns.
    const races = n * Math.ceil(((row.share ?? 0.1) * mainRaces) / n)
    const results = simulateRaces({ ...row, n, attackers, races, seed: Number(values.seed) })
    const remark = `; first batch by an attacker: ${results.attackerWasRoot}; suspicions and evidence: ${results.reported}`
    printRow(n, row, results, remark)
  }
}

async function raceOnProcesses(order: Row['order'], signal: AbortSignal): Promise<void> {
  const cluster = new RacingProcesses(Number(values.seed), signal)
  try {
    await cluster.start(order)
    for (const row of ROWS)
      if (row.order === order && row.seconds) printRow(cluster.n, row, await cluster.race(row.receivers, row.seconds))
  } finally {
    await cluster.stop()
  }
}

if (values.processes) {
  const interruption = new AbortController()
  const stop = () => interruption.abort()
  process.once('SIGINT', stop).once('SIGTERM', stop)
  for (const order of ['default', 'fair'] as const) await raceOnProcesses(order, interruption.signal)
} else for (const n of values.n.split(',')) raceInSimulator(Number(n))
