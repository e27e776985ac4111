/** Converts rows and timers, and builds all indexes when `dataVersion` rises (building/tables.md, *Upgrades*). */

import type { Json } from '../../base/canonical-json.js'
import type { Timer } from '../../protocol/machines/keyed-state-machine.js'
import { appendParts, collectionOf, isIndexName, LAYOUT_KEY, type Layout } from './keys.js'
import {
  describeCollection,
  dueConversions,
  explainLostTable,
  layoutAfterUpgrade,
  upgradeProblem,
} from './layout-changes.js'
import { layoutOf } from './queries.js'
import type { Sharing } from './sealed/records.js'
import { checkSameSharing, takeRecord } from './sealed/sealed-fields.js'
import { definedTables, removedTables } from './tables.js'
import { argumentsOf, explainUnmigratedTimer, kindOf } from './timer-migrations.js'
import { timerMigrations } from './timers.js'

/** Keeps the keys that belong to no table. */
export function migrateEntry(key: string, value: Json, dataVersion: number): [string, unknown][] {
  if (key === LAYOUT_KEY) return [[key, migrateLayout(value as Layout, layoutOf(dataVersion))]]
  const collection = collectionOf(key)
  if (collection === undefined) return [[key, value]]
  if (isIndexName(collection)) return []
  const removal = removedTables.get(collection)
  const name = removal?.version === dataVersion ? removal.to : collection
  const old = value as Record<string, unknown>
  const counted = takeRecord(key, old)
  if (name === undefined) return dropRow(key, counted)
  const table = definedTables.get(name)
  // The stored layout lacks a table that was added without a new version, so each row is checked too.
  if (!table) throw new RangeError(explainLostTable(name, dataVersion))
  const convert = table.conversions.get(dataVersion)
  const row = convert ? convert(old) : old
  if (row === undefined)
    throw new TypeError(`the migration of the table “${name}” must return a row, or null to delete it`)
  return row === null ? dropRow(key, counted) : table.entriesOf(row, counted)
}

function dropRow(key: string, counted: Sharing | undefined): [] {
  if (counted) checkSameSharing(key, counted, {})
  return []
}

function migrateLayout(stored: Layout, next: Layout): Layout {
  const problem = upgradeProblem(stored, next)
  if (problem) throw new RangeError(problem)
  return layoutAfterUpgrade(stored, next)
}

/** A converted timer keeps its keys, and finds any further ones when it fires. */
export function migrateTimer(timer: Timer, dataVersion: number): Timer | null {
  const old = argumentsOf(timer)
  if (old === undefined) return timer
  const kind = kindOf(timer.name)
  const convert = timerMigrations.get(kind)?.get(dataVersion)
  if (!convert) {
    const layout = layoutOf(dataVersion)
    const problem = dueConversions(layout).length > 0 && explainUnmigratedTimer(timer, layout)
    if (problem) throw new RangeError(problem)
    return timer
  }
  const id = convert(...old)
  if (id === null) return null
  if (!Array.isArray(id))
    throw new TypeError(`the migration of the timer “${kind}” must return a list of arguments, or null to cancel it`)
  return { ...timer, name: appendParts(kind, id, 0), value: { ...(timer.value as object), id } }
}

export function checkDataVersion(dataVersion: number): void {
  for (const { table, version } of layoutOf(dataVersion).migrations) {
    if (!Number.isSafeInteger(version))
      throw new TypeError(
        `a migration of ${describeCollection(table)} needs a dataVersion, not ${JSON.stringify(version)}`,
      )
    if (version > dataVersion)
      throw new RangeError(
        `${describeCollection(table)} has a migration to version ${version}, but dataVersion is ${dataVersion}; raise it`,
      )
  }
}
