/**
 * Measures the cost of contention on a temporary cluster: runs the same benchmark for each conflict
 * rate and each number of signers that receive transactions.
 */
import { bench, openBenchTarget } from '../../../src/lib/bench/benchmark.js'
import { BENCH_DEFAULTS } from '../../../src/lib/bench/benchmark-settings.js'
import { withTemporaryCluster } from '../../../src/lib/bench/temporary-cluster.js'
import { runSteps } from '../../../src/lib/cli/progress-display.js'

/**
 * One cell of the table: the share of transactions on one hot key, and the number of signers that
 * get transactions.
 */
export interface Cell {
  conflicts: number
  entries: number
}

/** The results of a cell. Times are in milliseconds. */
export interface CellFigures extends Cell {
  perSecond: number
  fastShare: number
  p50: number
  p99: number
  /** The number of transactions that were not executed. */
  errors: number
}

/** The settings that all cells share. */
export interface CellSettings {
  n: number
  seconds: number
  warmUp: number
  clients: number
}

/** The titles of the table's columns. */
export const CONTENTION_HEAD = ['conflicts', 'entry signers', 'tx/s', 'fast path', 'p50 ms', 'p99 ms', 'no result']

/**
 * Returns all combinations of conflict rate and number of entry signers, sorted and deduplicated.
 * Omits combinations that need more than `n` signers, and throws if none remains.
 */
export function cellsOf(n: number, conflicts: readonly number[], entries: readonly number[]): Cell[] {
  const possible = [...new Set(entries)].filter((count) => count <= n).sort((a, b) => a - b)
  if (possible.length === 0) throw new Error(`--entries ${entries.join(',')}: the cluster has ${n} signers`)
  return [...new Set(conflicts)]
    .sort((a, b) => a - b)
    .flatMap((share) => possible.map((count) => ({ conflicts: share, entries: count })))
}

/**
 * Measures each cell in turn, and logs a line before each. On abort, removes the cluster and
 * returns the results so far.
 */
export async function contention(
  cells: readonly Cell[],
  { n, ...settings }: CellSettings,
  signal: AbortSignal,
  log: (line: string) => void,
): Promise<CellFigures[]> {
  const done: CellFigures[] = []
  try {
    await withTemporaryCluster(
      { n, machine: 'documents' },
      { signal, show: (steps) => runSteps(steps, { silent: false }), warn: log },
      async (home, cluster) => {
        const measured = openBenchTarget(home, cluster)
        for (const [i, cell] of cells.entries()) {
          log(`${i + 1} of ${cells.length}: ${percent(cell.conflicts)} conflicts, ${cell.entries} entry signers`)
          const result = await bench(
            measured,
            { ...BENCH_DEFAULTS, ...settings, ...cell, inTurn: true, seed: 'contention' },
            signal,
            () => {},
          )
          if (result.interrupted) return
          const { perSecond, fastShare, latencyMs, errors } = result
          const lost = Object.values(errors).reduce((sum, count) => sum + count, 0)
          done.push({ ...cell, perSecond, fastShare, p50: latencyMs.p50, p99: latencyMs.p99, errors: lost })
        }
      },
    )
  } catch (error) {
    if (!signal.aborted) throw error
  }
  return done
}

export function contentionCells({
  conflicts,
  entries,
  perSecond,
  fastShare,
  p50,
  p99,
  errors,
}: CellFigures): (string | number)[] {
  const short = (value: number) => (value >= 100 ? Math.round(value) : Number(value.toPrecision(3)))
  return [percent(conflicts), entries, short(perSecond), percent(fastShare), short(p50), short(p99), errors]
}

function percent(share: number): string {
  return `${Number((100 * share).toFixed(1))} %`
}
