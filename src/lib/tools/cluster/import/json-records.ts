/**
 * Reads the JSON documents of an import from a stream of text: one on each line, indented ones that
 * follow one another as jq prints them, or the items of one list.
 */
import { MusigError } from '../../../base/errors.js'
import { type JsonDocument, lineEnds, readJsonText } from '../../../base/text-decoding.js'

/** Leaves room for the largest payload, even if it is indented or escaped. */
export const MAX_RECORD_LENGTH = 8 * 1024 * 1024

/**
 * The documents of each chunk of text. They are parsed on demand, so that an error comes after the
 * documents before it. Each group must be consumed before the next one is requested.
 */
export type Records = AsyncIterable<Iterable<JsonDocument>>

/** Yields the lines of a text in groups, including empty ones. Throws `BAD_INPUT` if one is too long. */
export async function* splitLines(
  text: AsyncIterable<string>,
  what: string,
  maxLength: number,
): AsyncGenerator<string[]> {
  let count = 0
  let unfinished = ''
  for await (const chunk of text) {
    const lines = chunk.split('\n')
    lines[0] = unfinished + lines[0]
    if (lines[0].length > maxLength) throw tooLong(what, count + 1, maxLength)
    unfinished = lines.pop() ?? ''
    count += lines.length
    if (lines.length > 0) yield lines
  }
  yield [unfinished]
}

/** Reads documents that each begin on a new line, and numbers them by that line. */
export async function* readJsonLines(text: AsyncIterable<string>, what: string): Records {
  const nesting = new Nesting()
  let number = 0
  let hasSingleLines = false
  /** The document that has begun on an earlier line. */
  let open: { text: string; number: number } | undefined
  const parse = ({ text, number }: { text: string; number: number }) => ({
    json: readJsonText(text, what, number),
    number,
  })
  function* documentsIn(lines: readonly string[]): Generator<JsonDocument> {
    for (const untrimmed of lines) {
      const line = untrimmed.trim()
      number++
      if (!open && line === '') continue
      // Among single lines, one that lacks a bracket must not swallow the following ones.
      if (!open && hasSingleLines && line !== '{') {
        yield parse({ text: line, number })
        continue
      }
      open = open ? { text: `${open.text}\n${line}`, number: open.number } : { text: line, number }
      if (open.text.length > MAX_RECORD_LENGTH) throw tooLong(what, open.number, MAX_RECORD_LENGTH)
      for (let at = 0; at < line.length; at++) nesting.pass(line.charAt(at))
      if (nesting.depth > 0 && !nesting.isInString) continue
      hasSingleLines = open.number === number
      yield parse(open)
      open = undefined
    }
  }
  for await (const lines of splitLines(text, what, MAX_RECORD_LENGTH)) yield documentsIn(lines)
  if (open) yield [parse(open)]
}

/** Reads a text that begins with `[`, and numbers the items by their places. */
export async function* readJsonList(text: AsyncIterable<string>, what: string): Records {
  const nesting = new Nesting()
  let state: 'before' | 'inside' | 'after' = 'before'
  let count = 0
  /** The text since the last separator, and the line on which it begins. */
  let item = ''
  let line = 1
  const refuse = (why: string) => new MusigError('BAD_INPUT', `${what} is not JSON: line ${line}: ${why}`)
  function* itemsIn(chunk: string): Generator<JsonDocument> {
    let start = 0
    for (let at = 0; at < chunk.length && state !== 'after'; at++) {
      const character = chunk.charAt(at)
      nesting.pass(character)
      const isEnd = nesting.depth === 0
      if (state === 'before' ? isEnd : !isEnd && (character !== ',' || nesting.depth > 1 || nesting.isInString))
        continue
      item += chunk.slice(start, at)
      const isEmpty = item.trim() === ''
      if (state === 'inside' && isEmpty && (count > 0 || !isEnd)) throw refuse('the list has a comma too many')
      if (!isEmpty) yield { json: readJsonText(item, what, line), number: ++count }
      if (isEnd && character !== ']') throw refuse('the list must end with “]”')
      line += lineEnds(item, item.length)
      item = ''
      start = at + 1
      state = isEnd ? 'after' : 'inside'
    }
    item += chunk.slice(start)
    if (state === 'after' && item.trim() !== '') throw refuse('text follows the end of the list')
    if (item.length > MAX_RECORD_LENGTH) throw tooLong(what, line, MAX_RECORD_LENGTH)
  }
  const isClosed = () => state === 'after'
  for await (const chunk of text) yield itemsIn(chunk)
  if (isClosed()) return
  if (item.trim() !== '') readJsonText(item, what, line)
  throw refuse('the list lacks its “]”; the file may be cut off')
}

/** Follows the brackets and strings of a JSON text, character by character. */
class Nesting {
  depth = 0
  isInString = false
  #isEscaped = false

  pass(character: string): void {
    if (this.#isEscaped) this.#isEscaped = false
    else if (character === '"') this.isInString = !this.isInString
    else if (this.isInString) this.#isEscaped = character === '\\'
    else if (character === '{' || character === '[') this.depth++
    else if (character === '}' || character === ']') this.depth--
  }
}

export function tooLong(what: string, line: number, maxLength: number): MusigError {
  return new MusigError(
    'BAD_INPUT',
    `${what}, line ${line}: the transaction has more than ${maxLength} characters; look for a missing quote or bracket`,
  )
}
