/**
 * Derives the entries of an index from a row (applications.md, *Tables*). The old entries of a row
 * are found by deriving them again, so a key that depended on anything else would stay for ever.
 */
import { type CallState, runningCall } from './call.js'
import { encodeKey, type Key } from './keys.js'

export type Fields = Record<string, unknown>

export interface Index {
  /** `TABLE.INDEX` */
  name: string
  fields: readonly string[]
  keysOf(entry: Fields): readonly Key[]
}

/** The value that an index stores for a row, under each of these keys. */
export interface Entries {
  keys: readonly string[]
  value: Fields
}

/** How the change of a row changes one index. */
export interface IndexChange {
  index: Index
  removed: Entries | undefined
  added: Entries | undefined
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

/** Compares two stored forms of a row. Outside a call, the sandbox itself has no state and no clock. */
export function changesOf(indexes: readonly Index[], old: Fields | undefined, row: Fields | undefined): IndexChange[] {
  const call = runningCall()
  const { state } = call
  const RealDate = Date
  const changes: IndexChange[] = []
  call.state = NO_STATE
  globalThis.Date = DATE_WITHOUT_CLOCK
  try {
    for (let i = 0; i < indexes.length; i++) {
      const index = indexes[i] as Index
      if (old && row && haveSameFields(index.fields, old, row)) continue
      changes.push({ index, removed: old && entriesIn(index, old), added: row && entriesIn(index, row) })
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
export function entriesIn(index: Index, row: Fields): Entries {
  const { fields } = index
  const value: Fields = {}
  for (let i = 0; i < fields.length; i++) {
    const field = fields[i] as string
    const part = row[field]
    value[field] = typeof part === 'object' && part !== null ? copyOf(part) : part
  }
  const keys: string[] = []
  for (const parts of index.keysOf(value)) {
    const key = encodeKey(index.name, parts)
    if (!keys.includes(key)) keys.push(key)
  }
  return { keys, value }
}

/**
 * An index gets a copy, or sorting a list in place would change what the next index sees. The copy
 * has sorted fields, because storing an object changes their order. A copy through JSON would cost
 * several times as many steps.
 */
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
    if (old[field] === row[field]) continue
    if (typeof old[field] !== 'object' || JSON.stringify(old[field]) !== JSON.stringify(row[field])) return false
  }
  return true
}
