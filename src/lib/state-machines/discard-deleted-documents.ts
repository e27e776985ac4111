/**
 * Discards the entries of deleted and expired documents under retention (protocol/retention.md,
 * *Deleted documents*). Such an entry exists so that a version is never reused. One number, the
 * highest discarded version, does the same for all of them: new documents start above it.
 */
import { type Codec, checked, fromJson, text } from '../base/codec.js'
import { applyChange, type DocumentChange, type Entry, entryAt } from './apply-document-change.js'
import type { Table } from './key-value-table-with-digest.js'
import { name } from './parse-operation-payloads.js'

/**
 * The highest discarded version is stored as a deleted document with this id, which no client can
 * use. The entry is absent until a document has been discarded.
 */
const DISCARDED = ''

/** The codec of the ids in a table of documents. */
export const storedIdCodec: Codec<string> = checked(
  text(100),
  (id, path) => id === DISCARDED || fromJson(name, id, path),
)

/** Discards all documents that are deleted, or expired at a Unix time in seconds. */
export function discardDeleted(documents: Table<Entry>, time: number): void {
  let highest = 0
  documents.deleteWhere((stored) => {
    const { version, text } = entryAt(stored, time)
    if (text === null) highest = Math.max(highest, version)
    return text === null
  })
  if (highest > 0) documents.set(DISCARDED, { version: highest, text: null, expires: null })
}

/** Like `applyChange`, but a document without an entry starts above all discarded versions. */
export function applyChangeIn(
  documents: Table<Entry>,
  change: DocumentChange,
  before: Entry,
  time: number,
): Entry | string {
  const after = applyChange(change, before, time)
  if (typeof after === 'string' || after === before || before.version > 0) return after
  return { ...after, version: after.version + (documents.get(DISCARDED)?.version ?? 0) }
}
