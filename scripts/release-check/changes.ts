/** Tells from the git history whether an earlier result of a step still counts. */
import { execaSync } from 'execa'
import { isInput } from '../test-runner/inputs.mjs'
import type { Step } from './step.js'

/** The trailer that makes a commit a fix. It names the test that fails without the commit. */
const FIX_TRAILER = 'Regression-test:'
/** A release changes only the version in these files, which must not repeat the search. */
const VERSIONED = ['package.json', 'package-lock.json']

/** The files that differ between a commit and the last one, and those of them that not only fixes have changed. */
interface ChangedFiles {
  all: string[]
  byFeatures: string[]
}

/** The changes from earlier commits of a repository to its last commit. */
export class Changes {
  readonly #since = new Map<string, ChangedFiles | undefined>()

  constructor(private readonly repository: string) {}

  /** Any change to its inputs repeats a step of the gate, and only a feature repeats one of the search. */
  leaveValid({ part, inputs }: Pick<Step, 'part' | 'inputs'>, commit: string): boolean {
    if (!this.#since.has(commit)) this.#since.set(commit, this.#read(commit))
    const changed = this.#since.get(commit)
    if (!changed) return false
    return !(part === 'gate' ? changed.all : changed.byFeatures).some((file) => isInput(file, inputs))
  }

  /** Returns nothing for a commit that the repository lacks. */
  #read(commit: string): ChangedFiles | undefined {
    if (execaSync('git', ['cat-file', '-e', commit], { cwd: this.repository, reject: false }).failed) return undefined
    const differsBeyondVersion = (file: string): boolean =>
      this.#git('diff', '--ignore-matching-lines="version":', commit, 'HEAD', '--', file).length > 0
    const all = this.#git('diff', '--name-only', '--no-renames', commit, 'HEAD').filter(
      (file) => !VERSIONED.includes(file) || differsBeyondVersion(file),
    )
    const withoutFixes = ['--invert-grep', `--grep=^${FIX_TRAILER} `]
    const featured = new Set(
      this.#git('log', ...withoutFixes, '--format=', '--name-only', '--no-renames', `${commit}...HEAD`),
    )
    return { all, byFeatures: all.filter((file) => featured.has(file)) }
  }

  #git(...args: string[]): string[] {
    return execaSync('git', args, { cwd: this.repository, lines: true }).stdout
  }
}
