/** Keeps the results of steps in a file with one JSON line each, so that a check can be resumed. */
import { appendFileSync, existsSync, mkdirSync, readFileSync, truncateSync } from 'node:fs'
import { dirname } from 'node:path'
import type { Step, StepResult } from './step.js'

/** The results of all runs of steps, including failed ones and those for other inputs. */
export class StepResults {
  readonly #results: StepResult[]

  constructor(private readonly file: string) {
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

  /** Returns the results of a step with its present inputs, oldest first. */
  of({ name, inputs }: Step): StepResult[] {
    return this.#results.filter((result) => result.name === name && result.inputs === inputs)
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

  stateOf(step: Step): 'pending' | 'passed' | 'failed' {
    const latest = this.of(step).at(-1)
    return !latest ? 'pending' : latest.failed > 0 ? 'failed' : 'passed'
  }
}
