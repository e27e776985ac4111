/** Renders the stored data: the keys with a prefix, and the rows of a table. */
import type { ComponentChildren } from 'preact'
import { isIndexName } from '../../app/machine/keys.js'
import { cut } from '../../base/terminal-width.js'
import { Card, Table } from '../../inspect/style/components.js'
import type { EntriesResponse } from '../../protocol/contract/entries.js'
import { explorerPage } from './page-layout.js'
import { fieldsIn, type KeyListing, type RowSelection, type Tables } from './stored-data.js'
import { dateText, encoded, keyPath } from './values.js'

const MAX_COLUMNS = 24
/** The widths of a cell and of a whole value, in characters. The page of a key shows the rest. */
const WIDTHS = { cell: 48, value: 160 }
/** The years 2001 to 2286. Smaller numbers of milliseconds are likely to be durations. */
const TIMES_MS = { from: 1e12, to: 1e13 }

type Selection = Partial<Record<'prefix' | 'table' | 'scope' | 'cursor', string | undefined>>

function dataPath(selection: Selection): string {
  const query = Object.entries(selection).flatMap(([name, value]) => (value ? `${name}=${encoded(value)}` : []))
  return query.length > 0 ? `/data?${query.join('&')}` : '/data'
}

export function keysPage(cluster: string, tables: Tables | undefined, selection: Selection, page: KeyListing): string {
  const rows = page.entries.map(({ key, text = '' }) => [
    <a href={keyPath(key)}>
      <bdi>{key}</bdi>
    </a>,
    <code>{cut(text, WIDTHS.value)}</code>,
  ])
  return dataPage(
    cluster,
    tables,
    undefined,
    <Card id="rows" title="Keys" aside={<Paging selection={selection} next={page.next} />}>
      <Filter name="prefix" label="Prefix" value={selection.prefix} />
      {page.longerPrefixes.length > 0 && (
        <nav class="prefixes" aria-label="Longer prefixes">
          {page.longerPrefixes.map((prefix) => (
            <a href={dataPath({ prefix })}>
              <bdi>{prefix}</bdi>
            </a>
          ))}
          {page.hasMorePrefixes && <small>and more</small>}
        </nav>
      )}
      {rows.length > 0 ? (
        <Table class="keys" head={['key', 'value']} rows={rows} />
      ) : (
        <p class="empty faint">No keys.</p>
      )}
    </Card>,
  )
}

export function tablePage(
  cluster: string,
  tables: Tables | undefined,
  selection: RowSelection,
  { entries, next }: EntriesResponse,
): string {
  const { table } = selection
  const parsed = entries.map(({ key, text }) => ({ key, fields: fieldsIn(text) ?? new Map([['value', text]]) }))
  const names = [...new Set(parsed.flatMap(({ fields }) => [...fields.keys()]))]
  const columns = names.slice(0, MAX_COLUMNS)
  const rows = parsed.map(({ key, fields }) => {
    const [, scope, , ...parts] = key.split(':')
    return [
      <a href={keyPath(key)} title={key}>
        <bdi>{cut(parts.map(partText).join(', ').trim() || table, WIDTHS.cell)}</bdi>
      </a>,
      <a href={dataPath({ table, scope })}>
        <bdi>{scope}</bdi>
      </a>,
      ...columns.map((name) => (fields.has(name) ? <Cell name={name} value={fields.get(name)} /> : null)),
    ]
  })
  const head = ['Key', 'Scope', ...columns.map((name) => cut(name, WIDTHS.cell))]
  const title = `${isIndexName(table) ? 'Index' : 'Table'} ${table}`
  const none = next === null ? 'No rows.' : 'No rows in the scopes that were searched so far. Next searches further.'
  return dataPage(
    cluster,
    tables,
    table,
    <Card id="rows" title={title} aside={<Paging selection={selection} next={next} />}>
      <Filter name="scope" label="Scope" value={selection.scope}>
        <input type="hidden" name="table" value={table} />
      </Filter>
      {rows.length > 0 ? <Table class="rows" head={head} rows={rows} /> : <p class="empty faint">{none}</p>}
      {names.length > MAX_COLUMNS && (
        <small>
          These are {MAX_COLUMNS} of {names.length} columns. Open a key to see its whole row.
        </small>
      )}
    </Card>,
  )
}

/** Undoes the encoding of a descending number, of a number, or of a text. */
function partText(part: string): string {
  if (/^~\d{16}$/.test(part)) return `↓${Number.MAX_SAFE_INTEGER - Number(part.slice(1))}`
  return /^0\d{15}$/.test(part) ? String(Number(part)) : part.replace(/%(?:25|2a|3a)/g, decodeURIComponent)
}

function Cell({ name, value }: { name: string; value: unknown }) {
  if (typeof value === 'string') return <bdi>{cut(value, WIDTHS.cell)}</bdi>
  const isTime = name.endsWith('Ms') && typeof value === 'number' && value >= TIMES_MS.from && value < TIMES_MS.to
  return isTime ? (
    <span title={String(value)}>{dateText(value)}</span>
  ) : (
    <code>{cut(JSON.stringify(value), WIDTHS.cell)}</code>
  )
}

/** The page does not refresh itself, because that would repeat its search and clear its form. */
function dataPage(cluster: string, tables: Tables | undefined, table: string | undefined, card: ComponentChildren) {
  return explorerPage(
    { cluster, title: table ?? 'Data', section: 'Data', isLive: false },
    <>
      <h1 class="title">Data</h1>
      {tables ? (
        <div class="browser">
          <TableList tables={tables} current={table} />
          {card}
        </div>
      ) : (
        card
      )}
    </>,
  )
}

function TableList({ tables: { names, isComplete }, current }: { tables: Tables; current: string | undefined }) {
  return (
    <Card id="tables" title="Tables">
      <nav aria-label="Tables">
        {[...names, undefined].map((table) => (
          <a
            href={dataPath({ table })}
            class={table && isIndexName(table) ? 'index' : undefined}
            aria-current={table === current ? 'page' : undefined}
          >
            {table ?? 'All keys'}
          </a>
        ))}
      </nav>
      {names.length === 0 && <small>No table has rows yet.</small>}
      {!isComplete && (
        <>
          <small>Not all scopes were searched. Open any other table by its name.</small>
          <Filter name="table" label="Table" />
        </>
      )}
    </Card>
  )
}

function Filter(props: { name: string; label: string; value?: string | undefined; children?: ComponentChildren }) {
  return (
    <form action="/data" class="filter">
      {props.children}
      <label>
        {props.label} <input name={props.name} value={props.value} maxlength={127} />
      </label>
      <button type="submit">Show</button>
    </form>
  )
}

function Paging({ selection, next }: { selection: Selection; next: string | null }) {
  return (
    <div class="row">
      <small class="faint">One node’s report. Open a key for its history.</small>
      {selection.cursor && (
        <a class="button" href={dataPath({ ...selection, cursor: undefined })}>
          First
        </a>
      )}
      {next !== null && (
        <a class="button" href={dataPath({ ...selection, cursor: next })}>
          Next
        </a>
      )}
    </div>
  )
}
