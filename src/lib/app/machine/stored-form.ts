/** Copies and compares values as the node would store them, with few of the sandbox's steps. */
import { SHARING_FIELD } from './sealed/records.js'

export type Fields = Record<string, unknown>

/** In a shorter list, `hasChangedColumn` would save too little. */
const LONG_LIST = 32

/** Returns the row as it will be read. A getter of its class, for example, is not stored. */
export function asStored(row: Fields): Fields {
  const isPlain = Object.getPrototypeOf(row) === Object.prototype && row['toJSON'] === undefined
  return isPlain ? row : JSON.parse(JSON.stringify(row))
}

/** Returns a stored row with only the fields of its type. */
export function asTyped<Row>(stored: Row): Row {
  if (!Object.hasOwn(Object(stored), SHARING_FIELD)) return stored
  const { [SHARING_FIELD]: _, ...row } = stored as Fields
  return row as Row
}

/** The copy has sorted fields, because storing an object changes their order. */
export function copyOf(part: object): unknown {
  if (typeof (part as Fields)['toJSON'] === 'function') {
    const stored = JSON.parse(JSON.stringify(part))
    return typeof stored === 'object' && stored !== null ? copyOf(stored) : stored
  }
  if (Array.isArray(part)) {
    const items = part.slice()
    for (let i = 0; i < items.length; i++) {
      const item = items[i]
      if (typeof item === 'object' && item !== null) items[i] = copyOf(item)
    }
    return items
  }
  const names = Object.keys(part).sort()
  // Assigning this name would set the prototype, unless the object has such a field already.
  const copy: Fields = names.includes('__proto__') ? { ['__proto__']: undefined } : {}
  for (let i = 0; i < names.length; i++) {
    const name = names[i] as string
    const field = (part as Fields)[name]
    if (field !== undefined) copy[name] = typeof field === 'object' && field !== null ? copyOf(field) : field
  }
  return copy
}

/** Compares two values that are not identical. `JSON.stringify` would cost more steps, and never end early. */
export function isStoredAs(stored: unknown, given: unknown): boolean {
  if (typeof given !== 'object' || given === null) return false
  if ((given as Fields)['toJSON']) return JSON.stringify(stored) === JSON.stringify(given)
  if (typeof stored !== 'object' || stored === null) return false
  if (Array.isArray(given)) return Array.isArray(stored) && isListStoredAs(stored, given)
  const names = Object.keys(given)
  let count = names.length
  for (let i = count; i--; ) {
    const name = names[i] as string
    const part = (given as Fields)[name]
    if (part === undefined) count--
    else if (part === (stored as Fields)[name]) continue
    // `stored` inherits `__proto__`, which would pass for an empty object.
    else if (!Object.hasOwn(stored, name) || !isStoredAs((stored as Fields)[name], part)) return false
  }
  return count === Object.keys(stored).length && !Array.isArray(stored)
}

function isListStoredAs(stored: Fields[], given: Fields[]): boolean {
  if (stored.length !== given.length || (given.length >= LONG_LIST && hasChangedColumn(stored, given))) return false
  for (let i = given.length; i--; ) if (stored[i] !== given[i] && !isStoredAs(stored[i], given[i])) return false
  return true
}

/**
 * Finds the usual change in a list of similar objects without listing the fields of each, which
 * costs most of a comparison. A changed list needs those steps for its copies.
 */
function hasChangedColumn(stored: Fields[], given: Fields[]): boolean {
  const first = stored[0]
  if (typeof first !== 'object') return false
  for (const name in first) {
    if (typeof first[name] === 'object') continue
    for (let i = given.length; i--; )
      if (stored[i]?.[name] !== given[i]?.[name]) return !isStoredAs(stored[i], given[i])
  }
  return false
}
