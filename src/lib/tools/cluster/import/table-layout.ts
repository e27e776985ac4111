/**
 * Finds the header of a table and the character between its cells, from the first rows. People put
 * titles above a table, and a title that passed for the header would give every row the wrong names.
 */
import { MusigError } from '../../../base/errors.js'
import { excerpt } from '../../../base/normalize-user-input.js'

export const DELIMITERS = [',', ';', '\t']
/** These also occur in the names and cells of a single column, so the rows below must have them too. */
const BAR = '|'
const RARE_DELIMITERS = /[:~^¦\p{Cc}]| {2,}/u
const MAX_TITLE_ROWS = 4
/** How many rows below a header must fit it. */
const COMPARED_ROWS = 4
/** As in “# Exported: 2024-03-01”. A column may well be named “#” or “# of items”. */
const EXPORT_NOTE = /^# .*: /
const COMMON_NAME = /^\s*(id|name|key|e-?mail)\s*$/i
const FIGURE = /^[^\p{L}]*\d[^\p{L}]*$/u

interface Layout {
  /** The number of rows above the header. */
  titleRows: number
  /** The header, without quotation marks and the signs between them. */
  headerLine: string
  /** Undefined for a single column. */
  delimiter: string | undefined
}

/** What the user has said about the table. */
interface Known {
  delimiter: string | undefined
  /** The names of columns, in lower case. */
  columns: readonly string[]
}

/** A row that is not empty. */
interface Line {
  text: string
  index: number
  /** The row as a header: its delimiter, and its cells up to the last one that is filled. */
  delimiter: string | undefined
  cells: string[]
}

/** `start` is the start of the table. Throws `BAD_INPUT` if the header or the delimiter is in doubt. */
export function findLayout(start: string, what: string, known: Known): Layout {
  const lines = firstLinesOf(start, known.delimiter)
  if (lines[0]?.text.startsWith('```'))
    throw new MusigError('BAD_INPUT', `${what} begins with a mark of Markdown; remove the lines with “\`\`\`”`)
  const headerAt = findHeader(lines, known)
  const [header, below] = lines.slice(headerAt)
  if (!header) return { titleRows: 0, headerLine: '', delimiter: known.delimiter }
  if (headerAt === 0 && mayBeTitle(lines, known))
    throw new MusigError(
      'BAD_INPUT',
      `${what}, row ${header.index + 1}, could be a title or the header; remove it if it is a title, and otherwise any empty row below it and any spaces after its commas`,
    )
  if (known.delimiter === undefined) refuseUnclearDelimiter(header, below, what)
  return { titleRows: headerAt === 0 ? 0 : header.index, headerLine: header.text, delimiter: header.delimiter }
}

