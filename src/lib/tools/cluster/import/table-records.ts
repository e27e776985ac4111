/**
 * Reads a table, as a spreadsheet saves it in CSV, from a stream of text. Each row becomes a JSON
 * object with the names in the header. A cell is text unless its column is declared as a number or
 * a Boolean, so that “007” keeps its zeros. Rows have the numbers that a spreadsheet shows.
 */
import type { Json } from '../../../base/canonical-json.js'
import { findChangedNumber } from '../../../base/detect-ambiguous-json.js'
import { MusigError } from '../../../base/errors.js'
import { excerpt } from '../../../base/normalize-user-input.js'
import type { JsonDocument } from '../../../base/text-decoding.js'
import type { Records } from './json-records.js'
import { DELIMITERS, findLayout } from './table-layout.js'
import { type Row, splitRows } from './table-rows.js'

export interface TableOptions {
  /** The names and values of the fields that every row gets. */
  fields: readonly (readonly [name: string, value: string])[]
  /** The names of the columns and fields that are numbers. */
  numbers: readonly string[]
  /** The names of the columns and fields that are Booleans. */
  booleans?: readonly string[] | undefined
  /** By default, the one that the header uses. */
  delimiter?: string | undefined
  decimalMark?: '.' | ',' | undefined
}

/** A first line that names the delimiter. Spreadsheets do not show it as a row. */
const DELIMITER_LINE = /^"?sep=(.)"?[,;\t]*\n/i
const TOTAL_LABEL = /^((grand |sub)?totals?|sum|summe|gesamt):?$/i
const ROW_NUMBER = /^(0|[1-9]\d*)$/
/** As spreadsheets, databases and people write them, in lower case. */
const TRUE_WORDS = ['true', 't', 'yes', 'y', '1', 'wahr', 'vrai', 'verdadero']
const FALSE_WORDS = ['false', 'f', 'no', 'n', '0', 'falsch', 'faux', 'falso']

/** `start` is the start of the text, including its header. Throws `BAD_INPUT` with the row's number. */
export async function* readTable(
  text: AsyncIterable<string>,
  start: string,
  what: string,
  options: TableOptions,
  warn: (message: string) => void,
): Records {
  const [hiddenLine = '', named] = DELIMITER_LINE.exec(start) ?? []
  const fieldNames = options.fields.map(([name]) => name.toLowerCase())
  const declared = [...options.numbers, ...(options.booleans ?? [])].map((name) => name.toLowerCase())
  const { titleRows, headerLine, delimiter } = findLayout(start.slice(hiddenLine.length), what, {
    delimiter: options.delimiter ?? named,
    columns: declared.filter((name) => !fieldNames.includes(name)),
  })
  if (titleRows > 0) warn(`row ${titleRows + 1} of ${what} is its header, and the title above it is left out`)
  const [, ...laterNames] = delimiter === undefined ? [] : headerLine.split(delimiter)
  const dialect = {
    // With a single column, a cell with any of these must be quoted. A title could otherwise pass
    // for the header, and each row for one cell.
    delimiters: delimiter === undefined ? DELIMITERS : [delimiter],
    skipsSpaces: laterNames.length > 0 && laterNames.every((name) => name.startsWith(' ')),
  }
  let number = 0
  let header: Header | undefined
  /** A row that looks like a total. It is data only if another row follows. */
  let total: JsonDocument | undefined
  const refuse = (why: string) => new MusigError('BAD_INPUT', `${what}, row ${number}: ${why}`)
  function* recordsOf(rows: readonly Row[]): Generator<JsonDocument> {
    for (const row of rows) {
      number++
      if ('problem' in row) throw refuse(row.problem)
      if (number <= titleRows || row.cells.every((cell) => cell.trim() === '')) continue
      if (!header) {
        header = new Header(row.cells, { ...options, delimiter }, refuse)
        continue
      }
      if (total) yield total
      const isNumbered = header.isNumbered(row.cells)
      if (isNumbered) warn(`the first column of ${what} has no name, so its numbers are left out; name it to keep them`)
      const cells = isNumbered ? row.cells.with(0, '') : row.cells
      const record = { json: header.objectOf(cells), number }
      total = isTotal(cells) ? record : undefined
      if (!total) yield record
    }
  }
  for await (const rows of splitRows(withoutStart(text, hiddenLine.length), dialect)) yield recordsOf(rows)
  if (!total) return
  number = total.number
  throw refuse('the last row looks like a total; remove it, or move it up if it is data')
}

