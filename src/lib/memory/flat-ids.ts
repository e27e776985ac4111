/** The ids of executed transactions in flat memory, with the same answers as `IdsInMap`. */
import type { Id } from '../base/bytes.js'
import type { ExecutedIds } from '../core/journal/executed-ids.js'
import type { IdTable } from './id-table.js'
import { PagedNumbers } from './paged-numbers.js'
import type { SpillFile } from './spill-file.js'

/**
 * How the place of a transaction's batch is stored: 0: the transaction is not executed; 1: its
 * batch is unknown; from 2 on: place + 2.
 */
const [NOWHERE, FIRST] = [1, 2]

/** Pieces of `#batchOf` that stay in memory: those of some 260,000 transactions. */
const IN_MEMORY = 16

export class FlatIds implements ExecutedIds {
  readonly #ids: IdTable
  /** The stored place of each transaction's batch, by the number of the transaction. */
  readonly #batchOf: PagedNumbers
  readonly #spill: SpillFile | undefined

  /** `ids`: several may share the table. `spill`: a file for older transactions. */
  constructor(ids: IdTable, spill?: SpillFile) {
    this.#ids = ids
    this.#spill = spill
    this.#batchOf = new PagedNumbers({ spill, pieces: IN_MEMORY })
  }

  has(txId: Id): boolean {
    const number = this.#ids.get(txId)
    return number !== undefined && this.#batchOf.at(number) !== 0
  }

  add(txIds: readonly Id[], place: number | null, isOver = (_: number) => false): ReadonlySet<number> {
    const skipped = new Set<number>()
    this.#ids.of(txIds).forEach((number, index) => {
      if (this.#batchOf.at(number) !== 0 || isOver(index)) skipped.add(index)
      else this.#batchOf.put(number, stored(place))
    })
    return skipped
  }

  restore(txIds: Uint8Array, place: number | null): void {
    for (const number of this.#ids.addAll(txIds)) this.#batchOf.put(number, stored(place))
  }

  upTo(batches: number): FlatIds {
    const kept = new FlatIds(this.#ids, this.#spill)
    for (let number = 0; number < this.#batchOf.length; number++) {
      const batch = this.#batchOf.at(number)
      if (batch !== 0 && batch < FIRST + batches) kept.#batchOf.put(number, batch)
    }
    return kept
  }
}

function stored(place: number | null): number {
  return place === null ? NOWHERE : FIRST + place
}
