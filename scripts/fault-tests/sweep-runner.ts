/**
 * The command line of the large simulator sweeps: runs a range of seeds, keeps their outcomes in a
 * file so that a sweep can be continued, and prints a summary.
 */
import { appendFileSync, existsSync, readFileSync } from 'node:fs'
import { parseArgs } from 'node:util'
import { formatTraceLine, type TraceLine } from '../../src/lib/simulator/format-event-trace.js'
import type { History } from '../../src/lib/simulator/history-of-simulated-run.js'
import type { Scenario } from '../../src/lib/simulator/scenario.js'
import { SWEEP_SCENARIO } from '../../src/lib/simulator/seed-sweep.js'
import { type RunResult, simulate, type Verdict } from '../../src/lib/simulator/simulate.js'
import type { reconfigurationRun } from './reconfiguration-scenarios.js'

type PlannedRun = ReturnType<typeof reconfigurationRun>

/** What distinguishes one sweep from another. */
interface Sweep {
  /** The rules that `--without` may disable. */
  rules: readonly string[]
  runOf(seed: number): PlannedRun
  /** Why a run that does not reach the sweep's goal is inconclusive. */
  missingGoal: string
  /** The summary adds up the `totals`, and counts the runs that have each trait. */
  evaluate(
    run: PlannedRun,
    history: History,
    result: RunResult,
  ): { hasReachedGoal: boolean; totals: Record<string, number>; traits: Record<string, boolean> }
}

/** The result of one run, stored as one line of the `--out` file. */
interface Outcome {
  seed: number
  verdict: Verdict
  /** The violations, or the reasons why the run is inconclusive. */
  problems: string[]
  hasReachedGoal: boolean
  totals: Record<string, number>
  traits: string[]
  cpuMs: number
}

const { values } = parseArgs({
  options: {
    first: { type: 'string', default: '1' },
    seeds: { type: 'string', default: '100' },
    out: { type: 'string' },
    without: { type: 'string' },
    priority: { type: 'string', default: SWEEP_SCENARIO.priority },
    trace: { type: 'boolean', default: false },
  },
})

function run(sweep: Sweep, seed: number): Outcome {
  const planned = sweep.runOf(seed)
  const { rules } = planned
  // The simulator rejects an unknown value.
  const scenario = { ...planned.scenario, priority: values.priority as Scenario['priority'] }
  const histories: History[] = []
  const started = process.cpuUsage()
  const result = simulate(scenario, {
    countBytes: false,
    rules: { ...rules, ...(values.without && { [values.without]: false }) },
    history: (history) => histories.push(history),
    ...(values.trace && { trace: (line: TraceLine) => console.log(formatTraceLine(line)) }),
  })
  const { user, system } = process.cpuUsage(started)
  const { verdict, violations, unknown, command } = result
  const { hasReachedGoal, totals, traits } = sweep.evaluate(planned, histories[0] as History, result)
  const problems = [
    ...violations.map(({ id, text }) => `${id} ${text}`),
    ...unknown,
    ...(hasReachedGoal ? [] : [sweep.missingGoal]),
  ]
  if (verdict === 'unsafe' || verdict === 'stuck')
    console.log([`seed ${seed}: ${verdict}, pause ${rules.pauses}, ${command}`, ...problems.slice(0, 3)].join('\n  '))
  return {
    seed,
    verdict: verdict === 'ok' && !hasReachedGoal ? 'unknown' : verdict,
    problems: problems.slice(0, 8),
    hasReachedGoal,
    totals,
    traits: Object.keys(traits).filter((name) => traits[name]),
    cpuMs: Math.round((user + system) / 1000),
  }
}

