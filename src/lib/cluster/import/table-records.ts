/**
 * Reads a table, as a spreadsheet saves it in CSV, from a stream of text. Each row becomes a JSON
 * object with the names in the header. A cell is text unless its column is declared as a number, so
 * that “007” keeps its zeros. Rows have the numbers that a spreadsheet shows.
 */
import type { CsvError } from 'csv-parse'
import type { Json } from '../../base/canonical-json.js'
import { findChangedNumber } from '../../base/detect-ambiguous-json.js'
import { MusigError } from '../../base/errors.js'
import { excerpt } from '../../base/normalize-user-input.js'
import type { JsonDocument } from '../../base/text-decoding.js'
import { MAX_RECORD_LENGTH, type Records } from './json-records.js'

export interface TableOptions {
  /** The names and values of the fields that every row gets. */
  fields: readonly (readonly [name: string, value: string])[]
  /** The names of the columns and fields that are numbers. */
  numbers: readonly string[]
  /** By default, the one that the header uses. */
  delimiter?: string | undefined
  decimalMark?: '.' | ',' | undefined
}

const DELIMITERS = [',', ';', '\t']
/** A first line that names the delimiter. Spreadsheets do not show it as a row. */
const DELIMITER_LINE = /^"?sep=(.)"?[,;\t]*\n/i
const TOTAL_LABEL = /^((grand |sub)?totals?|sum|summe|gesamt):?$/i
const SYNTAX_PROBLEMS: Partial<Record<CsvError['code'], string>> = {
  CSV_QUOTE_NOT_CLOSED: 'a quotation mark is never closed',
  CSV_MAX_RECORD_SIZE: `the row has more than ${MAX_RECORD_LENGTH} characters; look for a quotation mark that is never closed`,
}
const STRAY_QUOTE = 'a cell has a stray quotation mark; put the whole cell in quotation marks, and double those in it'

