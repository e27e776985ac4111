/**
 * Measures how often the attack `front-run` has its rival executed before a victim's transaction,
 * on a default and on a fair cluster (docs/performance.md, *Front-running*).
 *
 *   node --import tsx scripts/benchmarks/front-running.ts [-n 7,31] [--races 500] [--seed 1]
 *   node --import tsx scripts/benchmarks/front-running.ts --processes [--races 100]
 *
 * The first command uses the simulator. The second needs a build, and runs seven processes.
 */
import { parseArgs } from 'node:util'
import { boundsOf } from '../../src/lib/core/model/manifest.js'
import { RacingProcesses } from './front-running/process-races.js'
import { type RaceOptions, simulateRaces } from './front-running/simulated-races.js'

const { values } = parseArgs({
  options: {
    n: { type: 'string', short: 'n', default: '7,31' },
    /** The number of races in the main row. The other rows get a fraction of it. */
    races: { type: 'string' },
    seed: { type: 'string', default: '1' },
    processes: { type: 'boolean', default: false },
  },
})

interface Row extends Pick<RaceOptions, 'order' | 'receivers' | 'attackerHopMs' | 'skewMs'> {
  label: string
  /** The row's number of races, as a fraction of that of the main row. */
  share: number
}

const ROWS: readonly Row[] = [
  { order: 'default', receivers: 'byzantine', share: 0.1, label: 'a Byzantine signer' },
  { order: 'default', receivers: 'honest', share: 0.2, label: 'an honest signer' },
  { order: 'default', receivers: 'all', share: 0.1, label: 'all signers' },
  { order: 'fair', receivers: 'all', share: 1, label: 'all signers, as Client does' },
  { order: 'fair', receivers: 'honest', share: 0.2, label: 'an honest signer alone, which relays it' },
  { order: 'fair', receivers: 'byzantine', share: 0.1, label: 'a Byzantine signer alone' },
  { order: 'fair', receivers: 'all', share: 0.1, attackerHopMs: 1, label: 'all signers; attackers have 1 ms hops' },
  { order: 'fair', receivers: 'all', share: 0.2, skewMs: 2, label: 'all signers; clocks are off by up to 2 ms' },
  { order: 'fair', receivers: 'all', share: 0.2, skewMs: 10, label: 'all signers; clocks are off by up to 10 ms' },
]

function printRow(n: number, { order, label }: Row, rivalFirst: number, races: number, remark = ''): void {
  const figure = `${rivalFirst} of ${races} (${((100 * rivalFirst) / races).toFixed(1)} %)`
  process.stdout.write(`n = ${n}, ${order}, the victim sends to ${label}: rival first in ${figure}${remark}\n`)
}

function raceInSimulator(n: number): void {
  // As many attackers as the cluster tolerates without a timing assumption: 1 of 7, and 4 of 31.
  const attackers = Math.max(1, boundsOf(n, { a: 1, b: 2 }).asyncByzantineBound)
  const mainRaces = Number(values.races ?? (n <= 7 ? 1000 : 200))
  for (const row of ROWS) {
    const races = Math.ceil(row.share * mainRaces)
    const results = simulateRaces({ ...row, n, attackers, races, seed: Number(values.seed) })
    const remark = `; first batch by an attacker: ${results.attackerWasRoot}; suspicions and evidence: ${results.reported}`
    printRow(n, row, results.rivalFirst, races, remark)
  }
}

async function raceOnProcesses(order: Row['order'], signal: AbortSignal): Promise<void> {
  const cluster = new RacingProcesses(Number(values.seed), signal)
  try {
    await cluster.start(order)
    // On a default cluster, Client cannot send to all signers.
    const rows = ROWS.filter((row) => row.order === order && (order === 'fair' || row.receivers !== 'all'))
    for (const row of rows.filter(({ attackerHopMs, skewMs }) => attackerHopMs === undefined && skewMs === undefined)) {
      const races = Math.ceil(Math.min(1, 2 * row.share) * Number(values.races ?? 150))
      printRow(cluster.n, row, await cluster.countRivalFirst(row.receivers, races), races)
    }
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
