/** The messages of a watch of pages, and what their steps mean (protocol/watches.md, *Pages*). */
import { compareText } from '../../base/bytes.js'

/** The most entries and characters of a page. The steps of one message have as many characters. */
export const PAGE_LIMITS = { entries: 201, characters: 128 * 1024, steps: 64 } as const

export type PageEntry = readonly [key: string, text: string]
/** Null removes the key from the page. */
export type PageChange = readonly [key: string, text: string | null]

/** A message of a watch of pages. */
export interface PageUpdate {
  /** The query path of the page. */
  page: string
  /** Whether the steps begin with an empty page, and not with the last one that was sent. */
  isWhole?: true
  /**
   * Each step lists keys with their stored JSON, or with null if they leave the page. Null means
   * that the node sends this page no more, so that the client needs hints or another node.
   */
  steps: (readonly PageChange[])[] | null
}

/** Returns a changed copy of entries that are sorted by their keys. */
export function withChanges(entries: readonly PageEntry[], changes: readonly PageChange[]): PageEntry[] {
  const changed = [...entries]
  for (const [key, text] of changes) {
    let at = 0
    for (let end = changed.length; at < end; ) {
      const middle = (at + end) >> 1
      if (compareText((changed[middle] as PageEntry)[0], key) < 0) at = middle + 1
      else end = middle
    }
    const replaced = changed[at]?.[0] === key ? 1 : 0
    if (text === null) changed.splice(at, replaced)
    else changed.splice(at, replaced, [key, text])
  }
  return changed
}

export function lengthOfEntries(entries: readonly PageChange[]): number {
  return entries.reduce((sum, entry) => sum + entry[0].length + (entry[1]?.length ?? 0), 0)
}
