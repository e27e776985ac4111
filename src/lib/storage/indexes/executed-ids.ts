/**
 * The set of executed transaction ids in typed arrays. It behaves like `IdsInMap` but needs far
 * less memory.
 */
import type { Id } from '../../base/bytes.js'
import type { ExecutedIds } from '../../core/journal/executed-transactions.js'
import type { IdTable } from './id-table.js'
import { PagedNumbers } from './paged-numbers.js'
import type { SpillFile } from './spill-file.js'

/**
 * Encoding of the batch position of a transaction: 0 means not executed, 1 means executed in an
 * unknown batch, and higher values are 2 + the position modulo `POSITION_MODULUS`.
 */
const [NOWHERE, FIRST] = [1, 2]
/**
 * Positions are stored modulo this number, so that they fit into 32 bits. Garbage collection lets a
 * node execute far more batches than that, but it never holds as many.
 */
const POSITION_MODULUS = 2 ** 32 - FIRST

/** The number of pages of `#batchOf` that stay in memory, enough for about 260,000 transactions. */
const IN_MEMORY = 16

export class CompactExecutedIds implements ExecutedIds {
  readonly #ids: IdTable
  /** The encoded batch position of each transaction, indexed by its number in the id table. */
  readonly #batchOf: PagedNumbers
  readonly #spill: SpillFile | undefined
  /** The greatest position so far, from which the others are decoded. */
  #latest = 0

  /**
   * Several signers may share the table `ids`. `spill` is a file for the entries of older
   * transactions.
   */
  constructor(ids: IdTable, spill?: SpillFile) {
    this.#ids = ids
    this.#spill = spill
    this.#batchOf = new PagedNumbers({ spill, pieces: IN_MEMORY })
  }

  has(txId: Id): boolean {
    const number = this.#ids.get(txId)
    return number !== undefined && this.#batchOf.at(number) !== 0
  }

  add(txIds: readonly Id[], position: number | null, isExpired = (_: number) => false): ReadonlySet<number> {
    const [skipped, stored] = [new Set<number>(), this.#encode(position)]
    this.#ids.of(txIds).forEach((number, index) => {
      if (this.#batchOf.at(number) !== 0 || isExpired(index)) skipped.add(index)
      else this.#batchOf.put(number, stored)
    })
    return skipped
  }

  restore(txIds: Uint8Array, position: number | null): void {
    const stored = this.#encode(position)
    for (const number of this.#ids.addAll(txIds)) this.#batchOf.put(number, stored)
  }

  upTo(batches: number): CompactExecutedIds {
    const retained = new CompactExecutedIds(this.#ids, this.#spill)
    for (let number = 0; number < this.#batchOf.length; number++) {
      const stored = this.#batchOf.at(number)
      if (stored === 0) continue
      const position = this.#decode(stored)
      if (position === null || position < batches) retained.#batchOf.put(number, retained.#encode(position))
    }
    return retained
  }

  #encode(position: number | null): number {
    if (position === null) return NOWHERE
    this.#latest = Math.max(this.#latest, position)
    return FIRST + (position % POSITION_MODULUS)
  }

  #decode(stored: number): number | null {
    return stored === NOWHERE ? null : this.#latest - ((this.#latest - (stored - FIRST)) % POSITION_MODULUS)
  }
}
