/** Runs steps of the release check, and records their results. */
import { runInLanes } from '../test-runner/lanes.mjs'
import { prepare } from '../test-runner/test-process.mjs'
import { hasOnlySkipped, type Step, type StepResult } from './step.js'
import type { StepResults } from './step-results.js'

export interface RunOptions extends Pick<StepResult, 'commit' | 'machine'> {
  /** Whether the steps that have passed run too, after the others. */
  repeatsPassed: boolean
  /** No further step starts once this returns true. */
  isTimeUp(): boolean
  print(text: string): void
}

/**
 * Steps of one kind can run side by side. A sweep runs for a fixed time, so it searches most with a
 * core of its own.
 */
const KINDS = ['sweep', 'shared', 'alone'] as const
type Kind = (typeof KINDS)[number]

function kindOf({ section, alone }: Step): Kind {
  if (section === 'sweeps') return 'sweep'
  return alone ? 'alone' : 'shared'
}

/** Returns the steps to run: the failed, pending and skipped ones, and then those with the oldest pass. */
function dueSteps(steps: readonly Step[], results: StepResults, repeatsPassed: boolean): Step[] {
  const inState = (state: string): Step[] =>
    KINDS.flatMap((kind) => steps.filter((step) => kindOf(step) === kind && results.stateOf(step) === state))
  const startOf = (step: Step): number => results.latestOf(step)?.startedMs ?? 0
  const passed = repeatsPassed ? inState('passed').sort((a, b) => startOf(a) - startOf(b)) : []
  return [...inState('failed'), ...inState('pending'), ...inState('skipped'), ...passed]
}

/** Splits the steps wherever their kind changes, so that they start in their order. */
function groupByKind(steps: readonly Step[]): Step[][] {
  const groups: Step[][] = []
  let kind: Kind | undefined
  for (const step of steps) {
    if (kindOf(step) !== kind) groups.push([])
    kind = kindOf(step)
    groups.at(-1)?.push(step)
  }
  return groups
}

export async function runSteps(steps: readonly Step[], results: StepResults, options: RunOptions): Promise<void> {
  const { commit, machine, repeatsPassed, isTimeUp, print } = options
  const due = dueSteps(steps, results, repeatsPassed)
  await prepare([...new Set(due.flatMap(({ testFile }) => testFile ?? []))])
  let finished = steps.length - due.length
  const run = async (step: Step, priority: number | undefined): Promise<void> => {
    if (isTimeUp()) return
    const startedMs = Date.now()
    const { output, ...findings } = await step.run(priority)
    const seconds = Math.round((Date.now() - startedMs) / 1000)
    results.add({ name: step.name, commit, machine, startedMs, seconds, ...findings })
    const counts = (['passed', 'failed', 'inconclusive', 'skipped'] as const)
      .filter((kind) => findings[kind] > 0)
      .map((kind) => `${findings[kind]} ${kind}`)
    const mark = findings.failed ? '✘' : hasOnlySkipped(findings) ? '-' : '✔'
    print(`${mark} ${++finished}/${steps.length} ${step.name}  ${counts.join(', ')}  ${seconds} s`)
    if (findings.failed) print(output)
  }
  for (const group of groupByKind(due)) await runInLanes(group, run)
}
