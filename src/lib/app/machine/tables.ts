/** Tables, which keep their indexes equal to their rows (building/tables.md, *Tables*). */

import { fail, read, write } from './call.js'
import { entriesIn, type Index, writeWithIndexes } from './indexes.js'
import { encodeKey, type Key, type Migration, storedKey } from './keys.js'
import { checkNewName } from './names.js'
import { SHARING_FIELD, type Sharing } from './sealed/records.js'
import type { Reader } from './sealed/references.js'
import { checkSameSharing, type ReadersOf, SealedFields, takeRecord, withRecord } from './sealed/sealed-fields.js'
import type { SealedField } from './sealed/sealing.js'
import { asStored, type Fields } from './stored-form.js'
import { type TypeOf, toFunction, type Validator } from './validators.js'

/** The types of a table or an index. */
export interface Collection<Name = string, K = Key, Row = unknown> {
  name: Name
  key: K
  row: Row
}

/** Rows that are stored under the key that each of them gives. `table` defines one. */
export interface Table<Name extends string, Row, K extends Key, Indexes extends Collection = never> {
  /** Exists only as a type, for the clients. */
  readonly types?: Collection<Name, K, Row> | Indexes
  /**
   * Keeps a copy of `fields` under each key that `keysOf` returns. An operation that would give two
   * rows the same key fails with `DUPLICATE`. `keysOf` throws if it uses a table or the clock.
   */
  index<const Index extends string, Field extends keyof Row & string, const IndexKey extends Key>(
    name: Index,
    fields: readonly Field[],
    keysOf: (entry: Pick<Row, Field>) => readonly IndexKey[],
  ): Table<Name, Row, K, Indexes | Collection<`${Name}.${Index}`, IndexKey, Pick<Row, Field>>>
  /**
   * Validates the rows of the initial values, and makes `put` throw for an invalid row. With
   * `checkPuts: false`, only the compiler checks what `put` gets, which saves steps in every call.
   */
  schema<V extends Validator>(
    validator: V & (TypeOf<V, 'output'> extends Row ? unknown : never),
    options?: { checkPuts?: boolean },
  ): this
  /**
   * Declares a field with a reference or a list of them, and who besides the owner and its company may
   * open those values. `readersOf` must depend on the row alone. A value is destroyed when it leaves its
   * last sealed field.
   */
  sealed(field: SealedField<Row>, readersOf?: (row: Row) => readonly Reader[]): this
  /** Converts each row at the upgrade to this `dataVersion`, and at no other. Null deletes the row. */
  migrate<Old = Row>(dataVersion: number, convert: (old: Old) => Row | null): this
  /** Takes over the rows of another table at the upgrade to this `dataVersion`, and before `migrate`. */
  renamedFrom(dataVersion: number, oldName: string): this
  /**
   * Returns the stored keys of a row and of its index entries, for the option `uses` of a client. The
   * row needs only the fields from which these keys are made.
   */
  keysOf(row: Partial<Row>): string[]
  get(...key: K): Row | undefined
  /** Returns one entry of an index, whose name is given as `TABLE.INDEX`. */
  find<Index extends Indexes['name']>(
    index: Index,
    ...key: Extract<Indexes, { name: Index }>['key']
  ): Extract<Indexes, { name: Index }>['row'] | undefined
  /** Adds a row, or replaces the one with the same key. */
  put(row: Row): void
  delete(...key: K): void
}

/** All tables of the application. An upgrade must also see those that `defineApp` does not list. */
export const definedTables = new Map<string, StoredTable>()
/** The tables that an upgrade renames or drops, by their old names. */
export const removedTables = new Map<string, Migration>()

let redefinedName: string | undefined
let isAppDefined = false

/**
 * Defines a table, at the top level of a module. `keyOf` returns a row's key, whose first part says
 * who may read the row.
 *
 * @example
 * const bookings = table('booking', (booking: Booking) => [booking.member, booking.ref])
 */
export function table<const Name extends string, Row extends object, const K extends Key>(
  name: Name,
  keyOf: (row: Row) => K,
): Table<Name, Row, K> {
  return defineTable(name, keyOf as unknown as (row: Fields) => Key) as unknown as Table<Name, Row, K>
}

export function defineTable(name: string, keyOf: (row: Fields) => Key): StoredTable {
  checkNewName('table', name, isAppDefined && definedTables.has(name))
  if (definedTables.has(name)) redefinedName = name
  const defined = new StoredTable(name, keyOf)
  definedTables.set(name, defined)
  return defined
}

/** Only `defineApp` refuses them, because a page that imports the tables defines them again at each hot reload. */
export function refuseRedefinedTables(): void {
  isAppDefined = true
  if (redefinedName !== undefined) checkNewName('table', redefinedName, true)
}

export function removeTable(removal: Migration): void {
  const known = removedTables.get(removal.table)
  if (known && JSON.stringify(known) !== JSON.stringify(removal))
    throw new TypeError(
      `the table “${removal.table}” is renamed or dropped twice; upgrade in two steps, and replace the earlier change only after it is installed`,
    )
  removedTables.set(removal.table, removal)
}

/** Implements `Table` without its types. */
export class StoredTable {
  readonly indexes: Index[] = []
  readonly conversions = new Map<number, (old: Fields) => Fields | null>()
  isEventLog = false
  #sealed: SealedFields | undefined
  #parse: ((row: Fields) => Fields) | undefined
  #checkPut: ((row: Fields) => unknown) | undefined

