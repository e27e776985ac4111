/**
 * Executes an operation of the document store and returns its receipt. All versions of the store
 * share these rules.
 */
import { ReceiptText } from '../../base/receipt-text.js'
import { applyChange, type DocumentChange, type Entry, entryAt, showExpiry } from './apply-document-change.js'
import { DISCARDED } from './discard-deleted-documents.js'
import type { Receipt } from './state-machine.js'

/** One change, or several changes that take effect together. */
export type DocumentOperation = DocumentChange | { op: 'all'; changes: readonly DocumentChange[] }

/** The entries of the documents, by id. */
export interface DocumentEntries {
  get(id: string): Entry | undefined
  set(id: string, entry: Entry): void
}

/**
 * Applies an operation, or changes nothing if it fails. `time` is the transaction's time in Unix
 * seconds, which is a whole number unless `hasMilliseconds` is set.
 */
export function applyDocumentOperation(
  documents: DocumentEntries,
  operation: DocumentOperation,
  time: number,
  hasMilliseconds = false,
): Receipt {
  if (operation.op === 'all') return applyAll(documents, operation.changes, time, hasMilliseconds)
  const { id } = operation
  const entry = applyChangeIn(documents, operation, entryAt(documents.get(id), time), time)
  if (typeof entry === 'string') return { ok: false, reason: entry }
  documents.set(id, entry)
  if (typeof entry.expires === 'number') return { ok: true, result: receiptEntry(id, entry, hasMilliseconds) }
  const { version } = entry
  // An id has no character that needs an escape.
  return ReceiptText.attach<Receipt>(
    { ok: true, result: { id, version } },
    `{"ok":true,"result":{"id":"${id}","version":${version}}}`,
  )
}

function applyAll(
  documents: DocumentEntries,
  changes: readonly DocumentChange[],
  time: number,
  hasMilliseconds: boolean,
): Receipt {
  const after = new Map<string, Entry>()
  for (const change of changes) {
    const { id } = change
    const before = after.get(id) ?? entryAt(documents.get(id), time)
    const entry = applyChangeIn(documents, change, before, time)
    if (typeof entry === 'string') return { ok: false, reason: entry }
    if (entry !== before) after.set(id, entry)
  }
  for (const [id, entry] of after) documents.set(id, entry)
  return { ok: true, result: { documents: [...after].map(([id, entry]) => receiptEntry(id, entry, hasMilliseconds)) } }
}

/** Like `applyChange`, but a document without an entry starts above all discarded versions. */
function applyChangeIn(
  documents: DocumentEntries,
  change: DocumentChange,
  before: Entry,
  time: number,
): Entry | string {
  const after = applyChange(change, before, time)
  if (typeof after === 'string' || after === before || before.version > 0) return after
  return { ...after, version: after.version + (documents.get(DISCARDED)?.version ?? 0) }
}

/** Describes a changed document for a receipt. */
function receiptEntry(id: string, entry: Entry, hasMilliseconds: boolean): object {
  return { id, version: entry.version, ...showExpiry(entry, hasMilliseconds) }
}
