/**
 * Keeps the seeds of failed sweeps and chaos runs until they pass. Each seed is a file that says
 * what failed, in a folder that git tracks, so that a new clone repeats the seed too.
 */
import { existsSync, mkdirSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'

/** The folder of the seeds, relative to the project. */
export const FAILED_SEEDS = 'test/failed-seeds'

/** The failed seeds of one kind of run, such as a sweep. */
export class FailedSeeds {
  readonly #folder: string

  constructor(project: string, kind: string) {
    this.#folder = join(project, FAILED_SEEDS, kind.replace(/\W+/g, '-'))
  }

  list(): number[] {
    const names = existsSync(this.#folder) ? readdirSync(this.#folder) : []
    return names.filter((name) => /^\d+$/.test(name)).map(Number)
  }

  add(seed: number, failure: string): void {
    mkdirSync(this.#folder, { recursive: true })
    writeFileSync(join(this.#folder, String(seed)), `${failure}\n`)
  }

  remove(seed: number): void {
    rmSync(join(this.#folder, String(seed)), { force: true })
  }
}
