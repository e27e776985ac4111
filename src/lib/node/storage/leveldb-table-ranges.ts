/**
 * Finds the tables of a LevelDB database that may hold a range of keys. A gigabyte has a thousand
 * tables, so a read must not look at all of them.
 */
import { present } from '../../base/errors.js'
import type { LiveTable } from './leveldb-format.js'

export class TableRanges {
  /** Each run is sorted by key, and neighbours in it share at most one key. */
  readonly #runs: LiveTable[][] = []

  constructor(tables: Iterable<LiveTable>) {
    for (const table of [...tables].sort((a, b) => Buffer.compare(a.smallest, b.smallest))) {
      const run = this.#runs.find((candidate) => canAppend(candidate, table))
      if (run) run.push(table)
      else this.#runs.push([table])
    }
  }

  /** Returns the tables whose range includes any key from `first` to `last`. */
  between(first: Buffer, last: Buffer): LiveTable[] {
    const found: LiveTable[] = []
    for (const run of this.#runs)
      for (let index = countBefore(run, first); index < run.length; index++) {
        const table = present(run[index], 'a table')
        if (last.compare(table.smallest) < 0) break
        found.push(table)
      }
    return found
  }
}

function canAppend(run: readonly LiveTable[], table: LiveTable): boolean {
  return Buffer.compare(present(run.at(-1), 'a table').largest, table.smallest) <= 0
}

/** Counts the tables of a run that end before `key`. */
function countBefore(run: readonly LiveTable[], key: Buffer): number {
  let [low, high] = [0, run.length]
  while (low < high) {
    const middle = (low + high) >>> 1
    if (key.compare(present(run[middle], 'a table').largest) > 0) low = middle + 1
    else high = middle
  }
  return low
}