function firstLinesOf(start: string, given: string | undefined): Line[] {
  // A quotation mark within a word, as in 12", does not begin a quoted cell.
  const unquoted = start.replace(/(?<![\p{L}\p{N}(])"([^"]*(?:""[^"]*)*)"/gu, (_, cell: string) =>
    cell.replace(/[^\p{L}\p{N} ]| {2,}/gu, '_').replaceAll(given ?? ',', '_'),
  )
  const filled = unquoted
    .split('\n')
    .map((text, index) => ({ text, index }))
    .filter(({ text }) => /[^\s,;|]/.test(given === undefined ? text : text.replaceAll(given, '')))
    .slice(0, MAX_TITLE_ROWS + COMPARED_ROWS + 1)
  return filled.map(({ text, index }, i) => {
    const hasBars = text.includes(BAR) && (filled[i + 1]?.text.includes(BAR) ?? true)
    const delimiter = given ?? DELIMITERS.find((one) => text.includes(one)) ?? (hasBars ? BAR : undefined)
    return { text, index, delimiter, cells: cellsOf(text, delimiter) }
  })
}

function cellsOf(text: string, delimiter: string | undefined): string[] {
  const cells = delimiter === undefined ? [text] : text.split(delimiter)
  return cells.slice(0, cells.findLastIndex((cell) => cell.trim() !== '') + 1)
}

/** Returns the place of the header among the lines. That is the first one, unless it cannot be the header. */
function findHeader(lines: readonly Line[], { columns }: Known): number {
  const [first] = lines
  if (!first) return 0
  const afterNotes = lines.findIndex(({ text }) => !EXPORT_NOTE.test(text))
  if (afterNotes > 0 && first.cells.length === 1) return afterNotes
  const lacksColumns = columns.length > 0 && !hasColumns(first, columns)
  if (!lacksColumns && fitsRowsBelow(lines, 0)) return 0
  const found = lines.slice(0, MAX_TITLE_ROWS + 1).findIndex((line, at) => {
    if (at === 0 || !fitsRowsBelow(lines, at) || !looksLikeNames(line)) return false
    const above = lines.slice(0, at)
    if (columns.length > 0) return lacksColumns && hasColumns(line, columns)
    if (above.some(({ cells }) => cells.length >= line.cells.length)) return false
    // Narrow rows of data could otherwise pass for titles, and “Smith,John” under “name” for the header.
    const isSetApart = (above.at(-1)?.index ?? 0) + 1 < line.index
    if (at === 1 && isSetApart) return true
    return above.every(({ text, cells }) => text.startsWith('#') || (cells.length === 1 && /\S\s+\S/.test(text)))
  })
  return Math.max(0, found)
}

function fitsRowsBelow(lines: readonly Line[], at: number): boolean {
  const [header, ...rows] = lines.slice(at, at + 1 + COMPARED_ROWS)
  if (!header || (at > 0 && rows.length === 0)) return false
  const { delimiter, cells } = header
  if (delimiter === undefined) return rows.every((row) => row.delimiter === undefined || row.cells.length === 1)
  const [next] = rows
  const isComplete = next === undefined || next.text.split(delimiter).length >= cells.length
  return isComplete && rows.every(({ text }) => cellsOf(text, delimiter).length <= cells.length)
}

/** In “Smith, John”, the space shows that the comma is a part of the text. */
function looksLikeNames({ text, delimiter, cells }: Line): boolean {
  if (delimiter === ',' && cells.length === 2 && text.includes(', ')) return false
  return cells.every((cell, i) => (/\p{L}/u.test(cell) && !/^\s*\d/.test(cell)) || (i === 0 && cell === ''))
}

function hasColumns({ cells }: Line, columns: readonly string[]): boolean {
  const simplified = (name: string): string =>
    name
      .normalize()
      .toLowerCase()
      .replace(/[^\p{L}\p{N}]/gu, '')
  return columns.every((column) => cells.some((cell) => simplified(cell) === simplified(column)))
}

/**
 * Whether the first line is set apart like a title, and the next one could be the header as well.
 * Some programs write an empty row after every row, and their first one is no title.
 */
function mayBeTitle([first, second, third]: readonly Line[], { columns }: Known): boolean {
  if (!first || !second || !third || columns.length > 0 || !looksLikeNames(second)) return false
  const isAboveEmptyRow = second.index > first.index + 1 && third.index === second.index + 1
  const isSentence = first.delimiter === ',' && first.text.includes(', ') && !second.text.includes(', ')
  if (!isAboveEmptyRow && !isSentence) return false
  if (first.cells.length === 1 && /\S\s+\S/.test(first.text)) return true
  return second.cells.some((cell) => COMMON_NAME.test(cell)) || third.cells.some((cell) => FIGURE.test(cell))
}

function refuseUnclearDelimiter({ text, delimiter }: Line, below: Line | undefined, what: string): void {
  const refuse = (problem: string): MusigError => new MusigError('BAD_INPUT', `the header of ${what} has ${problem}`)
  const used = DELIMITERS.filter((one) => text.includes(one))
  if (used.length > 1) {
    const names = used.map((one) => (one === '\t' ? 'tabs' : `“${one}”`))
    throw refuse(`${names.join(' and ')}; say with --delimiter which of them separates the columns`)
  }
  const [rare] = (delimiter === undefined && RARE_DELIMITERS.exec(text.trim())) || []
  if (rare === undefined || !below?.text.trim().includes(rare.slice(0, 2))) return
  throw refuse(
    rare.startsWith(' ')
      ? 'columns that are aligned with spaces; save it with a delimiter such as a comma, or give --delimiter , if it has one column'
      : `“${excerpt(rare)}”, like the row below it; name that with --delimiter, or give --delimiter , if it has one column`,
  )
}
