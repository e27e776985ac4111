/** Recognises the format of an import's input, and reads its transactions. */
import { MusigError } from '../../../base/errors.js'
import type { JsonDocument } from '../../../base/text-decoding.js'
import { parseMachineName } from '../../../protocol/machines/state-machine-versions.js'
import { type TransactionLine, transactionLineReader } from '../../../protocol/machines/transaction-file-parser.js'
import type { InputFile } from './input-file.js'
import { textOf } from './input-text.js'
import { type Records, readJsonLines, readJsonList } from './json-records.js'
import { applyNotes, type Text } from './progress-notes.js'
import { readTable, type TableOptions } from './table-records.js'
import { findUnreadInput, formatUnreadInput, type UnreadInput } from './unread-input.js'

/** The format is recognised from this many characters, which must include the header of a table. */
const START_LENGTH = 64 * 1024

export interface SourceOptions {
  /** The keys of each row of a table. In JSON, only `auto` is allowed. */
  deps: readonly string[] | 'auto' | undefined
  table: TableOptions
  /** The encoding of an input that is not UTF-8, as `TextDecoder` names it. */
  encoding?: string | undefined
}

/** A text in one of the formats. */
interface Part extends SourceOptions {
  name: string
  text: Text
  /** What the numbers of the transactions count. */
  unit: 'line' | 'item' | 'row'
  records(): Records
}

export class ImportSource {
  private constructor(
    readonly file: InputFile,
    private readonly main: Part,
    /** Whether the input is a retry file whose import has not finished writing it. */
    readonly hasNotes: boolean,
    /** The copy of an earlier input at the end of a retry file. */
    private readonly unread?: { part: Part; input: UnreadInput },
  ) {}

  /**
   * Throws `BAD_INPUT` if the input is not text, or if the options do not suit it. `onWarning` gets
   * each warning once, although the input is read several times.
   */
  static async open(
    file: InputFile,
    options: SourceOptions,
    onWarning?: (message: string) => void,
  ): Promise<ImportSource> {
    const { name } = file
    const warned = new Set<string>()
    const warn = (message: string): void => {
      if (!warned.has(message)) onWarning?.(message)
      warned.add(message)
    }
    const written = await textOf(file, options.encoding)
    const asWritten = await recognize(written, name, options, warn)
    // Only lines of JSON can be a retry file, and it takes a pass over the whole input to tell.
    if (asWritten.unit !== 'line') return new ImportSource(file, withSuitableKeys(asWritten), false)
    const text = await applyNotes(written, name)
    const hasNotes = text !== written
    const found = await findUnreadInput(text, name)
    if (!found) return new ImportSource(file, withSuitableKeys(await recognize(text, name, options, warn)), hasNotes)
    const { before, input, copy } = found
    const part = await recognize(
      copy,
      `${name}, in its copy of ${input.name}`,
      { deps: input.deps, table: input.table },
      warn,
    )
    const records = () => readJsonLines(before(), name)
    return new ImportSource(file, { ...options, name, text: before, unit: 'line', records }, hasNotes, { part, input })
  }

  get name(): string {
    return this.main.name
  }

  get unit(): Part['unit'] {
    return this.main.unit
  }

  /** False if the input has a copy itself, because copies are not nested. */
  get canBeCopied(): boolean {
    return this.unread === undefined
  }

  /** Returns the lines with which a retry file keeps the transactions after the given number. */
  copyAfter(after: number, senderLabel: string | undefined): AsyncIterable<string[]> {
    const { name, deps, table, text } = this.main
    return formatUnreadInput({ name, after, deps, table, senderLabel }, text)
  }

  /**
   * Reads the input from its start, in groups like `Records`, for a cluster that runs the given
   * state machine. Throws `BAD_INPUT` with the number of a transaction that is malformed.
   */
  async *read(machine: string, after = 0): AsyncGenerator<Iterable<TransactionLine>> {
    if (!this.unread) return yield* readPart(this.main, machine, after)
    const { part, input } = this.unread
    let last = 0
    // The numbers must ascend, even if the user has added lines before the copy.
    function* numbered(items: Iterable<TransactionLine>, senderLabel?: string): Generator<TransactionLine> {
      for (const item of items) {
        last = Math.max(last + 1, item.line)
        yield { ...item, line: last, ...(senderLabel && { senderLabel }) }
      }
    }
    for await (const items of readPart(this.main, machine, after)) yield numbered(items)
    for await (const items of readPart(part, machine, input.after)) yield numbered(items, input.senderLabel)
  }
}

async function recognize(
  text: Text,
  name: string,
  options: SourceOptions,
  warn: (message: string) => void,
): Promise<Part> {
  const start = await startOf(text)
  const first = start.trimStart().charAt(0)
  if (first === '') throw new MusigError('BAD_INPUT', `${name} holds no transactions`)
  // The name of a table's first column may be in brackets.
  const isList = first === '[' && (/^\s*\[\s*\{/.test(start) || !/\.[ct]sv$/i.test(name))
  if (!isList && first !== '{' && !/\.(jsonl?|ndjson)$/i.test(name))
    return { ...options, name, text, unit: 'row', records: () => readTable(text(), start, name, options.table, warn) }
  const read = isList ? readJsonList : readJsonLines
  return { ...options, name, text, unit: isList ? 'item' : 'line', records: () => read(text(), name) }
}

function withSuitableKeys(part: Part): Part {
  if (part.unit === 'row' || part.deps === undefined || part.deps === 'auto') return part
  throw new MusigError(
    'BAD_INPUT',
    'with --batch and JSON, --deps can only be “auto”; give other dependency keys on each line of the file',
  )
}

async function* readPart(part: Part, machine: string, after: number): AsyncGenerator<Iterable<TransactionLine>> {
  const { name, unit, deps } = part
  const readLine = transactionLineReader(machine, deps === 'auto')
  if (unit === 'row' && deps === undefined && !['ledger', 'documents'].includes(parseMachineName(machine).machine))
    throw new MusigError('BAD_INPUT', `the rows of ${name} need keys; add --deps auto, or list the keys with --deps`)
  function* linesOf(records: Iterable<JsonDocument>): Generator<TransactionLine> {
    for (const { json, number } of records) {
      try {
        if (number > after) yield readLine(unit === 'row' ? { payload: json, deps: deps ?? 'auto' } : json, number)
      } catch (error) {
        if (error instanceof MusigError && (error.code === 'BAD_INPUT' || error.code === 'BAD_ENCODING'))
          throw new MusigError('BAD_INPUT', `${name}, ${unit} ${number}: ${error.message}`, { cause: error })
        throw error
      }
    }
  }
  for await (const records of part.records()) yield linesOf(records)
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
