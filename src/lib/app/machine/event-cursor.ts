/**
 * A reader's position in an event log (building/events.md, *Reading events*). A cluster that is restored from an
 * export uses the numbers of the lost events again. A reader that had stored only a number would skip the new
 * events up to it, so a cursor also names the cluster.
 */
import { checkEventNumber } from './event-rows.js'

export interface EventPosition {
  number: number
  /** Undefined for a plain number, which is valid in any cluster. */
  clusterId: string | undefined
}

const CURSOR_FORM = /^([0-9a-f]{64}):(\d{1,15})$/

/** Without the zeros, a database's greatest cursor would be that of event 9 after event 10, which would be handled again. */
export function cursorOf(clusterId: string, number: number): string {
  return `${clusterId}:${String(number).padStart(15, '0')}`
}

/** Reads the option `after`. Throws a `RangeError` unless it is a cursor or an event's number. */
export function positionOf(after: string | number): EventPosition {
  const [, clusterId, digits] = (typeof after === 'string' && CURSOR_FORM.exec(after)) || []
  if (clusterId !== undefined) return { number: Number(digits), clusterId }
  checkEventNumber(after as number, 'unless it is the cursor of an event, “after”')
  return { number: after as number, clusterId: undefined }
}

/** Returns why a reader cannot go on from this position in the given cluster, or undefined if it can. */
export function clusterProblem(log: string, position: EventPosition, clusterId: string): string | undefined {
  if (position.clusterId === undefined || position.clusterId === clusterId) return undefined
  return `the reader of the log “${log}” is at the event ${position.number} of the cluster ${position.clusterId}, but this is the cluster ${clusterId}; if it was restored from a backup, it uses the numbers of the lost events again, so compare your records with the log, and pass as “after” the number of the last event that both have`
}
