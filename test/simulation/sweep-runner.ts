/** Runs a range of seeds of a sweep, and adds up their results. */
import { setImmediate } from 'node:timers/promises'
import { MusigError } from '../../src/lib/base/errors.js'
import { ALL_RULES } from '../../src/lib/protocol/core/rules-that-tests-can-disable.js'
import type { TraceLine } from '../../src/lib/simulator/format-event-trace.js'
import type { Scenario } from '../../src/lib/simulator/scenario.js'
import type { Verdict } from '../../src/lib/simulator/simulate.js'
import type { FailedSeeds } from './failed-seeds.js'

/** The traits that the release check reports for every sweep. */
export const BYZANTINE = 'Byzantine signers'
export const MUTATING = 'the mutating attacker'
export const ONE_THIRD = 'the tolerance 1/3'
export const PROGRESS_REQUIRED = 'required progress'

/** One kind of simulated run, with a different mix of faults for each seed. */
export interface Sweep {
  description: string
  /** What the sweep counts, in the plural. A run with a count of 0 is inconclusive. */
  goal: string
  run(seed: number, options: SweepOptions): Outcome | Promise<Outcome>
}

export interface Outcome {
  verdict: Verdict
  violations: readonly string[]
  count: number
  /** Further numbers that the summary adds up, such as `restarts`. */
  totals?: Record<string, number>
  /** The summary counts the runs that have each trait. */
  traits?: Record<string, boolean>
  /** Why the verdict is `unknown`. */
  reasons?: readonly string[]
}

/** Which runs of a sweep to make, and how. */
export interface SweepOptions {
  first: number
  seeds: number
  /** No further run starts after this time. */
  minutes?: number
  priority: Scenario['priority']
  /** Gives every run the tolerance 1/3. */
  isOneThird?: boolean
  /** A safety rule to disable. The sweep then stops at the first run that is unsafe or stuck. */
  without?: string
  trace?: (line: TraceLine) => void
  /** These seeds run first. A seed that fails is added to them, and one that passes is removed. */
  failedSeeds?: FailedSeeds
}

/** The results of a range of seeds. */
export interface SweepSummary {
  verdicts: Record<Verdict, number>
  /** The sum of what the sweep counts (`Sweep.goal`) in the conclusive runs. */
  count: number
  totals: Record<string, number>
  /** The number of conclusive runs with each trait. */
  traits: Record<string, number>
  /** The number of inconclusive runs for each reason. A run can have several reasons. */
  reasons: Record<string, number>
  inconclusiveSeeds: number[]
  failures: { seed: number; verdict: Verdict; violations: string[] }[]
}

function increment(counts: Record<string, number>, names: readonly string[]): void {
  for (const name of names) counts[name] = (counts[name] ?? 0) + 1
}

/** Runs one seed. An exception counts as an unsafe run. */
async function outcomeOf(sweep: Sweep, seed: number, options: SweepOptions): Promise<Outcome> {
  const { without, ...withAllRules } = options
  // Replicas have no setting for rules, and every sweep must be able to run without this one.
  ALL_RULES.backstop = without !== 'backstop'
  try {
    return await sweep.run(seed, ALL_RULES.backstop ? options : withAllRules)
  } catch (error) {
    if (error instanceof MusigError && error.code === 'BAD_INPUT') throw error
    return { verdict: 'unsafe', violations: [`BUG ${error instanceof Error ? error.stack : error}`], count: 0 }
  } finally {
    ALL_RULES.backstop = true
  }
}

function addOutcome(summary: SweepSummary, sweep: Sweep, seed: number, outcome: Outcome): void {
  const { verdict, violations, count, reasons = [], traits = {}, totals = {} } = outcome
  for (const [name, total] of Object.entries(totals)) summary.totals[name] = (summary.totals[name] ?? 0) + total
  if (verdict === 'unsafe' || verdict === 'stuck') {
    summary.verdicts[verdict]++
    summary.failures.push({ seed, verdict, violations: violations.slice(0, 3) })
  } else if (verdict === 'unknown' || count === 0) {
    summary.verdicts.unknown++
    summary.inconclusiveSeeds.push(seed)
    increment(summary.reasons, [...reasons, ...(count === 0 ? [`no ${sweep.goal}`] : [])])
  } else {
    summary.verdicts.ok++
    summary.count += count
    increment(
      summary.traits,
      Object.keys(traits).filter((name) => traits[name]),
    )
  }
}

function* seedsOf({ first, seeds, minutes = Number.POSITIVE_INFINITY, failedSeeds }: SweepOptions): Iterable<number> {
  yield* failedSeeds?.list() ?? []
  const endMs = performance.now() + 60_000 * minutes
  for (let seed = first; seed < first + seeds && performance.now() < endMs; seed++) yield seed
}

/** Runs the seeds in this process. After each run, `onProgress` receives the summary so far. */
export async function runSweep(
  sweep: Sweep,
  options: SweepOptions,
  onProgress?: (summary: SweepSummary, seed: number) => void,
): Promise<SweepSummary> {
  const verdicts = { ok: 0, unsafe: 0, stuck: 0, unknown: 0 }
  const summary: SweepSummary = {
    verdicts,
    count: 0,
    totals: {},
    traits: {},
    reasons: {},
    inconclusiveSeeds: [],
    failures: [],
  }
  for (const seed of seedsOf(options)) {
    const outcome = await outcomeOf(sweep, seed, options)
    const { verdict, violations } = outcome
    if (verdict === 'ok') options.failedSeeds?.remove(seed)
    else if (verdict !== 'unknown') options.failedSeeds?.add(seed, `${verdict}: ${violations[0]?.split('\n', 1)}`)
    addOutcome(summary, sweep, seed, outcome)
    onProgress?.(summary, seed)
    if (options.without && summary.failures.length > 0) break
    // Until the event loop turns, each `WeakRef` keeps its batch in memory.
    await setImmediate()
  }
  return summary
}
