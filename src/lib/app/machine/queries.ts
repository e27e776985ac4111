/** The queries of an application: pages of rows for clients, and its layout for musig's commands. */

import type { Json } from '../../base/canonical-json.js'
import type { KeyRange } from '../../protocol/machines/keyed-state-machine.js'
import { PLAIN_PAGES_PATH } from '../../protocol/machines/plain-pages.js'
import { formsOf, isFormsPath } from './data-forms.js'
import {
  ENTRIES_PATH,
  IS_INITIAL_ROW,
  isIndexName,
  LAYOUT_KEY,
  LAYOUT_PATH,
  type Layout,
  type Migration,
  TIMER_PREFIX,
} from './keys.js'
import { MAX_PAGE_ROWS, PAGE_PATH, pageOf } from './pages.js'
import { answerHolderQuery, HOLDER_PATH_START, keysOfHolderQuery } from './sealed/holder-queries.js'
import { definedTables, removedTables } from './tables.js'
import { timerMigrations } from './timers.js'

export function keysOf(path: string, dataVersion: number): KeyRange | string[] | undefined {
  if (path === LAYOUT_PATH || path === ENTRIES_PATH || path === PLAIN_PAGES_PATH) return []
  const [, prefix, limit, version, , after] = PAGE_PATH.exec(path) ?? []
  if (prefix === undefined) {
    if (path.startsWith(HOLDER_PATH_START)) return keysOfHolderQuery(path)
    return isFormsPath(path) ? [LAYOUT_KEY] : undefined
  }
  if (Number(limit) > MAX_PAGE_ROWS) return undefined
  // Signers push only ranges, so a live list falls back to the query, which has no answer.
  if (isRemoved(prefix) || isOtherVersion(version, dataVersion)) return []
  // One more row shows whether there is a next page.
  return { prefix, limit: Number(limit) + 1, ...(after !== undefined && { after }) }
}

/** `isExported` says whether the module exports the library's `query`, and no wrapper that may rewrite pages. */
export function answerQuery(
  path: string,
  values: ReadonlyMap<string, Json>,
  dataVersion: number,
  isExported: () => boolean,
): unknown {
  // Signers that pushed the stored rows would show something else than a wrapper does.
  if (path === PLAIN_PAGES_PATH) return isExported()
  if (path === LAYOUT_PATH) return layoutOf(dataVersion)
  if (path === ENTRIES_PATH) return entriesOf(values)
  if (path.startsWith(HOLDER_PATH_START)) return answerHolderQuery(path, values)
  const page = PAGE_PATH.exec(path)
  if (!page && isFormsPath(path))
    return formsOf(layoutOf(dataVersion), values.get(LAYOUT_KEY) as Layout | undefined, isExported())
  // A wrapper that hides fields may not recognize a path with a version.
  if (page?.[3] !== undefined && (isOtherVersion(page[3], dataVersion) || !isExported())) return undefined
  return values.size === 0 && isRemoved(path) ? undefined : pageOf(path, values)
}

function isOtherVersion(version: string | undefined, dataVersion: number): boolean {
  return version !== undefined && Number(version) !== dataVersion
}

/** A page that was opened before an upgrade would otherwise show such a list as empty. */
function isRemoved(path: string): boolean {
  const [, , name = '', rest] = path.split(':', 4)
  if (rest === undefined || definedTables.has(name)) return false
  if (!isIndexName(name)) return removedTables.has(name)
  return !definedTables.get(name.slice(0, name.indexOf('.')))?.indexes.some((index) => index.name === name)
}

export function layoutOf(dataVersion: number): Required<Layout> {
  const tables = [...definedTables.values()]
  const indexes = tables.flatMap((table) => table.indexes)
  const conversions = tables.flatMap(({ name, conversions }) =>
    [...conversions.keys()].map((version): Migration => ({ type: 'convert', table: name, version })),
  )
  for (const [kind, migrations] of timerMigrations)
    for (const [version, convert] of migrations)
      if (convert) conversions.push({ type: 'convert', table: TIMER_PREFIX + kind, version })
  return {
    dataVersion,
    indexes: Object.fromEntries(indexes.map(({ name, fields }) => [name, fields.toSorted()])),
    tables: tables.map(({ name }) => name),
    eventLogs: tables.filter((table) => table.isEventLog).map(({ name }) => name),
    migrations: [...conversions, ...removedTables.values()],
    migratedTimers: [...timerMigrations].filter(([, migrations]) => migrations.has(dataVersion)).map(([kind]) => kind),
  }
}

/** Returns undefined for a table that the application does not define. */
function entriesOf(rowByTable: ReadonlyMap<string, Json>): unknown {
  const [[name, row] = ['', null]] = rowByTable
  const table = definedTables.get(name)
  const fields = row as Record<string, unknown>
  return rowByTable.has(IS_INITIAL_ROW) ? table?.entriesOf(table.parseInitial(fields)) : table?.entriesOfStored(fields)
}
