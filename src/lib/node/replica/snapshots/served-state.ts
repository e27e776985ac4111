/** The second section of a snapshot that a signer serves: the state of its state machine. */
import { concat } from '../../../base/bytes.js'
import { dropOldest, getOrAdd } from '../../../base/collections.js'
import { invariant } from '../../../base/errors.js'
import { encodeEntries } from '../../../protocol/machines/keyed-state-snapshot.js'
import { LIMITS } from '../../../protocol/model/protocol-limits.js'
import type { TemporaryFile } from '../../../protocol/state-sync/frames.js'
import type { DurableValueStore, ValueView } from '../../storage/value-store.js'

export interface ServedState {
  readonly length: number
  /** Returns a range of the state, or no bytes if the range cannot be served. */
  slice(from: number, to: number): Uint8Array | Promise<Uint8Array>
  close: TemporaryFile['close']
}

/** The current and the next range of two downloads. */
const CACHED_RANGES = 4

/** Encodes a keyed state on demand from a view of the value store, so it needs no copy. */
export class ServedValues implements ServedState {
  readonly length: number
  readonly #view: ValueView
  /**
   * For the end of each range that was read, the last key before it that ends a group of entries,
   * and the offset after that key's value. A range must start at one of these ends.
   */
  readonly #bookmarks = new Map([[0, { after: '', offset: 0 }]])
  readonly #ranges = new Map<string, Promise<Uint8Array>>()

  /** The state has the committed values at this call. */
  constructor(values: DurableValueStore) {
    this.#view = values.view()
    this.length = values.snapshotBytes
  }

  /** Also starts to read the next part, which takes a busy signer many turns of its event loop. */
  async slice(from: number, to: number): Promise<Uint8Array> {
    const bytes = await this.#cached(from, to)
    if (bytes && to < this.length) this.#cached(to, Math.min(this.length, to + LIMITS.partBytes))?.catch(() => {})
    return bytes ?? new Uint8Array()
  }

  #cached(from: number, to: number): Promise<Uint8Array> | undefined {
    const start = this.#bookmarks.get(from)
    const range = start && getOrAdd(this.#ranges, `${from}-${to}`, () => this.#read(start, from, to))
    dropOldest(this.#ranges, CACHED_RANGES)
    return range
  }

  async #read(start: { after: string; offset: number }, from: number, to: number): Promise<Uint8Array> {
    const pieces: Uint8Array[] = []
    let [bookmark, offset] = [start, start.offset]
    for await (const group of this.#view.entries({ prefix: '', after: start.after })) {
      const [last, piece] = [group.at(-1), encodeEntries(group)]
      pieces.push(piece)
      offset += piece.length
      if (last && offset <= to) bookmark = { after: last[0], offset }
      if (offset >= to) break
    }
    invariant(offset >= to, 'a value store knows the size of its values')
    this.#bookmarks.set(to, bookmark)
    return concat(...pieces).subarray(from - start.offset, to - start.offset)
  }

  close(): Promise<void> {
    return this.#view.close().catch(() => {})
  }
}
