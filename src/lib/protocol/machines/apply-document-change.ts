/**
 * Applies one change to one document: its stored text, its version and its expiry. `documents.ts`
 * defines the operations.
 */
import { utf8, utf8Length } from '../../base/bytes.js'
import { canonicalJson, type Json } from '../../base/canonical-json.js'
import { type Codec, checked, nullable, object, rejectValue, text, uint } from '../../base/codec.js'
import { MusigError, unreachable } from '../../base/errors.js'
import { parseExactly } from '../../base/json-depth.js'
import { LIMITS } from '../model/protocol-limits.js'
import { readJson } from './deterministic-json.js'
import { mergePatch } from './json-merge-patch.js'

/** The maximum size of a document's canonical JSON text, in bytes. */
export const MAX_DOCUMENT_BYTES = LIMITS.payloadBytes

/** A stored document. */
export interface Entry {
  version: number
  /**
   * The document's canonical JSON text, or null if it was deleted. The entry remains to keep its
   * version.
   */
  text: string | null
  /**
   * The Unix time in seconds from which the document counts as deleted, or null if it never
   * expires. From state machine version 6 on, it has up to three decimals.
   */
  expires?: number | null
}

/**
 * A change to one document. With `version`, the transaction fails unless the document has that
 * version. `seconds` is the document's time to live, measured by batch timestamps. Without it, a
 * patch keeps the current expiry and any other change removes the expiry.
 */
export type DocumentChange =
  | { op: 'create'; id: string; document: Json; seconds?: number | null }
  | { op: 'update' | 'put'; id: string; document: Json; version?: number | null; seconds?: number | null }
  | { op: 'patch'; id: string; patch: Json; version?: number | null; seconds?: number | null }
  | { op: 'delete'; id: string; version?: number | null }
  | { op: 'expect'; id: string; version: number }

const canonicalText = nullable(
  checked(text(MAX_DOCUMENT_BYTES), (value, path) => isCanonical(value) || rejectValue(path, 'not canonical JSON')),
)

/** The codec of entries in state machine version 1, whose documents do not expire. */
export const entryCodecV1: Codec<Entry> = object({ version: uint(), text: canonicalText })
export const expiringEntryCodec: Codec<Entry> = object({
  version: uint(),
  text: canonicalText,
  expires: nullable(uint()),
})

/**
 * Whether a text is canonical JSON. A number that loses precision when parsed makes it
 * non-canonical.
 */
function isCanonical(value: string): boolean {
  try {
    return canonicalJson(readJson(utf8(value))) === value
  } catch (error) {
    if (error instanceof MusigError && error.code === 'BAD_ENCODING') return false
    throw error
  }
}

/**
 * Returns a document's entry as of a Unix time in seconds. Expiry increments the version, so that
 * no version has two contents.
 */
export function entryAt(entry: Entry | undefined, time: number): Entry {
  if (!entry) return { version: 0, text: null }
  const { version, text, expires } = entry
  return text !== null && typeof expires === 'number' && expires <= time ? { version: version + 1, text: null } : entry
}

/** An expiry time as receipts and queries show it. */
export interface ShownExpiry {
  /** In Unix seconds, rounded up. */
  expires?: number
  /** In Unix milliseconds, from state machine version 6 on. */
  expiresMs?: number
}

export function showExpiry({ expires }: Entry, hasMilliseconds: boolean): ShownExpiry {
  if (typeof expires !== 'number') return {}
  return hasMilliseconds ? { expires: Math.ceil(expires), expiresMs: Math.round(expires * 1000) } : { expires }
}

/**
 * Returns a document's entry after a change, or the reason why the change fails. `time` is the
 * transaction's time in Unix seconds.
 */
export function applyChange(change: DocumentChange, entry: Entry, time: number): Entry | string {
  const { op, id } = change
  const { version, text } = entry
  if (op === 'expect') return version === change.version ? entry : versionMismatch(id, version, change.version)
  if (op === 'create' && text !== null) return `document ${id} exists already, at version ${version}`
  const wanted = op === 'create' ? null : (change.version ?? null)
  if (text === null && op !== 'create' && (op !== 'put' || wanted !== null)) return `there is no document ${id}`
  if (wanted !== null && wanted !== version) return versionMismatch(id, version, wanted)
  const next = nextText(change, text)
  if (next !== null && utf8Length(next) > MAX_DOCUMENT_BYTES)
    return `document ${id} would be larger than ${MAX_DOCUMENT_BYTES} bytes`
  return { version: version + 1, text: next, expires: nextExpiry(change, entry, time) }
}

function versionMismatch(id: string, version: number, wanted: number): string {
  return `document ${id} is at version ${version}, not ${wanted}`
}

/** Returns a document's canonical text after a change, or null after a deletion. */
function nextText(change: Exclude<DocumentChange, { op: 'expect' }>, text: string | null): string | null {
  switch (change.op) {
    case 'create':
    case 'update':
    case 'put':
      return canonicalJson(change.document)
    case 'patch':
      return canonicalJson(mergePatch(text === null ? undefined : parseExactly(text), change.patch))
    case 'delete':
      return null
    default:
      return unreachable(change)
  }
}

function nextExpiry(
  change: Exclude<DocumentChange, { op: 'expect' }>,
  { expires }: Entry,
  time: number,
): number | null {
  if (change.op === 'delete') return null
  const { op, seconds } = change
  // A sum of fractions would not be exact, so they are added as milliseconds.
  if (typeof seconds === 'number')
    return Number.isInteger(time) ? time + seconds : (Math.round(time * 1000) + seconds * 1000) / 1000
  return op === 'patch' ? (expires ?? null) : null
}
