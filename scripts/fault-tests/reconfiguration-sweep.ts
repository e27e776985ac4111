/**
 * Runs the simulator with reconfigurations, faults and Byzantine signers for a range of seeds, and
 * prints a summary. Exits with 1 if a run was unsafe or stuck. With `--out`, each result is appended
 * to a file, and a later call skips the seeds in that file and includes them in its summary.
 *
 *   node --import tsx scripts/fault-tests/reconfiguration-sweep.ts --seeds 10000 [--first 1]
 *     [--out /tmp/sweep.jsonl] [--without RULE]
 *   node --import tsx scripts/fault-tests/reconfiguration-sweep.ts --first 42 --seeds 1 --trace
 *
 * `--without` disables a safety rule and stops at the first run that is then unsafe or stuck.
 * `--trace` lists every step.
 */
import { appendFileSync, existsSync, readFileSync } from 'node:fs'
import { parseArgs } from 'node:util'
import { ALL_RULES } from '../../src/lib/core/rules-that-tests-can-disable.js'
import { formatTraceLine, type TraceLine } from '../../src/lib/simulator/format-event-trace.js'
import type { History } from '../../src/lib/simulator/history-of-simulated-run.js'
import { isFence } from '../../src/lib/simulator/reference-ordering.js'
import type { Scenario } from '../../src/lib/simulator/scenario.js'
import { simulate, type Verdict } from '../../src/lib/simulator/simulate.js'
import { reconfigurationRun } from './reconfiguration-scenarios.js'

const { values } = parseArgs({
  options: {
    first: { type: 'string', default: '1' },
    seeds: { type: 'string', default: '100' },
    out: { type: 'string' },
    without: { type: 'string' },
    trace: { type: 'boolean', default: false },
  },
})

/** The result of one run, stored as one line of the `--out` file. */
interface Outcome {
  seed: number
  verdict: Verdict
  /** The violations, or the reasons why the run is inconclusive. */
  problems: string[]
  /** The number of epochs that ended, and the number of those that a fence ended. */
  reconfigurations: number
  fences: number
  /** What happened in the run. The summary counts the runs with each trait. */
  traits: string[]
  cpuMs: number
}

function run(seed: number): Outcome {
  const { scenario, rules } = reconfigurationRun(seed)
  const histories: History[] = []
  const started = process.cpuUsage()
  const { verdict, violations, unknown, faults, command } = simulate(scenario, {
    countBytes: false,
    rules: { ...rules, ...(values.without && { [values.without]: false }) },
    history: (history) => histories.push(history),
    ...(values.trace && { trace: (line: TraceLine) => console.log(formatTraceLine(line)) }),
  })
  const { user, system } = process.cpuUsage(started)
  const history = histories[0] as History
  const executed = new Set(history.signers.flatMap((signer) => signer.executed.map(({ batchId }) => batchId)))
  const reconfigurations = history.sizes.size - 1
  const problems = [
    ...violations.map(({ id, text }) => `${id} ${text}`),
    ...unknown,
    ...(reconfigurations === 0 ? ['no reconfiguration was completed'] : []),
  ]
  if (verdict === 'unsafe' || verdict === 'stuck')
    console.log([`seed ${seed}: ${verdict}, pause ${rules.pauses}, ${command}`, ...problems.slice(0, 3)].join('\n  '))
  return {
    seed,
    verdict: verdict === 'ok' && reconfigurations === 0 ? 'unknown' : verdict,
    problems: problems.slice(0, 8),
    reconfigurations,
    fences: [...executed].filter((batchId) => isFence(history.batches.get(batchId)?.keys)).length,
    traits: traitsOf(scenario, rules.pauses, history, executed, faults),
    cpuMs: Math.round((user + system) / 1000),
  }
}

function traitsOf(
  scenario: Scenario,
  pauses: boolean,
  { batches, sizes, isProgressRequired, accusations }: History,
  executed: ReadonlySet<string>,
  faults: readonly string[],
): string[] {
  const abandoned = [...batches].filter(([batchId, { epoch }]) => sizes.has(epoch + 1) && !executed.has(batchId))
  const traits = {
    'an eviction': scenario.evicts > 0,
    'an admission': scenario.admits > 0,
    'a replacement': scenario.replaces > 0,
    'a garbage-collection epoch': scenario.renews > 0,
    'both versions': scenario.reconfigurationVersion === 'mixed',
    'no pause before a reconfiguration': !pauses,
    'competing fences in one epoch': abandoned.some(([, { keys }]) => isFence(keys)),
    'batches left behind a reconfiguration': abandoned.some(([, { keys }]) => !keys.includes('musig:epoch')),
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
  return Object.entries(traits).flatMap(([name, holds]) => (holds ? [name] : []))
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
  const sum = (name: 'reconfigurations' | 'fences' | 'cpuMs') => outcomes.reduce((all, one) => all + one[name], 0)
  const completed = outcomes.filter(({ reconfigurations }) => reconfigurations > 0)
  const accusing = outcomes.filter(({ problems }) => problems.some((problem) => problem.startsWith('K2')))
  console.log(
    `${outcomes.length} runs: ${having('ok').length} ok, ${having('unsafe').length} unsafe (${accusing.length} accuse an honest signer), ${having('stuck').length} stuck, ${having('unknown').length} inconclusive`,
  )
  console.log(
    `${completed.length} runs completed a reconfiguration: ${sum('reconfigurations')} in all, ${sum('fences')} of them fences`,
  )
  console.log(`${Math.round(sum('cpuMs') / Math.max(1, outcomes.length))} ms of CPU time per run`)
  printCounts(
    'Runs that completed a reconfiguration, with:',
    completed.flatMap(({ traits }) => traits),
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

const [first, seeds] = [Number(values.first), Number(values.seeds)]
if (!Number.isSafeInteger(first) || !Number.isSafeInteger(seeds) || first < 0 || seeds < 1)
  throw new Error(`--first ${values.first} and --seeds ${values.seeds} must be whole numbers, with at least one seed`)
if (values.without !== undefined && !(values.without in ALL_RULES))
  throw new Error(`“${values.without}” is not a rule; choose one of ${Object.keys(ALL_RULES).join(', ')}`)

const stored = storedOutcomes()
const outcomes: Outcome[] = []
for (let seed = first; seed < first + seeds; seed++) {
  const outcome = stored.get(seed) ?? run(seed)
  if (values.out && !stored.has(seed)) appendFileSync(values.out, `${JSON.stringify(outcome)}\n`)
  outcomes.push(outcome)
  if (values.without && hasFailed(outcome)) break
}
printSummary(outcomes)
if (outcomes.some(hasFailed)) process.exitCode = 1
