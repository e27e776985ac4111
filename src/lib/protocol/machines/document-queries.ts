/**
 * Answers queries of the document store: one document, several documents from one consistent state,
 * all documents with an id prefix, and the versions of deleted documents.
 */

import { parseJson } from '../../base/json-depth.js'
import { type Entry, entryAt, type ShownExpiry, showExpiry } from './apply-document-change.js'
import type { Json } from './deterministic-json.js'
import { type EntryReader, isKeyRange, type QueryReads } from './keyed-application.js'
import type { Table } from './table.js'

/** A document in a query result. */
interface DocumentResult extends ShownExpiry {
  id: string
  version: number
  /** The document's content. It is absent if the document was deleted or never existed. */
  document?: Json
  /** Set if the document counts as deleted because it has expired. */
  expired?: true
}

/** An entry as a query sees it. */
interface ReadEntry extends Pick<Entry, 'version' | 'text'> {
  expiry?: ShownExpiry | { expired: true }
}

type ReadEntryQuery = EntryReader<unknown, ReadEntry> & Pick<DocumentQuery, 'reads'>

/**
 * One page of documents, all from the same state. `next` is the query path of the next page, or
 * null.
 */
interface Page {
  documents: DocumentResult[]
  next: string | null
}

/**
 * The limits of one page: the number of documents, the number of characters after which no document
 * is added, and the number of ids that a listing examines, including those of deleted documents.
 */
const PAGE = { documents: 1000, characters: 1024 * 1024, ids: 10_000 }

const NO_ENTRY: ReadEntry = { version: 0, text: null }

/** A query in progress. `reads` holds document ids, not dependency keys. */
export interface DocumentQuery extends EntryReader<unknown, Entry> {
  reads: QueryReads
}

/** The entries that a query has found, by id. */
type Found = ReadonlyMap<string, ReadEntry>

/** Returns the result of a query on a table, or undefined if the path has no value. */
export function queryDocuments(documents: Table<Entry>, path: string): unknown {
  const { reads, add, finish } = startDocumentQuery(path)
  for (const id of isKeyRange(reads) ? documents.keysBeginningWith(reads.prefix, reads.after) : reads) {
    const entry = documents.get(id)
    if (entry && !add(id, entry)) break
  }
  return finish()
}

/**
 * Starts a query. From state machine version 6 on, it has a `time` in Unix seconds, and shows an
 * expired document as a transaction at that time would find it.
 */
export function startDocumentQuery(path: string, time?: number): DocumentQuery {
  const { reads, add, finish } = startQuery(path)
  return { reads, add: (id, entry) => add(id, readEntry(entry, time)), finish }
}

function readEntry(stored: Entry, time: number | undefined): ReadEntry {
  const entry = time === undefined ? stored : entryAt(stored, time)
  const { version, text } = entry
  return { version, text, expiry: entry === stored ? showExpiry(entry, time !== undefined) : { expired: true } }
}

function startQuery(path: string): ReadEntryQuery {
  if (path === 'documents') return startCount()
  const at = path.indexOf(':')
  const [kind, rest] = [path.slice(0, at), path.slice(at + 1)]
  switch (at < 0 ? undefined : kind) {
    case 'doc': {
      // Ids cannot contain commas, so a comma separates several ids.
      if (rest.includes(',')) {
        const ids = rest.split(',').filter((id) => id !== '')
        return startLookup(ids, (found) => listByIds(found, ids))
      }
      return startLookup([rest], (found) => {
        const shown = documentResult(rest, found.get(rest))
        return 'document' in shown ? shown : undefined
      })
    }
    case 'docs': {
      const [prefix = '', after = ''] = rest.split(',')
      return startListing(prefix, after)
    }
    case 'version':
      return startLookup([rest], (found) => {
        const { version, text, expiry } = found.get(rest) ?? NO_ENTRY
        return { id: rest, version, exists: text !== null, ...(expiry && 'expired' in expiry && expiry) }
      })
    default:
      return startLookup([], () => undefined)
  }
}

function startCount(): ReadEntryQuery {
  let count = 0
  return {
    reads: { prefix: '' },
    add(_id, { text }) {
      if (text !== null) count++
      return true
    },
    finish: () => ({ count }),
  }
}

/** Collects the entries with these ids, as far as one page can show them. */
function startLookup(ids: readonly string[], answer: (found: Found) => unknown): ReadEntryQuery {
  const found = new Map<string, ReadEntry>()
  let characters = 0
  return {
    reads: [...new Set(ids.slice(0, PAGE.documents))],
    add(id, entry) {
      found.set(id, entry)
      characters += entry.text?.length ?? 0
      return characters <= PAGE.characters
    },
    finish: () => answer(found),
  }
}

function documentResult(id: string, { version, text, expiry } = NO_ENTRY): DocumentResult {
  return { id, version, ...(text !== null && { document: parseJson(text) }), ...expiry }
}

/** Returns the documents with these ids, including entries for missing ones. */
function listByIds(found: Found, ids: readonly string[]): Page {
  const shown: DocumentResult[] = []
  let characters = 0
  for (const id of ids) {
    if (shown.length === PAGE.documents || characters > PAGE.characters)
      return { documents: shown, next: `doc:${ids.slice(shown.length).join()},` }
    shown.push(documentResult(id, found.get(id)))
    characters += found.get(id)?.text?.length ?? 0
  }
  return { documents: shown, next: null }
}

/** Lists the existing documents whose ids start with a prefix and follow `after`, in id order. */
function startListing(prefix: string, after: string): ReadEntryQuery {
  // A read may wait between two entries, and parsed documents take far more memory than their text.
  const found: [id: string, entry: Entry][] = []
  let next: string | null = null
  let [characters, examined, last] = [0, 0, '']
  return {
    // One more id shows whether there is a next page.
    reads: { prefix, after, limit: PAGE.ids + 1 },
    add(id, entry) {
      if (found.length === PAGE.documents || characters > PAGE.characters || examined === PAGE.ids) {
        next = `docs:${prefix},${last}`
        return false
      }
      if (entry.text !== null) found.push([id, entry])
      characters += entry.text?.length ?? 0
      examined++
      last = id
      return true
    },
    finish: (): Page => ({ documents: found.map(([id, entry]) => documentResult(id, entry)), next }),
  }
}
