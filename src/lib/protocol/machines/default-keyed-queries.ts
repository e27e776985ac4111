/**
 * The queries that every keyed state machine answers without code of its own
 * (reference/state-machines.md, *Queries*): `KEY` returns a value, and `PREFIX*` returns a page of
 * entries.
 */
import type { Json } from '../../base/canonical-json.js'
import { parseJson } from '../../base/json-depth.js'
import type { EntryReader, QueryReads } from './keyed-application.js'
import { isStorableKey } from './stored-values.js'

/** The number of entries in a page, and the number of characters after which none is added. */
const PAGE = { entries: 1000, characters: 1024 * 1024 }

/** `PREFIX*` is the first page of a listing, and `PREFIX*,KEY` is the page that follows a key. */
const LISTING = /^(.*?)\*(?:,(.+))?$/s

/** Returns what a path reads by default. */
export function defaultKeysOf(path: string): QueryReads {
  const [, prefix, after] = LISTING.exec(path) ?? []
  if (prefix === undefined) return isStorableKey(path) ? [path] : []
  // One more entry shows whether there is a next page.
  return { prefix, ...(after !== undefined && { after }), limit: PAGE.entries + 1 }
}

/** Starts the default query of a path, which receives the entries of `defaultKeysOf(path)`. */
export function startDefaultQuery(path: string): EntryReader<unknown> {
  const [, prefix] = LISTING.exec(path) ?? []
  if (prefix !== undefined) return startListing(prefix)
  let found: Json | undefined
  return {
    add(_key, value) {
      found = parseJson(value)
      return false
    },
    finish: () => found,
  }
}

function startListing(prefix: string): EntryReader<unknown> {
  const entries: { key: string; value: string }[] = []
  let characters = 0
  let next: string | null = null
  return {
    add(key, value) {
      if (entries.length === PAGE.entries || characters > PAGE.characters) {
        next = `${prefix}*,${entries.at(-1)?.key}`
        return false
      }
      entries.push({ key, value })
      characters += value.length
      return true
    },
    // A read may wait between two entries, and parsed values take far more memory than their text.
    finish: () => ({ entries: entries.map(({ key, value }) => ({ key, value: parseJson(value) })), next }),
  }
}
