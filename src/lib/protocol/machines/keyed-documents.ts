/**
 * The document store as a keyed state machine, from version 5 on. The key `doc:ID` has the value
 * `{"document":JSON,"expires":TIME,"version":N}`, where `expires` may be null and a deleted
 * document lacks `document`. TIME is in Unix seconds, with up to three decimals in version 6.
 * `json-document-store.ts` has the operations.
 */
import { fromJson } from '../../base/codec.js'
import { type Entry, expiringEntryCodec } from './apply-document-change.js'
import { applyDocumentOperation, type DocumentEntries } from './apply-document-operation.js'
import { DISCARDED, Discarding } from './discard-deleted-documents.js'
import { startDocumentQuery } from './document-queries.js'
import { checkAdmission, documentKey, readDocumentOperation } from './json-document-store.js'
import { failedResult, isKeyRange, type KeyedApplication, NO_WRITES } from './keyed-application.js'
import type { StoredValue } from './keyed-state-machine.js'
import { EMPTY_RECEIPT, isEmptyTransaction } from './no-op-transaction.js'

const PREFIX = documentKey('')
const DOCUMENT_FIELD = '{"document":'

/** Version 5, which takes the time from batches' timestamps and ignores expiry in queries. */
export const keyedDocuments: KeyedApplication = createKeyedDocuments(false)
/** Version 6, for clusters with a time bound: milliseconds, and queries that show expiry. */
export const timedDocuments: KeyedApplication = createKeyedDocuments(true)

function createKeyedDocuments(hasMilliseconds: boolean): KeyedApplication {
  return {
    check(transaction) {
      const parsed = isEmptyTransaction(transaction) ? undefined : readDocumentOperation(transaction)
      return typeof parsed === 'string' ? parsed : undefined
    },
    objection: checkAdmission,

    apply(transaction, { time = 0, timeMs = 0 }, read) {
      if (isEmptyTransaction(transaction)) return { receipt: EMPTY_RECEIPT, writes: NO_WRITES }
      const parsed = readDocumentOperation(transaction)
      if (typeof parsed === 'string') return failedResult(parsed)
      const writes = new Map<string, string>()
      // A lone key is that of the document. Maps have hashed it already, unlike a new text.
      const { deps } = transaction
      const keyOf = (id: string) => (deps.length === 1 && id !== DISCARDED ? (deps[0] as string) : documentKey(id))
      const documents: DocumentEntries = {
        get(id) {
          const stored = read(keyOf(id))
          return stored === undefined ? undefined : decodeEntry(stored)
        },
        set: (id, entry) => writes.set(keyOf(id), encodeEntry(entry)),
      }
      const seconds = hasMilliseconds ? timeMs / 1000 : time
      return { receipt: applyDocumentOperation(documents, parsed.operation, seconds, hasMilliseconds), writes }
    },

    keysOf(path) {
      const { reads } = startDocumentQuery(path)
      if (!isKeyRange(reads)) return reads.map(documentKey)
      return { ...reads, prefix: documentKey(reads.prefix), after: documentKey(reads.after ?? '') }
    },

    startQuery(path, timeMs = 0) {
      const { add, finish } = startDocumentQuery(path, hasMilliseconds ? timeMs / 1000 : undefined)
      return { add: (key, value) => add(key.slice(PREFIX.length), decodeEntry(value)), finish }
    },

    startGarbageCollection(time) {
      const discarding = new Discarding(time)
      const writes = new Map<string, StoredValue>()
      return {
        add(key, value) {
          if (discarding.discards(decodeEntry(value))) writes.set(key, undefined)
          return true
        },
        finish() {
          const { summary } = discarding
          return summary ? writes.set(documentKey(DISCARDED), encodeEntry(summary)) : writes
        },
      }
    },

    validateEntry: (key, value) =>
      key.startsWith(PREFIX) && isEntry(value, hasMilliseconds ? 1000 : 1)
        ? undefined
        : `the value of “${key}” is not an entry of the document store`,
  }
}

function encodeEntry({ text, expires = null, version }: Entry): string {
  return `${text === null ? '{' : `${DOCUMENT_FIELD}${text},`}"expires":${expires},"version":${version}}`
}

/** Uses the fixed layout of the text, because most changes need not parse the document. */
function decodeEntry(stored: string): Entry {
  const at = stored.lastIndexOf('"expires":')
  const comma = stored.lastIndexOf(',')
  const expires = stored.slice(at + '"expires":'.length, comma)
  return {
    version: Number(stored.slice(comma + ',"version":'.length, -1)),
    text: at === 1 ? null : stored.slice(DOCUMENT_FIELD.length, at - 1),
    expires: expires === 'null' ? null : Number(expires),
  }
}

/** `unitsPerSecond` is the resolution that an expiry time may have. */
function isEntry(stored: string, unitsPerSecond: number): boolean {
  try {
    const { expires: seconds = null, ...rest } = decodeEntry(stored)
    const units = seconds === null ? null : Math.round(seconds * unitsPerSecond)
    const entry = fromJson(expiringEntryCodec, { ...rest, expires: units }, 'entry')
    return encodeEntry({ ...entry, expires: units === null ? null : units / unitsPerSecond }) === stored
  } catch {
    return false
  }
}
