/**
 * Keeps a pending timer from carrying an amount in an old unit across an upgrade (building/timers.md).
 * Only the application knows what a number means, so it must say what becomes of each one that names no row.
 */
import type { Timer } from '../../protocol/machines/keyed-state-machine.js'
import { appendParts, collectionOf, isIndexName, type KeyPart, type Layout, TIMER_PREFIX } from './keys.js'
import { dueConversions } from './layout-changes.js'

/** A timer's argument cannot be a fraction or negative, so such an amount is passed as a text. */
const NUMBER_TEXT = /^[+-]?\d[\d.,]*$/

export function kindOf(timerName: string): string {
  return timerName.split(':', 1)[0] as string
}

/** Returns undefined for the library's own timers, and for those of the initial values. */
export function argumentsOf({ value }: Timer): KeyPart[] | undefined {
  return (value as { id?: KeyPart[] } | null)?.id
}

/** Returns the name under which the layout records the migrations of a timer's kind, given the timer's key. */
export function timerCollectionOf(key: string): string | undefined {
  return key.startsWith(TIMER_PREFIX) ? TIMER_PREFIX + kindOf(key.slice(TIMER_PREFIX.length)) : undefined
}

/**
 * Returns why an upgrade that converts rows cannot keep a timer as it is, or undefined if it can. It does not
 * matter which tables the timer's keys belong to, because the trial run may have missed the converted one.
 */
export function explainUnmigratedTimer(timer: Timer, layout: Layout): string | undefined {
  const kind = kindOf(timer.name)
  if (layout.migratedTimers?.includes(kind)) return undefined
  const amount = argumentsOf(timer)?.find((part) => isNumber(part) && !namesRow(part, timer, layout))
  if (amount === undefined) return undefined
  const { dataVersion } = layout
  return `a pending timer “${kind}” has the argument ${amount}, which may be in a unit that this upgrade changes; to convert its arguments, add .migrate(${dataVersion}, (...old) => […]) to that timer and export migrateTimer, or to keep them, add .migrate(${dataVersion})`
}

function isNumber(part: KeyPart): boolean {
  return typeof part === 'number' || NUMBER_TEXT.test(part)
}

function namesRow(part: KeyPart, { deps }: Timer, layout: Layout): boolean {
  const encoded = `${appendParts('', [part], 0)}:`
  return deps.some((key) => {
    const table = collectionOf(key)
    if (table === undefined || !`${key}:`.includes(encoded)) return false
    // The key of an index can contain an amount, and that of a log has a number that can equal one.
    if (isIndexName(table) || layout.eventLogs?.includes(table)) return false
    // A table can have a price or a time in its key, whose unit a conversion changes. A text there counts as an id.
    return typeof part === 'string' || keepsRows(table, layout)
  })
}

/** A table that is no longer defined may be converted under its new name. */
function keepsRows(table: string, layout: Layout): boolean {
  return layout.tables?.includes(table) === true && !dueConversions(layout).some((one) => one.table === table)
}
