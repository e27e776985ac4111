/** A digest of a set with one element for each batch in a growing range of the execution order. */
import type { Id } from '../../../base/bytes.js'
import { SetDigest } from '../../../base/set-digest.js'
import type { Tables } from './tables.js'

export class RangeDigest {
  readonly #range: { start: number; next: number }
  set: SetDigest

  constructor(private readonly tables: Tables) {
    this.#range = tables.state({ start: 0, next: 0 })
    this.set = new SetDigest(tables.group('set').leaves())
  }

  get start(): number {
    return this.#range.start
  }

  /** The position of the first batch that is not in the range yet. */
  get next(): number {
    return this.#range.next
  }

  /** Extends the range by one batch, with the element that stands for it, if any. */
  add(element: Id | undefined): void {
    if (element !== undefined) this.set.add(element)
    this.#range.next++
  }

  /** Starts again with an empty range at a position. */
  startAt(position: number): void {
    Object.assign(this.#range, { start: position, next: position })
    this.tables.group('set').drop()
    this.set = new SetDigest(this.tables.group('set').leaves())
  }
}