async function* withoutStart(text: AsyncIterable<string>, length: number): AsyncGenerator<string> {
  let skipped = length
  for await (const chunk of text) {
    yield chunk.slice(skipped)
    skipped = Math.max(0, skipped - chunk.length)
  }
}

/** A total may have words beside its figures, such as a currency. A row with words alone is data. */
function isTotal(cells: readonly string[]): boolean {
  const start = cells.findIndex((cell) => cell.trim() !== '')
  if (!TOTAL_LABEL.test(cells[start]?.trim() ?? '')) return false
  const others = cells.slice(start + 1).join(' ')
  return /\d/.test(others) || !/\p{L}/u.test(others)
}

/** Turns the cells of a row into an object. */
class Header {
  readonly #names: string[]
  readonly #fixed: [string, Json][]
  readonly #numbers: string[]
  readonly #booleans: string[]
  /** Once a row has fitted, the header is no title. */
  #hasFitted = false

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
    const find = (flag: string, declared: string): string => {
      const [name, other] = all.has(declared)
        ? [declared]
        : [...all].filter((one) => one.toLowerCase() === declared.toLowerCase())
      if (name !== undefined && other === undefined) return name
      throw refuse(
        `${flag} names “${excerpt(declared)}”, but the header has only ${columns.map((name) => `“${excerpt(name)}”`).join(', ')}; the first row must name the columns, so remove any title above them`,
      )
    }
    this.#numbers = options.numbers.map((name) => find('--number', name))
    this.#booleans = (options.booleans ?? []).map((name) => find('--boolean', name))
    const both = this.#booleans.find((name) => this.#numbers.includes(name))
    if (both !== undefined)
      throw refuse(`--number and --boolean both name “${excerpt(both)}”; remove it from one of them`)
    this.#fixed = options.fields.flatMap(([name, value]) => this.#fieldOf(name, value))
  }

  /** Whether a row begins with its number in a column without a name, as pandas and R write it. */
  isNumbered([first = '']: readonly string[]): boolean {
    return this.#names[0] === '' && ROW_NUMBER.test(first.trim())
  }

  objectOf(cells: readonly string[]): Json {
    const names = this.#names
    const doubt = this.#hasFitted
      ? ''
      : '; if the first row is a title, remove it, and if the delimiter is another, give --delimiter'
    if (cells.length < names.findLastIndex((name) => name !== '') + 1)
      throw this.refuse(
        `it has ${cells.length} of the header’s ${names.length} cells; add the missing ones, or remove the row${doubt}`,
      )
    if (cells.every((cell, column) => cell.trim() === (names[column] ?? '')) && names.length > 1)
      throw this.refuse('it repeats the header; remove the row')
    const fields = [...this.#fixed]
    for (const [column, cell] of cells.entries()) {
      const name = names[column]
      if (name) fields.push(...this.#fieldOf(name, cell))
      else if (cell.trim() !== '')
        throw this.refuse(
          `column ${column + 1} has “${excerpt(cell)}”, but no name in the header; the first row must name all columns, and a cell that contains the delimiter needs quotation marks${doubt}`,
        )
    }
    this.#hasFitted = true
    return Object.fromEntries(fields)
  }

  /** An empty cell is neither a number nor a Boolean, so its field is left out. */
  #fieldOf(name: string, cell: string): [string, Json][] {
    const isNumber = this.#numbers.includes(name)
    if (!isNumber && !this.#booleans.includes(name)) return [[name, cell]]
    const trimmed = cell.trim()
    if (trimmed === '') return []
    return [[name, isNumber ? this.#numberOf(name, trimmed) : this.#booleanOf(name, trimmed)]]
  }

  #booleanOf(name: string, cell: string): boolean {
    const word = cell.toLowerCase()
    if (TRUE_WORDS.includes(word)) return true
    if (FALSE_WORDS.includes(word)) return false
    throw this.refuse(
      `“${excerpt(cell)}” in the column “${excerpt(name)}” is not a Boolean; write true or false, yes or no, or 1 or 0`,
    )
  }

  #numberOf(name: string, cell: string): number {
    const { decimalMark, delimiter } = this.options
    const refuse = (why: string) => this.refuse(`“${excerpt(cell)}” in the column “${excerpt(name)}” ${why}`)
    const [, sign, digits, mark, fraction, exponent = ''] =
      /^([+−-]?)(?=[.,]?\d)(\d*)(?:([.,])(\d+))?(e[+-]?\d+)?$/i.exec(cell) ?? []
    if (digits === undefined)
      throw refuse('is not a number; save it without a unit and without separators of thousands')
    const whole = digits.replace(/^0+/, '') || '0'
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
