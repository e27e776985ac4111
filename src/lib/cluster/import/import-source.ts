/** Recognises the format of an import's input, and reads its transactions. */
import { MusigError } from '../../base/errors.js'
import { type JsonDocument, readTextChunks } from '../../base/text-decoding.js'
import { parseMachineName } from '../../machines/state-machine-versions.js'
import { type TransactionLine, transactionLineReader } from '../../machines/transaction-file-parser.js'
import type { InputFile } from './input-file.js'
import { type Records, readJsonLines, readJsonList } from './json-records.js'
import { applyNotes, type Text } from './progress-notes.js'
import { readTable, type TableOptions } from './table-records.js'

/** The format is recognised from this many characters, which must include the header of a table. */
const START_LENGTH = 64 * 1024
const SAVE_AGAIN = 'save it with the encoding UTF-8 (in a spreadsheet: Save as, CSV UTF-8)'

export interface SourceOptions {
  /** The keys of each row of a table. In JSON, only `auto` is allowed. */
  deps: readonly string[] | 'auto' | undefined
  table: TableOptions
}

export class ImportSource {
  private constructor(
    readonly name: string,
    /** What the numbers of the transactions count. */
    readonly unit: 'line' | 'item' | 'row',
    private readonly records: () => Records,
    private readonly deps: SourceOptions['deps'],
  ) {}

  /** Throws `BAD_INPUT` if the input is not text, or if the options do not suit it. */
  static async open(input: InputFile, { deps, table }: SourceOptions): Promise<ImportSource> {
    const { name } = input
    const text = await applyNotes(() => readTextChunks(input.chunks(), name, SAVE_AGAIN), name)
    const start = await startOf(text)
    const first = start.trimStart().charAt(0)
    if (first === '') throw new MusigError('BAD_INPUT', `${name} holds no transactions`)
    const isList = first === '[' && !/\.[ct]sv$/i.test(name)
    if (!isList && first !== '{' && !/\.(jsonl?|ndjson)$/i.test(name))
      return new ImportSource(name, 'row', () => readTable(text(), start, name, table), deps)
    if (deps !== undefined && deps !== 'auto')
      throw new MusigError(
        'BAD_INPUT',
        'with --batch and JSON, --deps can only be “auto”; give other dependency keys on each line of the file',
      )
    const read = isList ? readJsonList : readJsonLines
    return new ImportSource(name, isList ? 'item' : 'line', () => read(text(), name), deps)
  }

  /**
   * Reads the input from its start, in groups like `Records`, for a cluster that runs the given
   * state machine. Throws `BAD_INPUT` with the number of a transaction that is malformed.
   */
  async *read(machine: string): AsyncGenerator<Iterable<TransactionLine>> {
    const { name, unit, deps } = this
    const readLine = transactionLineReader(machine, deps === 'auto')
    if (unit === 'row' && deps === undefined && !['ledger', 'documents'].includes(parseMachineName(machine).machine))
      throw new MusigError('BAD_INPUT', `the rows of ${name} need keys; add --deps auto, or list the keys with --deps`)
    function* linesOf(records: Iterable<JsonDocument>): Generator<TransactionLine> {
      for (const { json, number } of records) {
        try {
          yield readLine(unit === 'row' ? { payload: json, deps: deps ?? 'auto' } : json, number)
        } catch (error) {
          if (error instanceof MusigError && (error.code === 'BAD_INPUT' || error.code === 'BAD_ENCODING'))
            throw new MusigError('BAD_INPUT', `${name}, ${unit} ${number}: ${error.message}`, { cause: error })
          throw error
        }
      }
    }
    for await (const records of this.records()) yield linesOf(records)
  }
}

/** A retry file may begin with many empty lines, which stand for the transactions that have succeeded. */
async function startOf(text: Text): Promise<string> {
  let start = ''
  for await (const chunk of text()) {
    start = /\S/.test(start) || start.length < START_LENGTH ? start + chunk : chunk
    if (start.trimStart().length >= START_LENGTH) break
  }
  return start
}