/** `start` is the start of the text, including its header. Throws `BAD_INPUT` with the row's number. */
export async function* readTable(
  text: AsyncIterable<string>,
  start: string,
  what: string,
  options: TableOptions,
): Records {
  const { parse } = await import('csv-parse')
  const [hiddenLine = '', named] = DELIMITER_LINE.exec(start) ?? []
  const [headerLine = ''] = /^.*\S.*$/m.exec(start.slice(hiddenLine.length).replace(/"[^"]*"/g, 'x')) ?? []
  const delimiter = options.delimiter ?? named ?? findDelimiter(headerLine, what)
  const [, ...laterNames] = delimiter === undefined ? [] : headerLine.split(delimiter)
  const rows: string[][] = []
  const parser = parse({
    // With a single column, a cell with any of these must be quoted. A title could otherwise pass
    // for the header, and each row for one cell.
    delimiter: delimiter ?? DELIMITERS,
    // If the header has a space after each delimiter, that space is no part of the cells either.
    ltrim: laterNames.length > 0 && laterNames.every((name) => name.startsWith(' ')),
    record_delimiter: '\n',
    relax_column_count: true,
    max_record_size: MAX_RECORD_LENGTH,
    on_record: (row: string[]) => void rows.push(row),
  })
  // The callbacks of `write` and `end` get the error too.
  parser.on('error', () => {})
  let number = 0
  let header: Header | undefined
  /** A row that looks like a total. It is data only if another row follows. */
  let total: JsonDocument | undefined
  const refuse = (why: string) => new MusigError('BAD_INPUT', `${what}, row ${number}: ${why}`)
  function* parsedRows(error: unknown): Generator<JsonDocument> {
    for (const cells of rows.splice(0)) {
      number++
      if (cells.every((cell) => cell.trim() === '')) continue
      if (!header) {
        header = new Header(cells, { ...options, delimiter }, refuse)
        continue
      }
      if (total) yield total
      const row = { json: header.objectOf(cells), number }
      total = isTotal(cells) ? row : undefined
      if (!total) yield row
    }
    if (!error) return
    number++
    throw refuse(SYNTAX_PROBLEMS[(error as CsvError).code] ?? STRAY_QUOTE)
  }
  let skipped = hiddenLine.length
  for await (const chunk of text) {
    yield parsedRows(await new Promise((resolve) => parser.write(chunk.slice(skipped), resolve)))
    skipped = Math.max(0, skipped - chunk.length)
  }
  yield parsedRows(await new Promise((resolve) => parser.end(resolve)))
  if (!total) return
  number = total.number
  throw refuse('the last row looks like a total; remove it, or move it up if it is data')
}

function isTotal(cells: readonly string[]): boolean {
  const start = cells.findIndex((cell) => cell.trim() !== '')
  return TOTAL_LABEL.test(cells[start]?.trim() ?? '') && !cells.slice(start + 1).some((cell) => /\p{L}/u.test(cell))
}

function findDelimiter(header: string, what: string): string | undefined {
  const used = DELIMITERS.filter((delimiter) => header.includes(delimiter))
  if (used.length <= 1) return used[0]
  const names = used.map((delimiter) => (delimiter === '\t' ? 'tabs' : `“${delimiter}”`))
  throw new MusigError(
    'BAD_INPUT',
    `the header of ${what} has ${names.join(' and ')}; say with --delimiter which of them separates the columns`,
  )
}

/** Turns the cells of a row into an object. */
class Header {
  readonly #names: string[]
  readonly #fixed: [string, Json][]

  constructor(
    cells: readonly string[],
    private readonly options: TableOptions,
    private readonly refuse: (why: string) => MusigError,
  ) {
    this.#names = cells.map((cell) => cell.trim().normalize())
    const columns = this.#names.filter((name) => name !== '')
    const all = new Set<string>()
    for (const name of [...columns, ...options.fields.map(([name]) => name)]) {
      if (all.has(name))
        throw refuse(`the header and --field have the name “${excerpt(name)}” twice; rename or remove one`)
      all.add(name)
    }
    const unknown = options.numbers.find((name) => !all.has(name))
    if (unknown !== undefined)
      throw refuse(
        `--number names “${excerpt(unknown)}”, but the header has only ${columns.map((name) => `“${excerpt(name)}”`).join(', ')}; the first row must name the columns`,
      )
    this.#fixed = options.fields.flatMap(([name, value]) => this.#fieldOf(name, value))
  }

  objectOf(cells: readonly string[]): Json {
    const names = this.#names
    if (cells.length < names.findLastIndex((name) => name !== '') + 1)
      throw this.refuse(
        `it has ${cells.length} of the header’s ${names.length} cells; add the missing ones, or remove the row`,
      )
    if (cells.every((cell, column) => cell.trim() === (names[column] ?? '')) && names.length > 1)
      throw this.refuse('it repeats the header; remove the row')
    const fields = [...this.#fixed]
    for (const [column, cell] of cells.entries()) {
      const name = names[column]
      if (name) fields.push(...this.#fieldOf(name, cell))
      else if (cell.trim() !== '')
        throw this.refuse(
          `column ${column + 1} has “${excerpt(cell)}”, but no name in the header; the first row must name all columns, and a cell that contains the delimiter needs quotation marks`,
        )
    }
    return Object.fromEntries(fields)
  }

  /** An empty cell is no number, so its field is left out. */
  #fieldOf(name: string, cell: string): [string, Json][] {
    if (!this.options.numbers.includes(name)) return [[name, cell]]
    return cell.trim() === '' ? [] : [[name, this.#numberOf(name, cell.trim())]]
  }

  #numberOf(name: string, cell: string): number {
    const { decimalMark, delimiter } = this.options
    const refuse = (why: string) => this.refuse(`“${excerpt(cell)}” in the column “${excerpt(name)}” ${why}`)
    const [, sign, whole, mark, fraction, exponent = ''] =
      /^([+−-]?)0*(\d+)(?:([.,])(\d+))?(e[+-]?\d+)?$/i.exec(cell) ?? []
    if (whole === undefined) throw refuse('is not a number; save it without a unit and without separators of thousands')
    if (mark !== undefined && mark !== (decimalMark ?? '.'))
      throw refuse(
        `has a “${mark}”; give --decimal-mark ${mark} if that begins the decimals, or save the number without it`,
      )
    // Spreadsheets that separate cells with semicolons or tabs may write a thousand as 1.000.
    if (decimalMark === undefined && (delimiter ?? ',') !== ',' && /^\D?[1-9]\d{0,2}\.\d{3}$/.test(cell))
      throw refuse(
        'is ambiguous; give --decimal-mark . if the point begins the decimals, or save the number without it',
      )
    const json = `${sign === '' || sign === '+' ? '' : '-'}${whole}${mark ? `.${fraction}` : ''}${exponent}`
    if (findChangedNumber(json) !== undefined)
      throw refuse('cannot be kept exactly as a number; leave the column out of --number')
    // JSON has no negative zero.
    return Number(json) + 0
  }
}
