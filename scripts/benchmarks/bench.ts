/**
 * Entry point of the benchmarks. Each benchmark except `--flame` prints a table, or a JSON document
 * with `--json`. Ctrl-C prints the results so far, stops all processes and exits with 130. A usage
 * error exits with 2.
 *
 * - `npm run bench`: microbenchmarks of a signer's work per batch, vote and transaction, as medians
 *   beside a lower bound. `--only WORD` selects benchmarks by name.
 * - `npm run bench -- --contention -n 4`: the cost of conflicts, for each combination of
 *   `--conflicts` (share of transactions on one key) and `--entries` (number of signers that
 *   receive transactions).
 * - `npm run bench -- --crash 1 -n 7`: the cost of killing this many signers under load.
 * - `npm run bench -- --behind 2000 -n 5`: the catch-up time of a signer that lacks this many
 *   batches, and the latency at the other signers meanwhile.
 * - `npm run bench -- --overload 10 -n 7`: a cluster under this multiple of its capacity, with one
 *   batch per transaction. `--conflicts 1` puts all transactions on one key; `--busy 4` adds four
 *   CPU-bound processes.
 * - `npm run bench -- --flame signer.svg -n 4`: a flame graph of a signer under load.
 */
import { writeFileSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { parseArgs } from 'node:util'
import { renderTable } from '../../src/lib/cli/render-table.js'
import { boundsOf, parseTolerance } from '../../src/lib/core/model/manifest.js'
import { loadCrypto } from '../../src/lib/crypto/load-crypto.js'
import {
  type Cell,
  type CellFigures,
  CONTENTION_HEAD,
  cellsOf,
  contention,
  contentionCells,
} from './bench/contention.js'
import { CRASH_HEAD, crash, crashCells } from './bench/crash.js'
import { flameSvg, profile } from './bench/flame-graph.js'
import { BEHIND_HEAD, behind, behindCells } from './bench/lagging-signer.js'
import { MICRO_HEAD, measureCase, microCells, selectCases } from './bench/micro.js'
import { microCases } from './bench/micro-cases.js'
import { OVERLOAD_HEAD, overload, overloadCells } from './bench/overload.js'

const CONTENTION_DEFAULTS = {
  n: '4',
  seconds: '5',
  'warm-up': '2',
  clients: '64',
  group: '1',
  conflicts: '0,0.01,0.1,0.5,1',
  entries: '',
}
const FLAME_DEFAULTS = { ...CONTENTION_DEFAULTS, seconds: '10', 'warm-up': '10', clients: '16', group: '250' }
const LAGGING_DEFAULTS = { ...CONTENTION_DEFAULTS, n: '5', 'warm-up': '3', clients: '32', group: '1' }
const OVERLOAD_DEFAULTS = { ...CONTENTION_DEFAULTS, n: '7', seconds: '15', 'warm-up': '5', conflicts: '0' }
const CRASH_DEFAULTS = { ...CONTENTION_DEFAULTS, n: '7', seconds: '8', 'warm-up': '5', clients: '32', group: '8' }

const { values } = readArgs()

function readArgs() {
  try {
    return parseArgs({
      options: {
        only: { type: 'string' },
        json: { type: 'boolean', default: false },
        contention: { type: 'boolean', default: false },
        crash: { type: 'string' },
        behind: { type: 'string' },
        overload: { type: 'string' },
        busy: { type: 'string' },
        flame: { type: 'string' },
        group: { type: 'string' },
        n: { type: 'string', short: 'n' },
        seconds: { type: 'string' },
        'warm-up': { type: 'string' },
        clients: { type: 'string' },
        conflicts: { type: 'string' },
        entries: { type: 'string' },
      },
    })
  } catch (error) {
    return exitWithError(error)
  }
}

function exitWithError(error: unknown): never {
  process.stderr.write(`Error: ${error instanceof Error ? error.message : String(error)}\n`)
  process.exit(2)
}

type NumericFlag = keyof typeof CONTENTION_DEFAULTS

/** Parses a flag's value as a comma-separated list of numbers within the given range. */
function numbers(name: NumericFlag, min: number, max: number, whole: boolean): number[] {
  const defaults =
    values.crash !== undefined
      ? CRASH_DEFAULTS
      : values.behind !== undefined
        ? LAGGING_DEFAULTS
        : values.overload !== undefined
          ? OVERLOAD_DEFAULTS
          : values.flame !== undefined
            ? FLAME_DEFAULTS
            : CONTENTION_DEFAULTS
  const text = values[name] ?? defaults[name]
  return text.split(',').map((part) => {
    const value = Number(part)
    if (part.trim() === '' || !(value >= min && value <= max) || (whole && !Number.isInteger(value)))
      throw new Error(`--${name} ${text}: “${part}” is not a ${whole ? 'whole ' : ''}number from ${min} to ${max}`)
    return value
  })
}

function number(name: NumericFlag, min: number, max: number, whole: boolean): number {
  const [value, ...more] = numbers(name, min, max, whole)
  if (value === undefined || more.length > 0) throw new Error(`--${name} takes one number`)
  return value
}

async function show(head: readonly string[], rows: readonly (string | number)[][], document: object): Promise<void> {
  console.log(values.json ? JSON.stringify({ schema: 1, ...document }) : await renderTable(head, rows))
}

async function micro(): Promise<void> {
  const given = Object.keys(CONTENTION_DEFAULTS).find((name) => values[name as NumericFlag] !== undefined)
  if (given !== undefined) throw new Error(`--${given} requires --contention, --crash, --behind, --overload or --flame`)
  const crypto = loadCrypto()
  const cases = selectCases(microCases(crypto), values.only)
  const rows = cases.map((one, i) => {
    process.stderr.write(`${i + 1} of ${cases.length}: ${one.group}, ${one.name}\n`)
    return measureCase(one)
  })
  const document = { node: process.versions.node, cores: availableParallelism(), bls: crypto.bls.name, rows }
  await show(MICRO_HEAD, rows.map(microCells), document)
}

/**
 * Returns a signal that aborts on SIGINT or SIGTERM. The handlers stay installed, because npm
 * forwards the terminal's signals and one Ctrl-C may therefore arrive twice.
 */
function abortOnSignal(): AbortSignal {
  const stop = new AbortController()
  for (const signal of ['SIGINT', 'SIGTERM'] as const) process.on(signal, () => stop.abort())
  return stop.signal
}

/** Throws if the command line has a flag that cannot be combined with `flag`. */
function rejectConflictingFlags(flag: 'behind' | 'crash' | 'flame' | 'overload'): void {
  const others = ['only', 'contention', 'entries', 'crash', 'behind', 'overload', 'flame'] as const
  const ofOverload = flag === 'overload' ? [] : (['conflicts', 'busy'] as const)
  const given = [...others, ...ofOverload].find((name) => name !== flag && values[name])
  if (given !== undefined) throw new Error(`--${given} cannot be combined with --${flag}`)
}

async function flame(file: string): Promise<void> {
  rejectConflictingFlags('flame')
  const settings = {
    n: number('n', 1, 31, true),
    seconds: number('seconds', 1, 600, true),
    warmUp: number('warm-up', 0, 3600, false),
    clients: number('clients', 1, 1024, true),
    group: number('group', 1, 1024, true),
  }
  const signal = abortOnSignal()
  try {
    const frames = await profile(settings, signal, (line) => process.stderr.write(`${line}\n`))
    const { n, clients, group } = settings
    writeFileSync(
      file,
      flameSvg(frames, `A signer of ${n} under load: ${clients} clients, ${group} transactions a request`),
    )
    console.log(values.json ? JSON.stringify({ schema: 1, ...settings, file }) : `wrote ${file}`)
  } catch (error) {
    if (!signal.aborted) throw error
    process.exit(130)
  }
}

async function crashTable(): Promise<void> {
  rejectConflictingFlags('crash')
  const n = number('n', 4, 31, true)
  const { crashBound } = boundsOf(n, parseTolerance('1/2'))
  const crashes = Number(values.crash)
  if (!Number.isInteger(crashes) || crashes < 1 || crashes > crashBound)
    throw new Error(
      `--crash ${values.crash}: of ${n} signers, ${crashBound === 0 ? 'none' : `1 to ${crashBound}`} may crash without halting the cluster`,
    )
  const settings = {
    n,
    crashes,
    seconds: number('seconds', 1, 600, true),
    warmUp: number('warm-up', 0, 3600, false),
    clients: number('clients', 1, 1024, true),
    group: number('group', 1, 1024, true),
  }
  const signal = abortOnSignal()
  try {
    const figures = await crash(settings, signal, (line) => process.stderr.write(`${line}\n`))
    await show(CRASH_HEAD, [crashCells(figures)], { ...settings, ...figures })
  } catch (error) {
    if (!signal.aborted) throw error
    process.exit(130)
  }
}

async function behindTable(): Promise<void> {
  rejectConflictingFlags('behind')
  const n = number('n', 5, 31, true)
  const lacking = Number(values.behind)
  if (!Number.isInteger(lacking) || lacking < 1 || lacking > 100_000)
    throw new Error(`--behind ${values.behind} is not a whole number of batches from 1 to 100000`)
  const settings = {
    n,
    behind: lacking,
    warmUp: number('warm-up', 0, 3600, false),
    clients: number('clients', 1, 1024, true),
    group: number('group', 1, 1024, true),
  }
  const signal = abortOnSignal()
  try {
    const figures = await behind(settings, signal, (line) => process.stderr.write(`${line}\n`))
    await show(BEHIND_HEAD, [behindCells(figures)], { ...settings, ...figures })
  } catch (error) {
    if (!signal.aborted) throw error
    process.exit(130)
  }
}

async function overloadTable(): Promise<void> {
  rejectConflictingFlags('overload')
  const times = Number(values.overload)
  if (!(times >= 1 && times <= 100)) throw new Error(`--overload ${values.overload} is not a number from 1 to 100`)
  const busy = Number(values.busy ?? 0)
  if (!Number.isInteger(busy) || busy < 0 || busy > 64)
    throw new Error(`--busy ${values.busy} is not a whole number from 0 to 64`)
  const settings = {
    n: number('n', 1, 31, true),
    times,
    busy,
    conflicts: number('conflicts', 0, 1, false),
    seconds: number('seconds', 1, 600, true),
    warmUp: number('warm-up', 0, 3600, false),
    clients: number('clients', 1, 1024, true),
  }
  const signal = abortOnSignal()
  try {
    const figures = await overload(settings, signal, (line) => process.stderr.write(`${line}\n`))
    await show(OVERLOAD_HEAD, [overloadCells(figures)], { ...settings, ...figures })
  } catch (error) {
    if (!signal.aborted) throw error
    process.exit(130)
  }
}

async function contentionTable(): Promise<void> {
  if (values.only !== undefined) throw new Error('--only cannot be combined with --contention')
  if (values.group !== undefined) throw new Error('--group requires --crash, --behind or --flame')
  const n = number('n', 1, 31, true)
  const entries =
    values.entries === undefined ? [1, 4, n].filter((count) => count <= n) : numbers('entries', 1, n, true)
  const cells: Cell[] = cellsOf(n, numbers('conflicts', 0, 1, false), entries)
  const settings = {
    n,
    seconds: number('seconds', 0.1, 3600, false),
    warmUp: number('warm-up', 0, 3600, false),
    clients: number('clients', 1, 4096, true),
  }
  const signal = abortOnSignal()
  const figures: CellFigures[] = await contention(cells, settings, signal, (line) => process.stderr.write(`${line}\n`))
  const isInterrupted = signal.aborted
  await show(CONTENTION_HEAD, figures.map(contentionCells), { ...settings, interrupted: isInterrupted, rows: figures })
  if (isInterrupted) process.exit(130)
}

await (values.flame !== undefined
  ? flame(values.flame)
  : values.crash !== undefined
    ? crashTable()
    : values.behind !== undefined
      ? behindTable()
      : values.overload !== undefined
        ? overloadTable()
        : values.contention
          ? contentionTable()
          : micro()
).catch(exitWithError)
