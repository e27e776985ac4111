/**
 * How an event log is stored, and how its readers find their place (reference/application-library.md,
 * *Stored keys*).
 */
import type { Key, Scope } from './keys.js'

/** With a key for each event, only one of several simultaneous senders would have declared the right one. */
export const EVENTS_PER_ROW = 64

/** The events of a scope have the numbers 1 to `count`. Those up to `deleted` are gone. */
export type EventCount = { scope: Scope; count: number; deleted: number }

/** Consecutive events, beginning with the number `first`. */
export type EventRow<Event = unknown> = { scope: Scope; first: number; events: Event[] }

export type NumberedEvent<Event = unknown> = { number: number; event: Event }

/** Returns the key of the row that holds the event with this number. */
export function eventRowKey(scope: Scope, number: number): Key {
  return [scope, Math.floor((number - 1) / EVENTS_PER_ROW)]
}

/** Returns none if the row lacks the very next event, so that no reader skips one. */
export function eventsAfter<Event>(after: number, row: EventRow<Event> | undefined): NumberedEvent<Event>[] {
  if (!row || row.first > after + 1) return []
  return row.events.map((event, i) => ({ number: row.first + i, event })).slice(after + 1 - row.first)
}

export function checkEventNumber(number: number, what: string): void {
  if (!Number.isSafeInteger(number) || number < 0)
    throw new RangeError(`${what} must be a whole number from 0, not the ${typeof number} ${number}`)
}

/** Returns why a reader cannot go on after this number, or undefined if it can. */
export function positionProblem(log: string, after: number, stored: EventCount | undefined): string | undefined {
  const { count = 0, deleted = 0 } = stored ?? {}
  if (after < deleted)
    return `the events ${after + 1} to ${deleted} of the log “${log}” are deleted; to go on without them, pass after: ${deleted}`
  if (after > count)
    return `the log “${log}” has only ${count} events in this scope, but the reader is at ${after}; check the name and the scope, and whether the cluster was restored from a backup`
  return undefined
}
