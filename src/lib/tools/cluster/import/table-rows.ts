/** Splits the text of a table into rows and cells, and finds the rows whose quotation marks are ambiguous. */
import { MAX_RECORD_LENGTH } from './json-records.js'

/** A row's cells, or why they cannot be read. */
export type Row = { cells: string[] } | { problem: string }

export interface Dialect {
  delimiters: string[]
  /** Whether the spaces after a delimiter are no part of the next cell. */
  skipsSpaces: boolean
}

/** Each cell takes memory, even if it is empty. */
const MAX_CELLS = 65_536
/** The parser finishes a row only after it has seen a few further characters. */
const LOOKAHEAD = 16
const TOO_LONG = `the row has more than ${MAX_RECORD_LENGTH} characters; look for a quotation mark that is never closed`
const STRAY_QUOTE = 'a cell has a stray quotation mark; put the whole cell in quotation marks, and double those in it'
const JOINED_ROWS =
  'a quotation mark, such as a ditto mark, joins this row with a later one; write the value in its place, or remove the line break from the cell'
const STARTS_WITH_QUOTE = /^\s*"/

/** Yields the rows in groups. The caller must stop at the first problem. */
export async function* splitRows(text: AsyncIterable<string>, dialect: Dialect): AsyncGenerator<Row[]> {
  const { Parser } = await import('csv-parse')
  const rows: Row[] = []
  // The option `on_record` would double the time, because the parser copies its statistics for each call.
  class RowParser extends Parser {
    override push(parsed: { record: string[]; raw: string } | null): boolean {
      if (parsed === null) return super.push(null)
      const problem = findProblem(parsed.record, parsed.raw, dialect)
      rows.push(problem === undefined ? { cells: parsed.record } : { problem })
      return true
    }
  }
  const parser = new RowParser({
    delimiter: dialect.delimiters,
    ltrim: dialect.skipsSpaces,
    record_delimiter: '\n',
    relax_column_count: true,
    // This admits an inch mark in a cell. `hasStrayQuote` refuses what else it would admit.
    relax_quotes: true,
    raw: true,
    ignore_last_delimiters: MAX_CELLS + 1,
  })
  // The callbacks of `write` and `end` get the error too.
  parser.on('error', () => {})
  // The parser's own limit does not count delimiters.
  let unfinishedLength = 0
  for await (const chunk of text) {
    const error = await new Promise((resolve) => parser.write(chunk, resolve))
    unfinishedLength = rows.length > 0 ? 0 : unfinishedLength + chunk.length
    if (error) rows.push({ problem: STRAY_QUOTE })
    else if (unfinishedLength > MAX_RECORD_LENGTH + LOOKAHEAD) rows.push({ problem: TOO_LONG })
    yield rows.splice(0)
  }
  if (await new Promise((resolve) => parser.end(resolve))) rows.push({ problem: 'a quotation mark is never closed' })
  yield rows
}

/** `raw` is the row as it stands in the file. */
function findProblem(cells: readonly string[], raw: string, dialect: Dialect): string | undefined {
  if (raw.length - (raw.endsWith('\n') ? 1 : 0) > MAX_RECORD_LENGTH) return TOO_LONG
  if (cells.length > MAX_CELLS) return `the row has more than ${MAX_CELLS} cells; remove the unused columns`
  if (!raw.includes('"')) return undefined
  const [delimiter = ','] = dialect.delimiters
  if (cells.some((cell, column) => joinsRows(cell, column, cells.length, delimiter))) return JOINED_ROWS
  return hasStrayQuote(cells, raw, dialect) ? STRAY_QUOTE : undefined
}

/**
 * Whether a quoted cell is more likely the end of one row and the start of another. That is so
 * between two ditto marks, which look like the quotation marks around a cell with a line break.
 */
function joinsRows(cell: string, column: number, columns: number, delimiter: string): boolean {
  if (!cell.includes('\n')) return false
  const firstLine = cell.slice(0, cell.indexOf('\n'))
  const lastLine = cell.slice(cell.lastIndexOf('\n') + 1)
  const cellsIn = (line: string): number => line.split(delimiter, columns + 1).length
  if (cellsIn(firstLine) !== columns - column || cellsIn(lastLine) !== column + 1) return false
  // An address may well have a line break and commas in just these places, but hardly tabs.
  if (delimiter === '\t' && columns > 1) return true
  const isAlone = (besideMark: string | undefined): boolean => besideMark?.trim() === ''
  return isAlone(firstLine.split(delimiter)[0]) && isAlone(lastLine.split(delimiter).at(-1))
}

/**
 * Whether a cell begins with a quotation mark, but is not quoted as a whole. Its writer has then
 * probably forgotten to close or to double a mark, and the cell would keep marks that are no data.
 */
function hasStrayQuote(cells: readonly string[], raw: string, { delimiters, skipsSpaces }: Dialect): boolean {
  if (!cells.some((cell) => STARTS_WITH_QUOTE.test(cell))) return false
  // Many programs separate cells with tabs and never quote them, not even “"Big" saw”.
  const isPlainText = (cell: string): boolean => delimiters.join() === '\t' && !/[\t\n]|"\s*$/.test(cell)
  let offset = 0
  for (const cell of cells) {
    while (skipsSpaces && raw[offset] === ' ') offset++
    const quoted = `"${cell.replaceAll('"', '""')}"`
    const written = raw.startsWith(quoted, offset) ? quoted : cell
    if (!raw.startsWith(written, offset)) return true
    if (written === cell && STARTS_WITH_QUOTE.test(cell) && !isPlainText(cell)) return true
    offset += written.length + 1
  }
  return false
}
