/** The types that the parts of the release check share. */

/** The sections of the results page. */
export type Section =
  | 'ci'
  | 'tests'
  | 'models'
  | 'sweeps'
  | 'chaos'
  | 'matrix'
  | 'documentation'
  | 'upgrade'
  | 'containers'

/** The gate runs on the release commit, and the search whenever the machine is idle. */
export type Part = 'gate' | 'search'

/** What one step found. Each test, simulated run or chaos run counts in one of the four numbers. */
export interface Findings {
  passed: number
  failed: number
  /** Runs that violated nothing, but did not reach what they were meant to test. */
  inconclusive: number
  skipped: number
  /** Further numbers for the page, by name. The page adds up those of one row. */
  figures: Record<string, number>
  /** Why tests were skipped. */
  skipReasons: string[]
}

/** The smallest unit of the release check that is run, recorded and resumed as a whole. */
export interface Step {
  /** A unique name, which starts with the command that repeats the step. */
  name: string
  part: Part
  section: Section
  /** The steps with the same row are added up on the page. */
  row: string
  /** The files and folders whose change repeats the step. */
  inputs: readonly string[]
  /** The path of the test file, if the step runs one. */
  testFile?: string
  alone: boolean
  isCpuBound: boolean
  /** `output` is printed if the step fails. */
  run(priority: number | undefined): Promise<Findings & { output: string }>
}

/** The record of one run of a step. */
export interface StepResult extends Findings {
  name: string
  commit: string
  /** The Node version, system and processors. */
  machine: string
  /** The Unix time at which the step started. */
  startedMs: number
  seconds: number
}

export function hasOnlySkipped({ passed, failed, inconclusive, skipped }: Findings): boolean {
  return skipped > 0 && passed + failed + inconclusive === 0
}

/** Findings in which nothing was counted. */
export const NO_FINDINGS: Findings = { passed: 0, failed: 0, inconclusive: 0, skipped: 0, figures: {}, skipReasons: [] }
