/**
 * Discards the entries of deleted and expired documents under retention (protocol/retention.md,
 * *Deleted documents*). Such an entry exists so that a version is never reused. One number, the
 * highest discarded version, does the same for all of them: new documents start above it.
 */
import { type Codec, checked, fromJson, text } from '../../base/codec.js'
import { type Entry, entryAt } from './apply-document-change.js'
import { name } from './parse-operation-payloads.js'
import type { Table } from './table.js'

/**
 * The highest discarded version is stored as a deleted document with this id, which no client can
 * use. The entry is absent until a document has been discarded.
 */
export const DISCARDED = ''

/** The codec of the ids in a table of documents. */
export const storedIdCodec: Codec<string> = checked(
  text(100),
  (id, path) => id === DISCARDED || fromJson(name, id, path),
)

/** Selects the documents that are deleted, or expired at a Unix time in seconds. */
export class Discarding {
  #highest = 0

  constructor(private readonly time: number) {}

  /** Whether an entry is discarded. Call this for every entry, including that of `DISCARDED`. */
  discards(stored: Entry): boolean {
    const { version, text } = entryAt(stored, this.time)
    if (text === null) this.#highest = Math.max(this.#highest, version)
    return text === null
  }

  /** The new entry of `DISCARDED`, or undefined if no document has ever been discarded. */
  get summary(): Entry | undefined {
    return this.#highest > 0 ? { version: this.#highest, text: null, expires: null } : undefined
  }
}

/** Discards all documents of a table that are deleted, or expired at a Unix time in seconds. */
export function discardDeleted(documents: Table<Entry>, time: number): void {
  const discarding = new Discarding(time)
  documents.deleteWhere((stored) => discarding.discards(stored))
  const { summary } = discarding
  if (summary) documents.set(DISCARDED, summary)
}
