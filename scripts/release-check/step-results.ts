/** Keeps the results of steps in a file with one JSON line each, so that a check can be resumed. */
import { appendFileSync, existsSync, mkdirSync, readFileSync, truncateSync } from 'node:fs'
import { dirname } from 'node:path'
import type { Changes } from './changes.js'
import { hasOnlySkipped, type Step, type StepResult } from './step.js'

/** The results of all runs of steps, including failed ones and those that later changes have outdated. */
export class StepResults {
  readonly #results: StepResult[]

  constructor(
    private readonly file: string,
    private readonly changes: Pick<Changes, 'leaveValid'>,
  ) {
    mkdirSync(dirname(file), { recursive: true })
    const bytes = existsSync(file) ? readFileSync(file) : Buffer.alloc(0)
    // An interrupted write can leave an incomplete last line.
    const end = bytes.lastIndexOf('\n') + 1
    if (end < bytes.length) truncateSync(file, end)
    const lines = bytes.subarray(0, end).toString().split('\n').slice(0, -1)
    this.#results = lines.map((line, index) => {
      try {
        return JSON.parse(line) as StepResult
      } catch {
        throw new Error(`line ${index + 1} of ${file} is not JSON; delete the file to run all steps again`)
      }
    })
  }

  add(result: StepResult): void {
    appendFileSync(this.file, `${JSON.stringify(result)}\n`)
    this.#results.push(result)
  }

  /** Returns the results of a step that still count, oldest first. */
  of(step: Step): StepResult[] {
    return this.#results.filter(({ name, commit }) => name === step.name && this.changes.leaveValid(step, commit))
  }

  /** Returns the last result of a step, whether or not it still counts. */
  latestOf(step: Step): StepResult | undefined {
    return this.#results.findLast(({ name }) => name === step.name)
  }

  /** The time in which at least one of these steps ran, including their failed runs. */
  wallMinutes(steps: readonly Step[]): number {
    const runs = steps.flatMap((step) => this.of(step)).sort((a, b) => a.startedMs - b.startedMs)
    let [totalMs, countedToMs] = [0, 0]
    for (const { startedMs, seconds } of runs) {
      const endMs = Math.max(countedToMs, startedMs + 1000 * seconds)
      totalMs += endMs - Math.max(countedToMs, startedMs)
      countedToMs = endMs
    }
    return Math.ceil(totalMs / 60_000)
  }

  /** A failure stays open until the step passes, whatever has changed. A step that ran none of its tests is skipped. */
  stateOf(step: Step): 'pending' | 'passed' | 'failed' | 'skipped' {
    const latest = this.latestOf(step)
    if (!latest) return 'pending'
    if (latest.failed > 0) return 'failed'
    if (!this.changes.leaveValid(step, latest.commit)) return 'pending'
    return hasOnlySkipped(latest) ? 'skipped' : 'passed'
  }
}
