/**
 * The end of a retry file whose import has not yet checked all of its input. Checking a million rows
 * takes a long time, but copying them does not, so a large import can start at once and still be
 * resumed after a crash. One line says how to read the copy, and each further line has a line of the
 * input as a JSON string, which the user can correct.
 */
import { MusigError } from '../../../base/errors.js'
import { readJsonText } from '../../../base/text-decoding.js'
import { MAX_RECORD_LENGTH, splitLines } from './json-records.js'
import { hasLineThatStarts, type Text } from './progress-notes.js'
import type { TableOptions } from './table-records.js'

const FIELD = 'musig:input'
const START = `{"${FIELD}":`

/** How to read the copy. */
export interface UnreadInput {
  name: string
  /** The number of the last transaction that the retry file covers without the copy. */
  after: number
  deps?: readonly string[] | 'auto' | undefined
  table: TableOptions
  senderLabel?: string | undefined
}

/** Yields the lines to save, in groups. */
export async function* formatUnreadInput(input: UnreadInput, text: Text): AsyncGenerator<string[]> {
  yield [JSON.stringify({ [FIELD]: input })]
  for await (const chunk of text()) yield (chunk.match(/[^\n]*\n|[^\n]+/g) ?? []).map((line) => JSON.stringify(line))
}

/** Splits a retry file that has such a copy into the text before it and the copy. Throws `BAD_INPUT`. */
export async function findUnreadInput(
  text: Text,
  what: string,
): Promise<{ before: Text; input: UnreadInput; copy: Text } | undefined> {
  if (!(await hasLineThatStarts(text, START, what))) return undefined
  let start = 0
  let input: UnreadInput | undefined
  for await (const lines of splitLines(text(), what, MAX_RECORD_LENGTH)) {
    const line = lines.find((one) => one.startsWith(START))
    start += line === undefined ? lines.length : lines.indexOf(line) + 1
    if (line === undefined) continue
    input = (readJsonText(line, what, start) as Record<string, UnreadInput>)[FIELD]
    break
  }
  if (!input || !isWellFormed(input)) throw changed(what, start)
  const select = (textOf: (line: string, number: number) => string): Text =>
    async function* () {
      let number = 0
      for await (const lines of splitLines(text(), what, MAX_RECORD_LENGTH))
        yield lines.map((line) => textOf(line, ++number)).join('')
    }
  const copy = select((line, number) => {
    const copied = number <= start || line.trim() === '' ? '' : readJsonText(line, what, number)
    if (typeof copied !== 'string') throw changed(what, number)
    return copied
  })
  return { before: select((line, number) => (number < start ? `${line}\n` : '')), input, copy }
}

function isWellFormed({ name, after, deps, table, senderLabel = '' }: UnreadInput): boolean {
  const isTexts = (list: unknown) => Array.isArray(list) && list.every((item) => typeof item === 'string')
  return (
    isTexts([name, senderLabel, table?.delimiter ?? '']) &&
    Number.isSafeInteger(after) &&
    (deps === undefined || deps === 'auto' || isTexts(deps)) &&
    isTexts(table?.numbers) &&
    isTexts(table.booleans ?? []) &&
    Array.isArray(table.fields) &&
    table.fields.every((field) => isTexts(field) && field.length === 2)
  )
}

function changed(what: string, line: number): MusigError {
  return new MusigError('BAD_INPUT', `${what}, line ${line}: the copy of the input has lost its form; undo the change`)
}