/** Returns the traits that describe the size, the faults and the settings of a run. */
export function faultTraitsOf(
  scenario: Scenario,
  { isProgressRequired, accusations }: History,
  faults: readonly string[],
): Record<string, boolean> {
  return {
    'more than 8 signers': scenario.n > 8,
    'the synchrony guard': scenario.deltaMs > 0,
    'Byzantine signers': scenario.liars > 0,
    'evidence against a Byzantine signer': accusations.length > 0,
    crashes: scenario.crashes + scenario.restarts > 0,
    'partitions or cut links': scenario.partitions + scenario.cuts > 0,
    'lost messages': scenario.loss > 0,
    'lost records': scenario.losses > 0,
    pruning: scenario.snapshotEvery > 0,
    retention: scenario.retentionSeconds > 0,
    'state sync': faults.some((fault) => fault.endsWith('begins from a snapshot')),
    'a rollback': faults.some((fault) => fault.endsWith('starts over')),
    'a peer': scenario.peers > 0,
    'too few honest signers to require progress': !isProgressRequired,
  }
}

function printCounts(heading: string, names: readonly string[]): void {
  const counts = new Map<string, number>()
  for (const name of names) counts.set(name, (counts.get(name) ?? 0) + 1)
  if (counts.size > 0) console.log(heading)
  for (const [name, count] of [...counts].sort(([, a], [, b]) => b - a))
    console.log(`${String(count).padStart(8)}  ${name}`)
}

function printSummary(outcomes: readonly Outcome[]): void {
  const having = (verdict: Verdict) => outcomes.filter((outcome) => outcome.verdict === verdict)
  const sum = (of: (outcome: Outcome) => number) => outcomes.reduce((all, one) => all + of(one), 0)
  const reached = outcomes.filter(({ hasReachedGoal }) => hasReachedGoal)
  const accusing = outcomes.filter(({ problems }) => problems.some((problem) => problem.startsWith('K2')))
  console.log(
    `${outcomes.length} runs: ${having('ok').length} ok, ${having('unsafe').length} unsafe (${accusing.length} accuse an honest signer), ${having('stuck').length} stuck, ${having('unknown').length} inconclusive`,
  )
  for (const name of Object.keys(outcomes[0]?.totals ?? {}))
    console.log(`${sum(({ totals }) => totals[name] ?? 0)} ${name}`)
  console.log(`${Math.round(sum(({ cpuMs }) => cpuMs) / outcomes.length)} ms of CPU time per run`)
  printCounts(
    `${reached.length} runs reached the goal of the sweep, with:`,
    reached.flatMap(({ traits }) => traits),
  )
  printCounts(
    'Reasons for inconclusive runs:',
    having('unknown').flatMap(({ problems }) => problems),
  )
  const failed = outcomes.filter(hasFailed).map(({ seed }) => seed)
  if (failed.length > 0) console.log(`Failed seeds: ${failed.join(', ')}`)
}

function hasFailed({ verdict }: Outcome): boolean {
  return verdict === 'unsafe' || verdict === 'stuck'
}

function storedOutcomes(): Map<number, Outcome> {
  const lines = values.out && existsSync(values.out) ? readFileSync(values.out, 'utf8').split('\n').slice(0, -1) : []
  return new Map(lines.map((line) => JSON.parse(line) as Outcome).map((outcome) => [outcome.seed, outcome]))
}

/** Runs a sweep as the command line asks. Sets the exit code to 1 if a run was unsafe or stuck. */
export function runSweep(sweep: Sweep): void {
  const [first, seeds] = [Number(values.first), Number(values.seeds)]
  if (!Number.isSafeInteger(first) || !Number.isSafeInteger(seeds) || first < 0 || seeds < 1)
    throw new Error(`--first ${values.first} and --seeds ${values.seeds} must be whole numbers, with at least one seed`)
  if (values.without !== undefined && !sweep.rules.includes(values.without))
    throw new Error(`“${values.without}” is not a rule; choose one of ${sweep.rules.join(', ')}`)

  const stored = storedOutcomes()
  const outcomes: Outcome[] = []
  for (let seed = first; seed < first + seeds; seed++) {
    const outcome = stored.get(seed) ?? run(sweep, seed)
    if (values.out && !stored.has(seed)) appendFileSync(values.out, `${JSON.stringify(outcome)}\n`)
    outcomes.push(outcome)
    if (values.without && hasFailed(outcome)) break
  }
  printSummary(outcomes)
  if (outcomes.some(hasFailed)) process.exitCode = 1
}
