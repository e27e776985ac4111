/** The set of executed transaction ids in tables. It behaves like `IdsInMap`. */
import type { Id } from '../../base/bytes.js'
import type { ExecutedIds } from '../core/journal/executed-transactions.js'
import type { IdTable } from './id-table.js'
import type { Rows } from './rows.js'
import type { TableGroup } from './table-group.js'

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

export class CompactExecutedIds implements ExecutedIds {
  readonly #ids: IdTable
  /** The encoded batch position of each transaction, indexed by its number in the id table. */
  readonly #batchOf: Rows
  /** `latest` is the greatest position so far, from which the others are decoded. */
  readonly #state: { latest: number }

  constructor(readonly tables: TableGroup) {
    this.#ids = tables.generation.ids
    this.#batchOf = tables.rows('batches')
    this.#state = tables.state({ latest: 0 })
  }

  has(txId: Id): boolean {
    const number = this.#ids.get(txId)
    return number !== undefined && this.#batchOf.at(number) !== 0
  }

  add(txIds: readonly Id[], position: number | null, isExpired = (_: number) => false): ReadonlySet<number> {
    const [skipped, stored] = [new Set<number>(), this.#encode(position)]
    this.#ids.of(txIds).forEach((number, index) => {
      if (this.#batchOf.at(number) !== 0 || isExpired(index)) skipped.add(index)
      else this.#batchOf.put(number, 0, stored)
    })
    return skipped
  }

  restore(txIds: Uint8Array, position: number | null): void {
    const stored = this.#encode(position)
    for (const number of this.#ids.addAll(txIds)) this.#batchOf.put(number, 0, stored)
  }

  upTo(batches: number): CompactExecutedIds {
    const retained = new CompactExecutedIds(this.tables.generation.newGroup())
    for (let number = 0; number < this.#batchOf.length; number++) {
      const stored = this.#batchOf.at(number)
      if (stored === 0) continue
      const position = this.#decode(stored)
      if (position === null || position < batches) retained.#batchOf.put(number, 0, retained.#encode(position))
    }
    return retained
  }

  #encode(position: number | null): number {
    if (position === null) return NOWHERE
    this.#state.latest = Math.max(this.#state.latest, position)
    return FIRST + (position % POSITION_MODULUS)
  }

  #decode(stored: number): number | null {
    return stored === NOWHERE ? null : this.#state.latest - ((this.#state.latest - (stored - FIRST)) % POSITION_MODULUS)
  }
}
