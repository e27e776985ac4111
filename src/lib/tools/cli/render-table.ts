/** Renders tables: with a rule below the titles on a terminal, and as plain columns in a pipe. */
import { createRequire } from 'node:module'
import type Table from 'cli-table3'
import { inChunks } from '../../base/collections.js'
import { joined, type Painted, paint, plain } from '../../base/sanitize-output.js'
import { columns } from '../../base/terminal-width.js'
import { textOptions } from './terminal-output.js'

/** One cell. Numbers are aligned to the right; undefined is printed as `-`. */
export type Cell = string | number | boolean | undefined | LongCell

/** A text whose beginning says nothing, with the word that replaces it in a column that is cut short. */
interface LongCell {
  readonly text: string
  readonly brief: string
}

/** The options of a table, with defaults for this process's stdout. */
export interface TableOptions {
  /** Whether columns are only separated by two spaces. Default: if stdout is not a terminal. */
  plain?: boolean
  /**
   * The titles of the columns to drop, in this order, while the table is too wide. Other commands
   * show their content.
   */
  spare?: readonly string[]
  /**
   * The titles of columns whose cells are cut if the table is still too wide, in this order. If that
   * is not enough, they are dropped, provided that the other columns fit.
   */
  cut?: readonly string[]
  /** The terminal width in columns. Default: the width of stdout. */
  width?: number
}

const EDGES = ['top', 'top-mid', 'top-left', 'top-right', 'bottom', 'bottom-mid', 'bottom-left', 'bottom-right']
const INNER = ['left', 'left-mid', 'right', 'right-mid', 'mid', 'mid-mid']
const NO_LINES = Object.fromEntries([...EDGES, ...INNER].map((edge) => [edge, '']))
const GAP = '  '
/** The minimum width of a truncated column. */
const MIN_COLUMN_WIDTH = 8
/** The minimum width to which a `LongCell` is truncated. */
const MIN_LONG_CELL_WIDTH = 24
/** The time that cli-table3 takes grows with the square of the rows that it gets at once. */
const ROWS_PER_LAYOUT = 20
const BOLD = 1
const DIM = 2

/** The table as lines of text, without a final newline. */
export function renderTable(
  head: readonly string[],
  rows: readonly (readonly Cell[])[],
  options: TableOptions = {},
): Painted {
  const isPlain = options.plain ?? process.stdout.isTTY !== true
  const { color } = textOptions()
  const width = options.width ?? (process.stdout.columns || Number.POSITIVE_INFINITY)
  const cellsAt = (widths: readonly number[]) =>
    rows.map((row) => head.map((_, column) => textOf(row[column], widths[column])))
  const cells = cellsAt([])
  const right = head.map(
    (_, column) => rows.length > 0 && rows.every((row) => row[column] === undefined || typeof row[column] === 'number'),
  )
  const needed = head.map((title, column) =>
    cells.reduce((widest, row) => Math.max(widest, columns(row[column] ?? '')), columns(title)),
  )
  const widths = isPlain ? needed : narrowed(head, needed, options.cut ?? [], width)
  const uncut = needed.filter((_, column) => !options.cut?.includes(head[column] ?? ''))
  const dropped = [
    ...(totalOf(needed) > width ? (options.spare ?? []) : []),
    ...(totalOf(widths) > width && totalOf(uncut) <= width ? (options.cut ?? []) : []),
  ].find((title) => head.includes(title))
  if (!isPlain && dropped !== undefined) {
    const isKept = (_: unknown, column: number) => head[column] !== dropped
    const keptRows = rows.map((row) => row.filter(isKept))
    return renderTable(head.filter(isKept), keptRows, options)
  }
  const layOut = (some: string[][]) => {
    const table = new (loadTable())({
      chars: { ...NO_LINES, middle: GAP },
      style: { head: [], border: [], 'padding-left': 0, 'padding-right': 0 },
      colAligns: right.map((numbers) => (numbers ? 'right' : 'left')),
      colWidths: widths,
    })
    table.push(...some)
    return table
      .toString()
      .split('\n')
      .map((line) => line.trimEnd())
  }
  const [titles = '', ...lines] = [...inChunks([[...head], ...cellsAt(widths)], ROWS_PER_LAYOUT)].flatMap(layOut)
  if (isPlain)
    return joined(
      [titles, ...lines].map((line) => paint(line)),
      '\n',
    )
  const rule = '─'.repeat(Math.min(totalOf(widths), width))
  return joined(
    [
      paint(titles, color ? BOLD : undefined),
      paint(rule, color ? DIM : undefined),
      ...lines.map((line) => paint(line)),
    ],
    '\n',
  )
}

function textOf(cell: Cell, width = Number.POSITIVE_INFINITY): string {
  if (!isLong(cell)) return plain(String(cell ?? '-'))
  const text = plain(String(cell.text))
  return width < Math.min(columns(text), MIN_LONG_CELL_WIDTH) ? plain(String(cell.brief)) : text
}

function isLong(cell: Cell): cell is LongCell {
  return Object.hasOwn(Object(cell), 'brief')
}

/** Loads cli-table3 on demand, because loading it takes longer than most commands run. */
function loadTable(): typeof Table {
  return createRequire(import.meta.url)('cli-table3')
}

/** The widths of the columns after cutting them in order until the table fits. Titles stay whole. */
function narrowed(head: readonly string[], needed: readonly number[], cut: readonly string[], width: number): number[] {
  const widths = [...needed]
  for (const column of cut.map((title) => head.indexOf(title)).filter((each) => each >= 0)) {
    const whole = widths[column] ?? 0
    const narrowest = Math.max(MIN_COLUMN_WIDTH, columns(head[column] ?? ''))
    widths[column] = Math.min(whole, Math.max(narrowest, whole - Math.max(0, totalOf(widths) - width)))
  }
  return widths
}

function totalOf(widths: readonly number[]): number {
  return widths.reduce((sum, each) => sum + each, GAP.length * (widths.length - 1))
}
