/**
 * Runs a range of seeds of a simulator sweep (test/simulation/README.md), and prints a summary.
 * Exits with 1 if a run was unsafe or stuck, and with 2 on a usage error. The seeds are fresh by
 * default, and the seeds that have failed before run first (`failed-seeds.ts`).
 *
 *   npm run sweep -- NAME… [--seeds 100 | --minutes 60] [--first SEED] [--priority id] [--json]
 *   npm run sweep -- NAME --tolerance 1/3                gives every run this tolerance
 *   npm run sweep -- NAME --without RULE                 stops at the first run that needs the rule
 *   npm run sweep -- NAME --first 42 --seeds 1 --trace   lists every step of one run
 */
import { parseArgs } from 'node:util'
import { chosenSeed, SEED_VARIABLE } from '../../scripts/test-runner/seed.mjs'
import { ALL_RULES } from '../../src/lib/protocol/core/rules-that-tests-can-disable.js'
import { ALL_RESULT_RULES } from '../../src/lib/protocol/results/result-rules.js'
import { formatTraceLine, type TraceLine } from '../../src/lib/simulator/format-event-trace.js'
import type { Scenario } from '../../src/lib/simulator/scenario.js'
import { USER_SCENARIO } from '../../src/lib/simulator/scenario.js'
import { FailedSeeds } from './failed-seeds.js'
import { runSweep, type Sweep, type SweepOptions, type SweepSummary } from './sweep-runner.js'
import { SWEEPS } from './sweeps.js'

const RULES = Object.keys({ ...ALL_RULES, ...ALL_RESULT_RULES })
/** How many runs pass between two progress lines. */
const PROGRESS_RUNS = 100

function parseCommandLine(): { name: string; sweep: Sweep; options: SweepOptions; json: boolean } {
  const { values, positionals } = parseArgs({
    allowPositionals: true,
    options: {
      first: { type: 'string' },
      seeds: { type: 'string' },
      minutes: { type: 'string' },
      priority: { type: 'string', default: USER_SCENARIO.priority },
      tolerance: { type: 'string' },
      without: { type: 'string' },
      trace: { type: 'boolean', default: false },
      json: { type: 'boolean', default: false },
    },
  })
  const name = positionals.join(' ')
  const sweep = Object.hasOwn(SWEEPS, name) ? SWEEPS[name] : undefined
  if (!sweep) throw new Error(`“${name}” is not a sweep; choose one of ${Object.keys(SWEEPS).join(', ')}`)
  const minutes = Number(values.minutes ?? Number.POSITIVE_INFINITY)
  if (!(minutes > 0)) throw new Error(`--minutes ${values.minutes} must be a positive number`)
  const [first, seeds] = [
    Number(values.first ?? chosenSeed()),
    Number(values.seeds ?? (values.minutes ? 2 ** 32 : 100)),
  ]
  if (!Number.isSafeInteger(first) || !Number.isSafeInteger(seeds) || first < 0 || seeds < 1)
    throw new Error(
      `--first ${values.first ?? first} and --seeds ${values.seeds ?? seeds} must be whole numbers, with at least one seed`,
    )
  const { without, json, tolerance } = values
  if (tolerance !== undefined && (tolerance !== '1/3' || name === 'guard'))
    throw new Error(`--tolerance ${tolerance} is not possible; give 1/3, with any sweep but guard`)
  if (without !== undefined && !RULES.includes(without))
    throw new Error(`“${without}” is not a rule; choose one of ${RULES.join(', ')}`)
  // The simulator rejects an unknown priority.
  const priority = values.priority as Scenario['priority']
  const trace = (line: TraceLine): void => console.log(formatTraceLine(line))
  // Chosen seeds repeat a run, and other options would give a stored seed another meaning.
  const isSearch = !values.first && !process.env[SEED_VARIABLE] && !without && priority === USER_SCENARIO.priority
  const failedSeeds = isSearch && {
    failedSeeds: new FailedSeeds(process.cwd(), tolerance ? `${name} ${tolerance}` : name),
  }
  return {
    name,
    sweep,
    json,
    options: {
      first,
      seeds,
      minutes,
      priority,
      ...(tolerance && { isOneThird: true }),
      ...(without && { without }),
      ...(values.trace && { trace }),
      ...failedSeeds,
    },
  }
}

function formatVerdicts({ verdicts: { ok, unsafe, stuck, unknown } }: SweepSummary): string {
  return `${ok + unsafe + stuck + unknown} runs: ${ok} ok, ${unsafe} unsafe, ${stuck} stuck, ${unknown} inconclusive`
}

function printCounts(heading: string, counts: Record<string, number>): void {
  const sorted = Object.entries(counts).sort(([, a], [, b]) => b - a)
  if (sorted.length > 0) console.log(heading)
  for (const [name, count] of sorted) console.log(`${String(count).padStart(8)}  ${name}`)
}

async function main(): Promise<number> {
  const { name, sweep, options, json } = parseCommandLine()
  let runs = 0
  const summary = await runSweep(sweep, options, (partial, seed) => {
    const failure = partial.failures.at(-1)
    if (!json && failure?.seed === seed) {
      const flags = `--first ${seed} --seeds 1 --priority ${options.priority}${options.isOneThird ? ' --tolerance 1/3' : ''}`
      const command = `npm run sweep -- ${name} ${flags}`
      const { verdict, violations } = failure
      console.log([`${SEED_VARIABLE}=${seed}: ${verdict}, ${command}`, ...violations].join('\n  '))
    }
    if (++runs % PROGRESS_RUNS === 0 && runs < options.seeds) console.error(`${name}: ${formatVerdicts(partial)}`)
  })
  if (json) console.log(JSON.stringify(summary))
  else {
    console.log(`${name}: from seed ${options.first}, ${formatVerdicts(summary)}`)
    printCounts('All runs together contain:', summary.totals)
    printCounts(`The conclusive runs have ${summary.count} ${sweep.goal}. Runs with:`, summary.traits)
    printCounts('Reasons for inconclusive runs:', summary.reasons)
    if (summary.verdicts.unknown > 0) console.log(`Their seeds: ${summary.inconclusiveSeeds.join(', ')}`)
  }
  return summary.failures.length > 0 ? 1 : 0
}

try {
  process.exitCode = await main()
} catch (error) {
  console.error(error instanceof Error ? error.message : error)
  process.exitCode = 2
}
