/** Runs a range of seeds of a sweep, and adds up their results. */
import type { TraceLine } from '../../src/lib/simulator/format-event-trace.js'
import type { History } from '../../src/lib/simulator/history-of-simulated-run.js'
import type { Scenario } from '../../src/lib/simulator/scenario.js'
import { simulate, type Verdict } from '../../src/lib/simulator/simulate.js'
import type { Sweep } from './sweeps.js'

/** Which runs of a sweep to make, and how. */
export interface SweepOptions {
  first: number
  seeds: number
  priority: Scenario['priority']
  /** A safety rule to disable. The sweep then stops at the first run that is unsafe or stuck. */
  without?: string
  trace?: (line: TraceLine) => void
}

/** The results of a range of seeds. */
export interface SweepSummary {
  verdicts: Record<Verdict, number>
  /** The sum of what the sweep counts (`Sweep.goal`) in the conclusive runs. */
  count: number
  /** The number of conclusive runs with each trait. */
  traits: Record<string, number>
  /** The number of inconclusive runs for each reason. A run can have several reasons. */
  reasons: Record<string, number>
  failures: { seed: number; verdict: Verdict; violations: string[]; command: string }[]
}

/** Returns the traits that describe the size, the faults and the settings of a run. */
function faultTraitsOf(
  scenario: Scenario,
  { isProgressRequired, accusations, sizes }: History,
  faults: readonly string[],
): Record<string, boolean> {
  return {
    'more than 8 signers': scenario.n > 8,
    'the synchrony guard': scenario.deltaMs > 0,
    'Byzantine signers': scenario.liars > 0,
    'evidence against a Byzantine signer': accusations.length > 0,
    crashes: scenario.crashes + scenario.restarts > 0 || faults.some((fault) => fault.endsWith('is killed')),
    'partitions or cut links': scenario.partitions + scenario.cuts > 0,
    'lost messages': scenario.loss > 0,
    'lost records': scenario.losses > 0,
    'wrong or jumping clocks': scenario.wrongClocks + scenario.jumps > 0,
    'a reconfiguration': sizes.size > 1,
    pruning: scenario.snapshotEvery > 0,
    retention: scenario.retentionSeconds > 0,
    'state sync': faults.some((fault) => fault.endsWith('begins from a snapshot')),
    'a rollback': faults.some((fault) => fault.endsWith('starts over')),
    'a peer': scenario.peers > 0,
    'required progress': isProgressRequired,
  }
}

function increment(counts: Record<string, number>, names: readonly string[]): void {
  for (const name of names) counts[name] = (counts[name] ?? 0) + 1
}

function runSeed(sweep: Sweep, seed: number, { priority, without, trace }: SweepOptions, summary: SweepSummary): void {
  const planned = sweep.runOf(seed)
  const histories: History[] = []
  const { verdict, violations, unknown, command, faults } = (sweep.simulate ?? simulate)(
    { ...planned.scenario, priority },
    {
      countBytes: false,
      rules: { ...planned.rules, ...(without && { [without]: false }) },
      history: (history) => histories.push(history),
      ...(trace && { trace }),
    },
  )
  const history = histories[0] as History
  const { count, traits } = sweep.evaluate(planned, history)
  if (verdict === 'unsafe' || verdict === 'stuck') {
    summary.verdicts[verdict]++
    const shown = violations.slice(0, 3).map(({ id, text }) => `${id} ${text}`)
    summary.failures.push({ seed, verdict, violations: shown, command })
  } else if (verdict === 'unknown' || count === 0) {
    summary.verdicts.unknown++
    increment(summary.reasons, [...unknown, ...(count === 0 ? [`no ${sweep.goal}`] : [])])
  } else {
    summary.verdicts.ok++
    summary.count += count
    const all = Object.entries({ ...faultTraitsOf(planned.scenario, history, faults), ...traits })
    increment(
      summary.traits,
      all.filter(([, applies]) => applies).map(([name]) => name),
    )
  }
}

/** Runs the seeds in this process. `onProgress` receives the summary so far after each run. */
export function runSweep(
  sweep: Sweep,
  options: SweepOptions,
  onProgress?: (summary: SweepSummary) => void,
): SweepSummary {
  const verdicts = { ok: 0, unsafe: 0, stuck: 0, unknown: 0 }
  const summary: SweepSummary = { verdicts, count: 0, traits: {}, reasons: {}, failures: [] }
  for (let seed = options.first; seed < options.first + options.seeds; seed++) {
    runSeed(sweep, seed, options, summary)
    onProgress?.(summary)
    if (options.without && summary.failures.length > 0) break
  }
  return summary
}
