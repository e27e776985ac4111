/**
 * Measures each attack strategy on a cluster of real processes. For each strategy, a new cluster
 * starts with Byzantine signers (1 of 7, or 3 of 31) that receive transactions like the honest
 * signers. The load continues while honest signers are killed, paused and slowed. The script prints
 * one row for each strategy. `--out FILE` saves the rows, so that an interrupted run can resume.
 *
 * Exits with 0 if the honest signers agree, evidence accuses only Byzantine signers, and all of
 * those are accused within 10 s when their strategy is always provable. Exits with 1 otherwise, and
 * with 2 on a usage error. Ctrl-C stops all processes.
 *
 *   node --import tsx scripts/fault-tests/byzantine-table.ts -n 7,31
 *
 * `--throughput -n 31` instead compares the throughput of an honest cluster, of a cluster in which
 * 3 of 31 signers equivocate, and of that cluster after their eviction. It exits with 1 if the
 * throughput after eviction is below 70 % of the honest cluster's.
 */
import { appendFileSync, existsSync, readFileSync } from 'node:fs'
import { parseArgs } from 'node:util'
import { ATTACK_NAMES, parseAttackName } from '../../src/lib/byzantine/attack-catalog.js'
import { AttackRun, type Row, SIZES } from './byzantine/attack-run.js'
import { findViolations, formatRow, HEADING } from './byzantine/result-rows.js'
import { NO_ATTACK } from './byzantine/strategies.js'
import { throughput } from './byzantine/throughput.js'
import { TemporaryCluster } from './chaos/temporary-cluster.js'

const { values } = parseArgs({
  options: {
    n: { type: 'string', short: 'n', default: '7' },
    seconds: { type: 'string', default: '6' },
    lies: { type: 'string', default: [NO_ATTACK, ...ATTACK_NAMES].join() },
    out: { type: 'string' },
    throughput: { type: 'boolean', default: false },
    turns: { type: 'string', default: '2' },
    json: { type: 'boolean', default: false },
  },
})

/** The running cluster. */
let running: TemporaryCluster | undefined
const interruption = new AbortController()
for (const [signal, code] of [
  ['SIGINT', 130],
  ['SIGTERM', 143],
] as const)
  process.once(signal, () => {
    interruption.abort(new Error('interrupted'))
    // Exits explicitly, because pending requests to the stopped cluster would never complete.
    void (running?.end(false) ?? Promise.resolve()).finally(() => process.exit(code))
  })

function number(name: 'seconds' | 'turns', max: number): number {
  const value = Number(values[name])
  if (!(value >= 1 && value <= max)) throw new Error(`--${name} ${values[name]} is not a number from 1 to ${max}`)
  return value
}

/** Reads the rows that an earlier run saved in the `--out` file. */
function loadSavedRows(): Row[] {
  if (values.out === undefined || !existsSync(values.out)) return []
  return readFileSync(values.out, 'utf8')
    .split('\n')
    .filter((line) => line !== '')
    .map((line) => JSON.parse(line) as Row)
}

/** Measures a row; tries once more if a cluster or its clients fail to start. */
async function measureRow(n: number, lie: string, seconds: number): Promise<Row> {
  for (let attempt = 1; ; attempt++) {
    const cluster = new TemporaryCluster()
    running = cluster
    try {
      return await new AttackRun(n, lie, cluster).row(seconds)
    } catch (error) {
      if (attempt > 1 || interruption.signal.aborted) throw error
      process.stderr.write(
        `${lie} with ${n} signers: ${error instanceof Error ? error.message : String(error)}; retrying\n`,
      )
    } finally {
      await cluster.end(false)
    }
  }
}

async function table(n: number, lies: readonly string[], seconds: number): Promise<void> {
  const rows = loadSavedRows().filter((row) => row.n === n)
  if (!values.json) console.log(`\n${n} signers, ${SIZES[n]?.liars.length} of them Byzantine\n\n${HEADING}`)
  for (const [i, lie] of lies.entries()) {
    if (interruption.signal.aborted) return
    const known = rows.find((row) => row.lie === lie)
    if (!known) process.stderr.write(`${n} signers, ${i + 1} of ${lies.length}: ${lie}\n`)
    const row = known ?? (await measureRow(n, lie, seconds))
    if (!known && values.out !== undefined) appendFileSync(values.out, `${JSON.stringify(row)}\n`)
    console.log(values.json ? JSON.stringify({ schema: 1, ...row }) : formatRow(row))
    for (const wrong of findViolations(row)) {
      process.stderr.write(`${lie} with ${n} signers: ${wrong}\n`)
      process.exitCode = 1
    }
  }
}

async function main(): Promise<void> {
  const sizes = values.n.split(',').map(Number)
  const lies = values.lies.split(',')
  const seconds = number('seconds', 600)
  for (const n of sizes) if (!SIZES[n]) throw new Error(`-n ${n} is not one of ${Object.keys(SIZES).join(', ')}`)
  for (const lie of lies) if (lie !== NO_ATTACK) parseAttackName(lie)
  if (!values.throughput) {
    for (const n of sizes) await table(n, lies, seconds)
    return
  }
  for (const n of sizes) {
    const runs = (cluster: TemporaryCluster) => {
      running = cluster
    }
    const told = (line: string) => console.log(line)
    const { honest, lying, evicted } = await throughput({
      n,
      seconds,
      turns: number('turns', 20),
      told,
      runs,
      broken: interruption.signal,
    })
    const share = (figure: number) => `${figure.toFixed(1)} (${Math.round((figure / honest) * 100)} %)`
    console.log(
      `transactions per second with ${n} signers: ${honest.toFixed(1)} when all are honest, ${share(lying)} when ${SIZES[n]?.liars.length} equivocate, ${share(evicted)} after their eviction`,
    )
    if (!(evicted >= 0.7 * honest)) process.exitCode = 1
  }
}

main().catch((error: unknown) => {
  if (interruption.signal.aborted) return
  process.stderr.write(`Error: ${error instanceof Error ? error.message : String(error)}\n`)
  process.exitCode = 2
})
