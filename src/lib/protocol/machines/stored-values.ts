/**
 * Converts the values of keyed state machines to the canonical JSON text (RFC 8785) that is stored
 * and hashed. A value that JSON would silently change, such as `NaN` or a `Map`, is an error.
 */
import { shorten, utf8Length } from '../../base/bytes.js'
import { parseJson } from '../../base/json-depth.js'
import { isNfc } from '../../base/nfc.js'
import { LIMITS } from '../model/protocol-limits.js'

/** The maximum size of one value as canonical JSON, in bytes. */
export const MAX_VALUE_BYTES = 1024 * 1024
/** The maximum total size of the values that one transaction writes, in bytes. */
export const MAX_WRITTEN_BYTES = 4 * MAX_VALUE_BYTES
/** The maximum nesting depth of a value. The engine's own limit differs between nodes. */
export const MAX_VALUE_DEPTH = 100

/** Matches half of a surrogate pair, which has no encoding in UTF-8. */
export const LONE_SURROGATE = /\p{Surrogate}/u
/** Matches printable ASCII that needs no escapes. */
const UNESCAPED = /^[ !#-[\]-~]*$/

/** Stands for a value whose canonical text the sandbox's host has already written. */
export class CanonicalText {
  constructor(readonly text: string) {}
}

/**
 * Returns the canonical text of a value, without fields that are undefined. Throws a `TypeError` if
 * the value is not JSON or is nested too deeply. The caller checks the size. With `callsToJson`,
 * an object is stored as its method `toJSON` describes it, as in a receipt.
 */
export function toStoredText(value: unknown, callsToJson = false): string {
  if (value instanceof CanonicalText) return value.text
  const convert: Convert = callsToJson ? jsonFormOf : (item) => item
  return textOf(convert(value, ''), convert, 0)
}

type Convert = (value: unknown, name: string | number) => unknown

/** A `Date` and a `Buffer` also have `toJSON`, but remain errors. */
function jsonFormOf(value: unknown, name: string | number): unknown {
  if (typeof value !== 'object' || value === null) return value
  const { toJSON } = value as { toJSON?: unknown }
  if (typeof toJSON !== 'function') return value
  return Array.isArray(value) || classOf(value) === 'Object' ? toJSON.call(value, String(name)) : value
}

function classOf(value: object): string {
  const tag = Object.prototype.toString.call(value)
  return tag === '[object Object]' ? 'Object' : tag.slice('[object '.length, -1)
}

function textOf(value: unknown, convert: Convert, depth: number): string {
  if (typeof value === 'string') return quote(value)
  if (value === null || typeof value === 'boolean' || Number.isFinite(value)) return String(value)
  if (typeof value !== 'object')
    return rejectPart(typeof value === 'number' ? String(value) : `a ${typeof value} value`)
  if (depth === MAX_VALUE_DEPTH) return rejectPart(`more than ${MAX_VALUE_DEPTH} levels of nesting`)
  if (Array.isArray(value))
    return `[${Array.from(value, (item, i) => textOf(convert(item, i), convert, depth + 1)).join(',')}]`
  if (classOf(value) !== 'Object') return rejectPart(`an object of the class ${classOf(value)}`)
  let fields = ''
  for (const name of Object.keys(value).sort()) {
    const item = convert(Reflect.get(value, name), name)
    if (item !== undefined) fields += `${fields && ','}${quote(name)}:${textOf(item, convert, depth + 1)}`
  }
  return `{${fields}}`
}

function quote(text: string): string {
  return quoteIfValid(text) ?? rejectPart('text with half a surrogate pair')
}

/** Returns a text as JSON, or undefined if it has half a surrogate pair. */
export function quoteIfValid(text: string): string | undefined {
  if (UNESCAPED.test(text)) return `"${text}"`
  return LONE_SURROGATE.test(text) ? undefined : JSON.stringify(text)
}

function rejectPart(part: string): never {
  throw new NotJson(part)
}

/** Its message can end up in a receipt. An application sees it as an ordinary `TypeError`. */
export class NotJson extends TypeError {
  readonly #part: string

  constructor(part: string) {
    super(`a stored value must be JSON, and cannot contain ${part}`)
    this.#part = part
  }

  get part(): string {
    return this.#part
  }
}

/** Whether a text has more than `maxBytes` bytes in UTF-8. Short texts are not measured. */
export function exceedsBytes(text: string, maxBytes: number): boolean {
  return text.length > maxBytes || (text.length * 3 > maxBytes && utf8Length(text) > maxBytes)
}

/**
 * Whether a transaction could declare this key, and a message can carry it. A key with a leading
 * byte order mark can only come from a migration or an import.
 */
export function isDependencyKey(key: unknown): key is string {
  return isStorableKey(key) && !key.startsWith('\ufeff')
}

/** Whether a state can have this key. */
export function isStorableKey(key: unknown): key is string {
  if (typeof key !== 'string' || key === '' || LONE_SURROGATE.test(key)) return false
  return !exceedsBytes(key, LIMITS.keyBytes) && isNfc(key)
}

/** Returns why an entry from outside, such as an imported one, cannot be stored, or undefined. */
export function validateStoredEntry(key: string, text: string): string | undefined {
  if (!isStorableKey(key)) return `“${shorten(key)}” is not a key of 1 to ${LIMITS.keyBytes} bytes in NFC`
  if (exceedsBytes(text, MAX_VALUE_BYTES)) return `the value of “${key}” has more than ${MAX_VALUE_BYTES} bytes`
  if (text === 'null') return `the value of “${key}” is null, which stands for no value`
  return isCanonical(text) ? undefined : `the value of “${key}” is not canonical JSON`
}

function isCanonical(text: string): boolean {
  try {
    return toStoredText(parseJson(text)) === text
  } catch {
    return false
  }
}
