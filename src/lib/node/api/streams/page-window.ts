/** The first entries of a range, which follow the commits without reading the disk again. */
import { compareText } from '../../../base/bytes.js'
import { MusigError } from '../../../base/errors.js'
import {
  lengthOfEntries,
  PAGE_LIMITS,
  type PageChange,
  type PageEntry,
  withChanges,
} from '../../../protocol/contract/watched-page.js'
import type { KeyRange } from '../../../protocol/machines/keyed-state-machine.js'
import { isIn } from '../../execution/keyed/read-consistent-entries.js'

/** The entries that are kept behind a page, so that a deletion seldom needs the disk. */
const SPARE_ENTRIES = 8

export type PageRange = KeyRange & { limit: number }

export class PageWindow {
  /** The entries that the application's query would get. */
  shown: readonly PageEntry[] = []
  /** The number of characters that it keeps in memory. */
  length = 0
  /** `shown` and the spare entries. `hasMore` says that the range may go on behind them. */
  #held: { entries: PageEntry[]; hasMore: boolean } | undefined

  constructor(readonly range: PageRange) {}

  get needsLoad(): boolean {
    return this.#held === undefined
  }

  /** Says that some commits were missed. */
  invalidate(): void {
    this.#held = undefined
  }

  /** Reads the entries again, and returns what has changed in `shown`. Throws if they are too large. */
  async load(read: (range: KeyRange) => AsyncIterable<readonly PageEntry[]>): Promise<PageChange[]> {
    const limit = this.range.limit + SPARE_ENTRIES
    const entries: PageEntry[] = []
    for await (const group of read({ ...this.range, limit })) {
      entries.push(...group)
      if (lengthOfEntries(entries) > PAGE_LIMITS.characters) return this.#hold(entries, true)
    }
    return this.#hold(entries, entries.length === limit)
  }

  /** Like `load`, for the changes of one batch. Returns none if the entries must be read again. */
  apply(changes: readonly PageChange[]): PageChange[] {
    if (!this.#held) return []
    const { entries, hasMore } = this.#held
    const last = hasMore ? entries.at(-1)?.[0] : undefined
    const inside = changes.filter(([key]) => isIn(this.range, key) && (!last || compareText(key, last) <= 0))
    if (inside.length === 0) return []
    const changed = withChanges(entries, inside)
    if (!hasMore || changed.length >= this.range.limit) return this.#hold(changed, hasMore)
    this.invalidate()
    return []
  }

  #hold(all: readonly PageEntry[], hasMore: boolean): PageChange[] {
    const shown = all.slice(0, this.range.limit)
    if (lengthOfEntries(shown) > PAGE_LIMITS.characters) throw new MusigError('UNSUPPORTED', 'the page is too large')
    // A spare entry may be hidden, so its size must not decide whether the page is refused.
    const withSpare = all.slice(0, this.range.limit + SPARE_ENTRIES)
    const entries = lengthOfEntries(withSpare) > PAGE_LIMITS.characters ? shown : withSpare
    this.#held = { entries, hasMore: hasMore || entries.length < all.length }
    this.length = lengthOfEntries(entries)
    const gone = new Map(this.shown)
    const step: PageChange[] = shown.filter(([key, text]) => gone.get(key) !== text)
    for (const [key] of shown) gone.delete(key)
    for (const key of gone.keys()) step.push([key, null])
    this.shown = shown
    return step
  }
}
