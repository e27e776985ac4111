/** Runs Spin on one instance of a model in spec/, and compares its verdict with the expected one. */
import { spawnSync } from 'node:child_process'
import { cpSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { Instance } from './instances.js'

export const SPEC_FOLDER = fileURLToPath(new URL('../../spec/', import.meta.url))

/** The limits of one search. A search that reaches one of them is inconclusive. */
export interface Limits {
  memoryMiB: number
  depth: number
  seconds: number
}

export const DEFAULT_LIMITS: Limits = { memoryMiB: 6144, depth: 10_000, seconds: 3600 }

/** What a search found. `safe` means that it visited every state and no property failed. */
interface Search {
  verdict: 'safe' | 'violated' | 'inconclusive'
  /** The property that failed, or why the search is inconclusive. */
  detail: string | null
  states: number
  /** The outcomes that the search reached. They are reported only if `safe` is expected. */
  outcomes: string[]
}

export interface Result extends Search, Pick<Instance, 'name' | 'model' | 'parameters' | 'expected'> {
  missingOutcomes: string[]
  passed: boolean
  seconds: number
  /** The steps of the counterexample, if one was found and they were requested. */
  trace?: string[]
}

/** Returns the programs that a model check needs and that are not installed. */
export function findMissingPrograms(): string[] {
  // Spin calls gcc to preprocess a model.
  return Object.entries({ spin: '-V', gcc: '--version', cc: '--version' })
    .filter(([program, flag]) => spawnSync(program, [flag]).status !== 0)
    .map(([program]) => program)
}

/** Interprets the output of a verifier that Spin has generated. */
function readSearch(output: string): Search {
  const states = Number(/^\s*([\d.e+]+) states, stored/m.exec(output)?.[1] ?? 0)
  const outcomes = [...output.matchAll(/^\s*outcome (\w+)/gm)].map(([, name = '']) => name).sort()
  // Spin reports an invalid array index as a failed assertion too, but not with a single name.
  const property = /assertion violated (\w+) \(at depth/.exec(output)?.[1]
  if (property) return { verdict: 'violated', detail: property, states, outcomes }
  const problem =
    /^.*(?:depth too small|MEMLIM|out of memory|pan:\d+:|Search not completed).*$/m.exec(output)?.[0] ??
    (/, errors: 0$/m.test(output) ? undefined : 'the search did not finish')
  return { verdict: problem ? 'inconclusive' : 'safe', detail: problem ?? null, states, outcomes }
}

/** Checks one instance in a temporary folder. Throws if the model cannot be compiled. */
export function checkInstance(instance: Instance, { limits = DEFAULT_LIMITS, withTrace = false } = {}): Result {
  const { name, model, parameters, expected, outcomes = [] } = instance
  const startedAt = performance.now()
  const folder = mkdtempSync(join(tmpdir(), 'musig-model-'))
  const run = (program: string, args: string[]) =>
    spawnSync(program, args, { cwd: folder, encoding: 'utf8', timeout: 1000 * limits.seconds, killSignal: 'SIGKILL' })
  const build = (program: string, args: string[]) => {
    const { status, stdout, stderr } = run(program, args)
    if (status !== 0) throw new Error(`${program} failed on ${name}; correct spec/${model}.pml:\n${stdout}${stderr}`)
  }
  try {
    cpSync(SPEC_FOLDER, folder, { recursive: true })
    const showsOutcomes = expected === 'safe' && !withTrace
    const definitions = Object.entries(parameters).map(([key, value]) => `-D${key}=${value}`)
    // Without symmetry, a signer keeps its number from one step of a trace to the next.
    if (withTrace) definitions.push('-DNO_SYMMETRY')
    if (showsOutcomes) definitions.push('-DOUTCOMES')
    // Spin's own optimizations do not apply inside deterministic steps, and their analysis is slow.
    const spinOptions = ['-o1', '-o2', '-o3', ...definitions]
    build('spin', [...spinOptions, '-a', `${model}.pml`])
    // Optimizing takes longer than a small search, which also keeps the checks of array indexes.
    const speed = instance.isLarge ? ['-O1', '-DNOBOUNDCHECK'] : ['-O0']
    const options = [...speed, '-w', '-DSAFETY', '-DNOREDUCE', '-DNOFAIR']
    if (showsOutcomes) options.push('-DPRINTF')
    build('cc', [...options, `-DMEMLIM=${limits.memoryMiB}`, '-o', 'pan', 'pan.c'])
    const search = readSearch(run('./pan', ['-n', `-m${limits.depth}`, instance.isLarge ? '-w24' : '-w20']).stdout)
    const missingOutcomes = showsOutcomes ? outcomes.filter((outcome) => !search.outcomes.includes(outcome)) : []
    const passed = search.verdict === expected && missingOutcomes.length === 0
    const seconds = Math.round((performance.now() - startedAt) / 100) / 10
    const result = { name, model, parameters, expected, ...search, missingOutcomes, passed, seconds }
    if (!withTrace || search.verdict !== 'violated') return result
    const replay = run('spin', [...spinOptions, '-t', '-T', `${model}.pml`]).stdout
    return { ...result, trace: replay.split('\n').filter((line) => /^(a signer|signer|2?Δ) /.test(line)) }
  } finally {
    rmSync(folder, { recursive: true, force: true })
  }
}
