/** Runs the steps of the release check that have not passed yet, and records their results. */
import { runInLanes } from '../test-runner/lanes.mjs'
import { prepare } from '../test-runner/test-process.mjs'
import type { Step, StepResult } from './step.js'
import type { StepResults } from './step-results.js'

/** The settings of one part of a release check. */
export interface PartOptions extends Pick<StepResult, 'commit' | 'machine'> {
  /** No further step starts once this returns true. */
  isTimeUp(): boolean
  print(text: string): void
}

/** Runs one part of the release check. */
export async function runSteps(steps: readonly Step[], results: StepResults, options: PartOptions): Promise<void> {
  const { commit, machine, isTimeUp, print } = options
  const due = steps.filter((step) => results.stateOf(step) !== 'passed')
  await prepare(due.flatMap(({ testFile }) => testFile ?? []))
  let finished = steps.length - due.length
  const run = async (step: Step, priority: number | undefined): Promise<void> => {
    if (isTimeUp()) return
    const startedMs = Date.now()
    const { output, ...findings } = await step.run(priority)
    const seconds = Math.round((Date.now() - startedMs) / 1000)
    results.add({ name: step.name, inputs: step.inputs, commit, machine, startedMs, seconds, ...findings })
    const counts = (['passed', 'failed', 'inconclusive', 'skipped'] as const)
      .filter((kind) => findings[kind] > 0)
      .map((kind) => `${findings[kind]} ${kind}`)
    print(
      `${findings.failed ? '✘' : '✔'} ${++finished}/${steps.length} ${step.name}  ${counts.join(', ')}  ${seconds} s`,
    )
    if (findings.failed) print(output)
  }
  // A sweep runs for a fixed time, so it searches most with a core of its own.
  const isSweep = ({ section }: Step): boolean => section === 'sweeps'
  for (const part of [due.filter(isSweep), due.filter((step) => !isSweep(step))]) await runInLanes(part, run)
}
