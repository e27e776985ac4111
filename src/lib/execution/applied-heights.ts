/**
 * Tracks how many batches the state machine has applied on each key. The core's key logs are ahead
 * of these heights while records are being written.
 */

import type { CapturedHeights } from '../core/ordering/read-key-logs-across-epochs.js'
import type { KeyTable } from '../storage/indexes/key-table.js'
import { PagedNumbers } from '../storage/indexes/paged-numbers.js'

export class AppliedHeights {
  #keyTable: KeyTable
  /** The table to use after the next restart of the key logs. */
  #nextKeyTable: KeyTable
  /** The height at which the key logs last restarted (protocol/retention.md), or 0. */
  #offset = 0
  /** The height of each key above `#offset`, by the key's number in the table. */
  #heights = new PagedNumbers()
  /** The heights from before a restart. They hold for keys without a batch since then. */
  #restored: CapturedHeights | undefined

  constructor(keyTable: KeyTable) {
    this.#keyTable = keyTable
    this.#nextKeyTable = keyTable
  }

  /** Discards the current heights and starts from the given heights. */
  restore(reach: CapturedHeights): void {
    this.#heights = new PagedNumbers()
    this.#restored = reach
    this.#offset = reach.offset
  }

  /** Forgets all keys, because their logs restart at this height. */
  restartAt(height: number): void {
    this.#keyTable = this.#nextKeyTable
    this.#heights = new PagedNumbers()
    this.#restored = undefined
    this.#offset = height
  }

  /** Follows the key logs to a new table, so that the old table is released at the next restart. */
  moveTo(keyTable: KeyTable): void {
    this.#nextKeyTable = keyTable
  }

  /** Records the heights of a batch that was applied. */
  update(heights: ReadonlyMap<string, number>): void {
    for (const [key, height] of heights) this.#heights.put(this.#keyTable.add(key), height - this.#offset)
  }

  heightOf(key: string): number {
    const above = this.#heights.at(this.#keyTable.get(key) ?? -1)
    return above === 0 && this.#restored ? this.#restored.heightOf(key) : this.#offset + above
  }
}
