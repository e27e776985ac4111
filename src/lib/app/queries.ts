/** The queries of an application: pages of rows for clients, and its layout for musig's commands. */
import type { Json } from '../base/canonical-json.js'
import type { KeyRange } from '../machines/keyed-state-machine.js'
import { PLAIN_PAGES_PATH } from '../machines/plain-pages.js'
import { ENTRIES_PATH, IS_INITIAL_ROW, LAYOUT_PATH, type Layout, MAX_PAGE_ROWS } from './keys.js'
import { PAGE_PATH, pageOf } from './pages.js'
import { definedTables } from './tables.js'

export function keysOf(path: string): KeyRange | string[] | undefined {
  if (path === LAYOUT_PATH || path === ENTRIES_PATH || path === PLAIN_PAGES_PATH) return []
  const [, prefix, limit, after] = PAGE_PATH.exec(path) ?? []
  if (prefix === undefined || Number(limit) > MAX_PAGE_ROWS) return undefined
  // One more row shows whether there is a next page.
  return { prefix, limit: Number(limit) + 1, ...(after !== undefined && { after }) }
}

export function answerQuery(path: string, values: ReadonlyMap<string, Json>, dataVersion: number): unknown {
  if (path === LAYOUT_PATH) return layoutOf(dataVersion)
  if (path === ENTRIES_PATH) return entriesOf(values)
  return pageOf(path, values)
}

export function layoutOf(dataVersion: number): Layout {
  const indexes = [...definedTables.values()].flatMap((table) => table.indexes)
  return { dataVersion, indexes: Object.fromEntries(indexes.map(({ name, fields }) => [name, fields.toSorted()])) }
}

/** Returns undefined for a table that the application does not define. */
function entriesOf(rowByTable: ReadonlyMap<string, Json>): unknown {
  const [[name, row] = ['', null]] = rowByTable
  const table = definedTables.get(name)
  const fields = row as Record<string, unknown>
  return table?.entriesOf(rowByTable.has(IS_INITIAL_ROW) ? table.parseInitial(fields) : fields)
}
