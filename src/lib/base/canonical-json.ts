/** Canonical JSON (RFC 8785): equal values are always serialized to the same text. */
import { parseExactly } from './json-depth.js'

/** A JSON value. */
export type Json = null | boolean | number | string | Json[] | { [key: string]: Json }

/** The canonical text of a value (RFC 8785: no spaces, keys sorted by UTF-16 units). */
export function canonicalJson(value: Json): string {
  const plain = plainText(value, MAX_QUICK_DEPTH)
  if (plain !== undefined) return plain
  // Parsing the output of JSON.stringify drops what JSON cannot hold, such as undefined fields.
  const text = JSON.stringify(value)
  return isSorted(value) ? text : sortedText(parseExactly(text) as Json)
}

/** Deeper values, and therefore cyclic ones, are left to `JSON.stringify`. */
const MAX_QUICK_DEPTH = 8
/** Printable ASCII without the quotation mark and the backslash. */
const UNESCAPED = /^[ !#-[\]-~]*$/

/** `JSON.stringify` for a text, without the cost of entering the serializer. */
export function quoteJson(text: string): string {
  return UNESCAPED.test(text) ? `"${text}"` : JSON.stringify(text)
}

/** Serializes a shallow value in one pass. Returns undefined unless it is plain JSON. */
function plainText(value: Json | undefined, depth: number): string | undefined {
  if (typeof value === 'string') return quoteJson(value)
  if (value === null || typeof value === 'boolean' || Number.isFinite(value)) return `${value}`
  if (typeof value !== 'object' || depth === 0 || 'toJSON' in value) return undefined
  let text = ''
  if (Array.isArray(value)) {
    for (let i = 0; i < value.length; i++) {
      const item = plainText(value[i], depth - 1)
      if (item === undefined) return undefined
      text = i === 0 ? item : `${text},${item}`
    }
    return `[${text}]`
  }
  const prototype: unknown = Object.getPrototypeOf(value)
  if (prototype !== Object.prototype && prototype !== null) return undefined
  const keys = Object.keys(value)
  if (!keys.every((key, i) => i === 0 || (keys[i - 1] as string) < key)) keys.sort()
  for (const key of keys) {
    const item = plainText(value[key], depth - 1)
    if (item === undefined) return undefined
    text += `${text === '' ? '' : ','}${quoteJson(key)}:${item}`
  }
  return `{${text}}`
}

function sortedText(value: Json): string {
  if (Array.isArray(value)) return `[${value.map(sortedText).join(',')}]`
  if (typeof value !== 'object' || value === null) return JSON.stringify(value)
  const entries = Object.entries(value).sort(([x], [y]) => (x < y ? -1 : 1))
  return `{${entries.map(([key, item]) => `${JSON.stringify(key)}:${sortedText(item)}`).join(',')}}`
}

/** Whether the keys of all objects in a value are sorted. */
function isSorted(value: Json): boolean {
  if (typeof value !== 'object' || value === null) return true
  if (Array.isArray(value)) return value.every(isSorted)
  let before: string | undefined
  for (const key of Object.keys(value)) {
    if ((before !== undefined && before > key) || !isSorted(value[key] ?? null)) return false
    before = key
  }
  return true
}
