/** The queries of an application: pages of rows for clients, and its layout for musig's commands. */
import type { Json } from '../base/canonical-json.js'
import type { KeyRange } from '../machines/keyed-state-machine.js'
import { ENTRIES_PATH, IS_INITIAL_ROW, LAYOUT_PATH, type Layout, MAX_PAGE_ROWS, type Page } from './keys.js'
import { definedTables } from './tables.js'

/** A page reads only keys that begin as its path does, so the grant of the path covers them. */
const PAGE_PATH = /^(in:[^*]*)\*([1-9]\d*)(?:,(.+))?$/s

export function keysOf(path: string): KeyRange | string[] | undefined {
  if (path === LAYOUT_PATH || path === ENTRIES_PATH) return []
  const [, prefix, limit, after] = PAGE_PATH.exec(path) ?? []
  if (prefix === undefined || Number(limit) > MAX_PAGE_ROWS) return undefined
  // One more row shows whether there is a next page.
  return { prefix, limit: Number(limit) + 1, ...(after !== undefined && { after }) }
}

export function answerQuery(path: string, values: ReadonlyMap<string, Json>, dataVersion: number): unknown {
  if (path === LAYOUT_PATH) return layoutOf(dataVersion)
  if (path === ENTRIES_PATH) return entriesOf(values)
  return pageOf(values, Number(PAGE_PATH.exec(path)?.[2]))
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

function pageOf(values: ReadonlyMap<string, Json>, limit: number): Page<Json> {
  const next = values.size > limit ? [...values.keys()][limit - 1] : undefined
  return { rows: [...values.values()].slice(0, limit), next: next ?? null }
}
