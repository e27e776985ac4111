/**
 * Derives the entries of an index from a row (applications.md, *Tables*). The old entries of a row
 * are found by deriving them again, so a key that depended on anything else would stay for ever.
 */
import type { Json } from '../base/canonical-json.js'
import { type CallState, fail, read, runningCall, write } from './call.js'
import { encodeKey, type Key } from './keys.js'

export type Fields = Record<string, unknown>

export interface Index {
  /** `TABLE.INDEX` */
  name: string
  fields: readonly string[]
  keysOf(entry: Fields): readonly Key[]
}

/** The value that an index stores for a row, under each of these keys. */
interface Entries {
  keys: readonly string[]
  value: Fields
}

/** How the change of a row changes one index. */
interface IndexChange {
  index: Index
  removed: Entries | undefined
  added: Entries | undefined
}

/** A key whose value may be overwritten, because its row is about to be written. */
interface Scratch {
  state: CallState
  key: string
}

function refuseState(): never {
  throw new TypeError('the function of an index cannot use tables, groups or timers; copy what it needs into the row')
}

function refuseClock(): never {
  throw new TypeError('the function of an index cannot read the clock; let a timer change a field of the row instead')
}

const NO_STATE: CallState = {
  get: refuseState,
  set: refuseState,
  grant: refuseState,
  revoke: refuseState,
  setTimer: refuseState,
  deleteTimer: refuseState,
}

const DATE_WITHOUT_CLOCK = new Proxy(Date, {
  apply: refuseClock,
  construct: (target, parts, Class) => (parts.length === 0 ? refuseClock() : Reflect.construct(target, parts, Class)),
  get: (target, name) => (name === 'now' ? refuseClock : Reflect.get(target, name)),
})

/** Null deletes the row. The handler may catch an error and succeed, so an error must change nothing. */
export function writeWithIndexes(indexes: readonly Index[], key: string, row: Fields | null): void {
  // The caller may have changed the copy that it got, so the stored row is read again.
  const old = read<Fields>(key)
  let changes: IndexChange[]
  try {
    changes = changesOf(indexes, key, old, row ? asStored(row) : undefined)
    write(key, row)
  } catch (error) {
    write(key, old ?? null)
    throw error
  }
  for (let i = 0; i < changes.length; i++) applyChange(changes[i] as IndexChange)
}

/** An entry that keeps its key is only overwritten. */
function applyChange({ index, removed, added }: IndexChange): void {
  if (removed)
    for (let i = 0; i < removed.keys.length; i++) {
      const key = removed.keys[i] as string
      if (!added?.keys.includes(key)) write(key, null)
    }
  if (!added) return
  for (let i = 0; i < added.keys.length; i++) {
    const key = added.keys[i] as string
    if (!removed?.keys.includes(key) && read(key) !== undefined)
      fail('DUPLICATE', `another row has the same key in the index ${index.name}`)
    write(key, added.value)
  }
}

/** Compares two stored forms of a row. Outside a call, the sandbox itself has no state and no clock. */
function changesOf(indexes: readonly Index[], key: string, old?: Fields, row?: Fields): IndexChange[] {
  const call = runningCall()
  const { state } = call
  const scratch = { state, key }
  const RealDate = Date
  const changes: IndexChange[] = []
  call.state = NO_STATE
  globalThis.Date = DATE_WITHOUT_CLOCK
  try {
    for (let i = 0; i < indexes.length; i++) {
      const index = indexes[i] as Index
      if (old && row && haveSameFields(index.fields, old, row)) continue
      changes.push({
        index,
        removed: old && entriesIn(index, old, scratch),
        added: row && entriesIn(index, row, scratch),
      })
    }
  } finally {
    call.state = state
    globalThis.Date = RealDate
  }
  return changes
}

/** Returns the row as it will be read. A getter of its class, for example, is not stored. */
export function asStored(row: Fields): Fields {
  const isPlain = Object.getPrototypeOf(row) === Object.prototype && row['toJSON'] === undefined
  return isPlain ? row : JSON.parse(JSON.stringify(row))
}

/** An index sees only its fields, so that no other change to a row can move its entries. */
export function entriesIn(index: Index, row: Fields, scratch?: Scratch): Entries {
  const { fields } = index
  const value: Fields = {}
  for (let i = 0; i < fields.length; i++) {
    const field = fields[i] as string
    const part = row[field]
    value[field] =
      typeof part === 'object' && part !== null ? (scratch ? copyThrough(scratch, part) : copyOf(part)) : part
  }
  const given = index.keysOf(value)
  if (given.length === 1) return { keys: [encodeKey(index.name, given[0] as Key)], value }
  const keys: string[] = []
  for (const parts of given) {
    const key = encodeKey(index.name, parts)
    if (!keys.includes(key)) keys.push(key)
  }
  return { keys, value }
}

/**
 * An index gets a copy, or sorting a list in place would change what the next index sees. The node
 * makes it with a tenth of the steps of `copyOf`.
 */
function copyThrough({ state, key }: Scratch, part: object): unknown {
  state.set(key, part as Json)
  return state.get(key) ?? null
}

/** Makes the same copy outside a call. It has sorted fields, because storing an object changes their order. */
function copyOf(part: object): unknown {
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

function haveSameFields(fields: readonly string[], old: Fields, row: Fields): boolean {
  for (let i = 0; i < fields.length; i++) {
    const field = fields[i] as string
    if (old[field] !== row[field] && !isStoredAs(old[field], row[field])) return false
  }
  return true
}

/** Compares two values that are not identical. `JSON.stringify` would cost twice the steps, and never end early. */
function isStoredAs(stored: unknown, given: unknown): boolean {
  if (typeof given !== 'object' || given === null) return false
  if (typeof (given as Fields)['toJSON'] === 'function') return JSON.stringify(stored) === JSON.stringify(given)
  if (typeof stored !== 'object' || stored === null) return false
  if (!Array.isArray(given)) return !Array.isArray(stored) && isObjectStoredAs(stored as Fields, given as Fields)
  if (!Array.isArray(stored) || stored.length !== given.length) return false
  for (let i = 0; i < given.length; i++) if (stored[i] !== given[i] && !isStoredAs(stored[i], given[i])) return false
  return true
}

function isObjectStoredAs(stored: Fields, given: Fields): boolean {
  const names = Object.keys(given)
  let count = names.length
  for (let i = 0; i < names.length; i++) {
    const name = names[i] as string
    const part = given[name]
    if (part === undefined) count--
    // `stored` inherits `__proto__`, which would pass for an empty object.
    else if (part !== stored[name] && !(Object.hasOwn(stored, name) && isStoredAs(stored[name], part))) return false
  }
  return count === Object.keys(stored).length
}
