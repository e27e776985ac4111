/** Numbered events that operations and timers append, and that clients follow (building/events.md). */
import { fail, read, runningCall, write } from './call.js'
import { checkEventNumber, EVENTS_PER_ROW, type EventCount, type EventRow, eventRowKey } from './event-rows.js'
import { type Scope, storedKey } from './keys.js'
import { type Collection, definedTables, defineTable, removedTables } from './tables.js'

/** One sequence of events for each scope. `eventLog` defines one. */
export interface EventLog<Name extends string, Event> {
  /** Exists only as a type, for the clients. */
  readonly types?: Collection<Name, readonly [Scope, number], { scope: Scope; first: number; events: Event[] }>
  /**
   * Adds an event, and returns its number in its scope. The numbers begin at 1, and have no gaps.
   * Fails with `EVENT_TOO_LARGE` if the event has more than 1,024 bytes as JSON, or 50 fields and items.
   */
  append(event: Event): number
  /**
   * Deletes the events of a scope up to and including this number, but at most 2,048 of them. Returns
   * the number up to which all are now deleted.
   */
  deleteThrough(scope: Scope, number: number): number
  /**
   * Deletes the oldest event of a scope, and fails with `NOT_NEXT` unless it has this number. An
   * operation that calls it takes effect once for each event, and in the order of the events.
   */
  consume(scope: Scope, number: number): void
  /** Converts each stored event at the upgrade to this `dataVersion`. It keeps its scope and its number. */
  migrate<Old = Event>(dataVersion: number, convert: (old: Old) => Event): this
}

declare const TextEncoder: new () => { encode(text: string): Uint8Array }

/** An append reads and writes its whole row. If that ever took all steps, the log could never grow again. */
const MAX_EVENT_BYTES = 1024
const MAX_EVENT_VALUES = 50
/** This leaves about half of a transaction's keys to the operation. */
const MAX_DELETED_ROWS = 32

/**
 * Defines a log, at the top level of a module. `scopeOf` says who may read an event. List the log
 * among the `tables` of the application.
 *
 * @example
 * const payouts = eventLog('payout', (payout: Payout) => `bank/${payout.bank}`)
 */
export function eventLog<const Name extends string, Event extends object>(
  name: Name,
  scopeOf: (event: Event) => Scope,
): EventLog<Name, Event> {
  const table = defineTable(name, (fields) => {
    const row = fields as EventRow | EventCount
    return 'events' in row ? eventRowKey(row.scope, row.first) : [row.scope]
  })
  table.isEventLog = true
  const countOf = (scope: Scope) => (table.get(scope) as EventCount | undefined) ?? { scope, count: 0, deleted: 0 }
  return {
    append(event) {
      checkSize(name, event)
      const stored = countOf(scopeOf(event))
      const countKey = storedKey(name, [stored.scope])
      // The node refuses an invalid event here, and returns a copy that the handler can no longer change.
      write(countKey, event)
      const copy = read(countKey)
      stored.count++
      write(countKey, stored)
      addToRow(name, stored.scope, stored.count, copy)
      return stored.count
    },
    deleteThrough(scope, number) {
      checkEventNumber(number, 'the number of an event')
      const stored = countOf(scope)
      const last = Math.min(number, stored.count)
      if (last <= stored.deleted) return stored.deleted
      for (let rows = 0; rows < MAX_DELETED_ROWS && stored.deleted < last; rows++)
        stored.deleted = deleteFromRow(name, stored, last)
      table.put(stored)
      return stored.deleted
    },
    consume(scope, number) {
      checkEventNumber(number, 'the number of an event')
      const stored = countOf(scope)
      if (number !== stored.deleted + 1 || number > stored.count)
        fail('NOT_NEXT', `the event ${number} is not the oldest remaining one in the log ${name}`)
      stored.deleted = deleteFromRow(name, stored, number)
      table.put(stored)
    },
    migrate<Old>(dataVersion: number, convert: (old: Old) => Event) {
      const convertOne = (old: Old) => convert(old) ?? refuseGap(name)
      table.migrate(dataVersion, (row) =>
        Array.isArray(row['events']) ? { ...row, events: row['events'].map(convertOne) } : row,
      )
      return this
    },
  }
}

/** Such a log would number its events from 1 again, and a reader that has stored a number would skip them. */
export function refuseRestartedLogs(): void {
  for (const name of removedTables.keys())
    if (definedTables.get(name)?.isEventLog)
      throw new TypeError(
        `the log “${name}” has a name that is dropped or renamed, so its readers could skip events; give the log another name, or empty it with deleteThrough instead`,
      )
}

function checkSize(log: string, event: object): void {
  const text = JSON.stringify(event)
  // A character has at most three bytes, and a value takes at least two characters.
  const bytes = 3 * text.length > MAX_EVENT_BYTES ? new TextEncoder().encode(text).length : 0
  if (bytes > MAX_EVENT_BYTES) failForSize(log, `${bytes} bytes`, MAX_EVENT_BYTES)
  const values = text.length > 2 * MAX_EVENT_VALUES ? countValues(JSON.parse(text)) : 0
  if (values > MAX_EVENT_VALUES) failForSize(log, `${values} fields and items`, MAX_EVENT_VALUES)
}

function countValues(value: object): number {
  const parts = Object.values(value)
  let count = parts.length
  for (const part of parts) if (typeof part === 'object' && part !== null) count += countValues(part)
  return count
}

function failForSize(log: string, size: string, limit: number): never {
  return fail(
    'EVENT_TOO_LARGE',
    `an event of the log ${log} has ${size}, but may have only ${limit}; keep the data in a row, and its key in the event`,
  )
}

function addToRow(log: string, scope: Scope, number: number, event: unknown): void {
  const key = storedKey(log, eventRowKey(scope, number))
  const rows = pendingRows()
  const row = rows.get(key) ?? read<EventRow>(key) ?? { scope, first: number, events: [] }
  row.events.push(event)
  rows.set(key, row)
}

/** Deletes events up to `last` from the oldest row, and returns the number of the last deleted one. */
function deleteFromRow(log: string, { scope, count, deleted }: EventCount, last: number): number {
  const key = storedKey(log, eventRowKey(scope, deleted + 1))
  const rows = pendingRows()
  const lastOfRow = Math.min(count, deleted - (deleted % EVENTS_PER_ROW) + EVENTS_PER_ROW)
  if (last >= lastOfRow) {
    rows.delete(key)
    write(key, null)
    return lastOfRow
  }
  // In the trial run of a timer, the row may look empty.
  const { events = [] } = rows.get(key) ?? read<EventRow>(key) ?? {}
  rows.set(key, { scope, first: last + 1, events: events.slice(last - deleted) })
  return last
}

/** If each append wrote its row, an operation with many events would run out of steps whenever the row is nearly full. */
function pendingRows(): Map<string, EventRow> {
  const call = runningCall()
  call.pendingRows ??= new Map()
  return call.pendingRows as Map<string, EventRow>
}

function refuseGap(log: string): never {
  throw new TypeError(`the migration of the log “${log}” must return an event, because the numbers have no gaps`)
}