  constructor(
    readonly name: string,
    private readonly keyOf: (row: Fields) => Key,
  ) {}

  index(name: string, fields: readonly string[], keysOf: Index['keysOf']): this {
    const fullName = `${this.name}.${name}`
    const isTaken = this.indexes.some((index) => index.name === fullName)
    checkNewName('index', name, isTaken)
    this.indexes.push({ name: fullName, fields, keysOf })
    return this
  }

  schema(validator: Validator, { checkPuts = true } = {}): this {
    if (this.#parse) throw new TypeError(`the table “${this.name}” has two schemas; combine them`)
    this.#parse = toFunction(validator, (message, field) => throwForRow(this.name, message, field))
    if (checkPuts) this.#checkPut = this.#parse
    return this
  }

  sealed(field: string, readersOf: ReadersOf = () => []): this {
    this.#sealed ??= new SealedFields(this.name)
    this.#sealed.declare(field, readersOf)
    return this
  }

  migrate(dataVersion: number, convert: (old: Fields) => Fields | null): this {
    if (this.conversions.has(dataVersion))
      throw new TypeError(
        `the table “${this.name}” has two migrations to version ${dataVersion}; give the one that is not installed yet a new dataVersion`,
      )
    this.conversions.set(dataVersion, convert)
    return this
  }

  renamedFrom(dataVersion: number, oldName: string): this {
    removeTable({ type: 'rename', table: oldName, version: dataVersion, to: this.name })
    return this
  }

  keysOf(row: Fields): string[] {
    return [storedKey(this.name, this.keyOf(row)), ...this.indexes.flatMap((index) => entriesIn(index, row).keys)]
  }

  get(...parts: Key): Fields | undefined {
    const key = encodeKey(this.name, parts, failForSpelling)
    const row = read<Fields>(key)
    if (this.#sealed) takeRecord(key, row)
    return row
  }

  /** Reads a field for `reshare`. */
  countedField(parts: Key, field: string): unknown {
    const key = encodeKey(this.name, parts, failForSpelling)
    return (this.#sealed ?? new SealedFields(this.name)).countedField(key, read(key), field)
  }

  find(index: string, ...key: Key): Fields | undefined {
    return read(storedKey(index, key))
  }

  put(row: Fields): void {
    this.#checkPut?.(row)
    const key = encodeKey(this.name, this.keyOf(row), failForSpelling)
    if (this.#sealed) this.#writeSealed(key, asStored(row))
    // A sender's input could otherwise plant a record, which would count once the table has a sealed field.
    else if (row[SHARING_FIELD] !== undefined)
      throw new TypeError(`the table “${this.name}” has no sealed field, so no row can have “${SHARING_FIELD}”`)
    else if (this.indexes.length > 0) writeWithIndexes(this.indexes, key, row)
    else write(key, row)
  }

  delete(...parts: Key): void {
    const key = encodeKey(this.name, parts, failForSpelling)
    if (this.#sealed) this.#writeSealed(key, null)
    else if (this.indexes.length > 0) writeWithIndexes(this.indexes, key, null)
    else write(key, null)
  }

  /** Returns a row of the initial values as the schema gives it, or throws. */
  parseInitial(row: Fields): Fields {
    return this.#parse ? this.#parse(row) : row
  }

  entriesOfStored(row: Fields): [string, unknown][] {
    const hasRecord = row[SHARING_FIELD] !== undefined
    return this.entriesOf(row, hasRecord ? takeRecord(storedKey(this.name, this.keyOf(row)), row) : undefined)
  }

  /**
   * Returns all that is stored for a row: the row itself, and its index entries. Throws unless its sealed
   * values and their readers are those that the holds have `counted`.
   */
  entriesOf(row: Fields, counted?: Sharing): [string, unknown][] {
    const rowKey = encodeKey(this.name, this.keyOf(row), throwForSpelling)
    const isPlain = !this.#sealed && !counted && row[SHARING_FIELD] === undefined
    const entries: [string, unknown][] = [[rowKey, isPlain ? row : this.#keepSharing(rowKey, asStored(row), counted)]]
    for (const index of this.indexes) {
      const { keys, value } = entriesIn(index, asStored(row))
      for (const key of keys) entries.push([key, value])
    }
    return entries
  }

  #keepSharing(key: string, row: Fields, counted: Sharing = {}): Fields {
    checkSameSharing(key, counted, this.#sealed?.sharingOf(row) ?? {})
    return withRecord(key, row, counted)
  }

  #writeSealed(key: string, row: Fields | null): void {
    this.#sealed?.write(key, read(key), row, (stored) =>
      this.indexes.length > 0 ? writeWithIndexes(this.indexes, key, stored) : write(key, stored),
    )
  }
}

/**
 * Two unequal texts must not name one row. A transfer from one spelling of an id to another would
 * pass the check `from !== to`, and create money.
 */
function failForSpelling(text: string): never {
  return fail('INVALID_INPUT', spellingProblem(text))
}

function throwForSpelling(text: string): never {
  throw new TypeError(spellingProblem(text))
}

function spellingProblem(text: string): string {
  return `“${text}” is part of a row’s key, so it must be in Unicode NFC; convert it with normalize()`
}

function throwForRow(table: string, message: string, field: string): never {
  const place = field === '' ? 'the row' : `the field “${field}”`
  throw new TypeError(`the schema of the table “${table}” refuses ${place}: ${message}`)
}
