/**
 * Tracks how many batches the state machine has applied on each key. The core's key logs are ahead
 * of these heights while records are being written.
 */

import type { CapturedHeights } from '../../core/ordering/dependency-key-logs.js'
import type { KeyTable } from '../../memory/assign-numbers-to-dependency-keys.js'
import { PagedNumbers } from '../../memory/paged-uint32-array.js'

export class AppliedHeights {
  readonly #keyTable: KeyTable
  /** The height of each key, by the key's number in the table. */
  #heights = new PagedNumbers()
  /** The heights from before a restart. They hold for keys without a batch since then. */
  #restored: CapturedHeights | undefined

  constructor(keyTable: KeyTable) {
    this.#keyTable = keyTable
  }

  /** Discards the current heights and starts from the given heights. */
  restore(reach: CapturedHeights): void {
    this.#heights = new PagedNumbers()
    this.#restored = reach
  }

  /** Records the heights of a batch that was applied. */
  update(heights: ReadonlyMap<string, number>): void {
    for (const [key, height] of heights) this.#heights.put(this.#keyTable.add(key), height)
  }

  heightOf(key: string): number {
    return this.#heights.at(this.#keyTable.get(key) ?? -1) || (this.#restored?.heightOf(key) ?? 0)
  }
}
