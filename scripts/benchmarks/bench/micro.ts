/**
 * Runs microbenchmarks. Reports the median time of each, and its ratio to a baseline that is
 * measured immediately afterwards.
 */
import type { Id } from '../../../src/lib/base/bytes.js'
import { medianUs } from './measure.js'

export type Work = (run: number) => unknown

/**
 * One benchmark. `make` prepares the measured `work`, and optionally a `floor`: unavoidable work
 * that serves as a lower bound.
 */
export interface MicroCase {
  group: string
  name: string
  /** The number of items in a run, if the time is given for one item. */
  of?: number
  make(): { work: Work; floor?: { name: string; work: Work } }
}

/** The results of one benchmark. Times are in microseconds. */
export interface MicroRow {
  group: string
  name: string
  us: number
  floor: { name: string; us: number } | null
  /** The benchmark's time divided by the time of its lower bound (`floor`). */
  ratio: number | null
}

/** The titles of the table's columns. */
export const MICRO_HEAD = ['group', 'operation', 'µs', 'baseline', 'baseline µs', 'ratio to baseline']

/**
 * Returns work that decodes a batch for two clusters in turns. A process caches the batch that it
 * has decoded for a cluster, so work for a single cluster would measure only that cache.
 */
export function uncached(decoderFor: (clusterId: Id) => () => unknown): Work {
  const [even, odd] = [decoderFor('ab'.repeat(32)), decoderFor('cd'.repeat(32))]
  return (run) => (run % 2 === 0 ? even() : odd())
}

/** Returns the benchmarks whose group or name contains `word`. Throws if there are none. */
export function selectCases(cases: readonly MicroCase[], word: string | undefined): MicroCase[] {
  const found = cases.filter(
    ({ group, name }) => word === undefined || `${group} ${name}`.toLowerCase().includes(word.toLowerCase()),
  )
  if (found.length === 0)
    throw new Error(
      `--only ${word} matches no benchmark; the groups are ${[...new Set(cases.map(({ group }) => group))].join(', ')}`,
    )
  return found
}

export function measureCase({ group, name, of = 1, make }: MicroCase): MicroRow {
  const { work, floor } = make()
  const us = medianUs(work) / of
  const floorUs = floor && medianUs(floor.work) / of
  return {
    ...{ group, name, us: rounded(us) },
    floor: floor && floorUs !== undefined ? { name: floor.name, us: rounded(floorUs) } : null,
    ratio: floorUs === undefined ? null : rounded(us / floorUs),
  }
}

export function microCells({ group, name, us, floor, ratio }: MicroRow): (string | number)[] {
  return [group, name, us, floor?.name ?? '', floor?.us ?? '', ratio ?? '']
}

/** Rounds to three significant digits, because further digits are noise. */
function rounded(value: number): number {
  return Number(value.toPrecision(3))
}
