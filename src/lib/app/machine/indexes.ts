/**
 * Derives the entries of an index from a row (building/tables.md, *Tables*). The old entries of a row
 * are found by deriving them again, so a key that depended on anything else would stay for ever.
 */
import type { Json } from '../../base/canonical-json.js'
import { type CallState, fail, read, runningCall, write } from './call.js'
import { encodeKey, type Key } from './keys.js'
import { asStored, copyOf, type Fields, isStoredAs } from './stored-form.js'

export interface Index {
  /** `TABLE.INDEX` */
  name: string
  fields: readonly string[]
  keysOf(entry: Fields): readonly Key[]
  /** Does what `pickFields` does, with fewer steps. */
  pick?: (row: Fields, scratch: Scratch | undefined) => Fields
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

/** An index sees only its fields, so that no other change to a row can move its entries. */
export function entriesIn(index: Index, row: Fields, scratch?: Scratch): Entries {
  const value = index.pick ? index.pick(row, scratch) : pickFields(index, row, scratch)
  const given = index.keysOf(value)
  if (given.length === 1) return { keys: [encodeKey(index.name, given[0] as Key)], value }
  const keys: string[] = []
  for (const parts of given) {
    const key = encodeKey(index.name, parts)
    if (!keys.includes(key)) keys.push(key)
  }
  return { keys, value }
}

function pickFields({ fields }: Index, row: Fields, scratch: Scratch | undefined): Fields {
  return Object.fromEntries(fields.map((field) => [field, copyField(row[field], scratch)]))
}

/** Generates code that names each field. Only `defineApp` calls this, because a page may forbid `new Function`. */
export function compileIndex(index: Index): void {
  if (!index.fields.every((field) => /^[a-z]\w*$/i.test(field))) return
  const fields = index.fields.map(
    (name) => `${name}: typeof row.${name} === 'object' ? copy(row.${name}, scratch) : row.${name}`,
  )
  index.pick = new Function('copy', `return (row, scratch) => ({ ${fields.join(', ')} })`)(copyField)
}

/**
 * An index gets a copy, or sorting a list in place would change what the next index sees. In a call,
 * the node makes it, with a fifth of the steps of `copyOf`.
 */
function copyField(part: unknown, scratch: Scratch | undefined): unknown {
  if (typeof part !== 'object' || part === null) return part
  if (!scratch) return copyOf(part)
  scratch.state.set(scratch.key, part as Json)
  return scratch.state.get(scratch.key) ?? null
}

function haveSameFields(fields: readonly string[], old: Fields, row: Fields): boolean {
  for (let i = 0; i < fields.length; i++) {
    const field = fields[i] as string
    if (old[field] !== row[field] && !isStoredAs(old[field], row[field])) return false
  }
  return true
}
