/**
 * The notes at the end of a retry file (building/data.md, *Importing a file*). Each replaces
 * some of the lines before them, so that progress is saved without writing the whole file again.
 */
import { createHash } from 'node:crypto'
import { MusigError } from '../../../base/errors.js'
import { lineEnds, readJsonText } from '../../../base/text-decoding.js'
import { MAX_RECORD_LENGTH, splitLines, tooLong } from './json-records.js'

const FIELD = 'musig:progress'
const NOTE_START = `{"${FIELD}":`
/** One note can replace the lines of all transactions in flight. */
const MAX_NOTE_LENGTH = 256 * 1024 * 1024
const HASHED_AT_ONCE = 64 * 1024

/** Reads a text from its start. */
export type Text = () => AsyncIterable<string>

/** The index of a line and its new text, which is empty if the transaction has succeeded. */
type Replacement = readonly [index: number, text: string]

/** Ties notes to their lines. After an edit, a note could otherwise replace the wrong line. */
export class LinesDigest {
  readonly #hash = createHash('sha256')
  #count = 0
  #unhashed = ''

  add(line: string): void {
    this.#unhashed += this.#count++ === 0 ? line : `\n${line}`
    if (this.#unhashed.length < HASHED_AT_ONCE) return
    this.#hash.update(this.#unhashed)
    this.#unhashed = ''
  }

  finish(): { count: number; hex: string } {
    return { count: this.#count, hex: this.#hash.update(this.#unhashed).digest('hex') }
  }
}

/** A note is ASCII, so that a crash cannot cut it within a character. */
export function formatNote(digest: string, replacements: readonly Replacement[]): string {
  const escaped = (character: string) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`
  return `${JSON.stringify({ [FIELD]: digest, lines: replacements }).replace(/[^ -~]/g, escaped)}\n`
}

/** Returns the input with its notes applied, if it has any. Throws `BAD_INPUT`. */
export async function applyNotes(text: Text, what: string): Promise<Text> {
  if (!(await hasLineThatStarts(text, NOTE_START, what))) return text
  const digest = new LinesDigest()
  const notes: string[] = []
  for await (const lines of splitLines(text(), what, MAX_NOTE_LENGTH))
    for (const line of lines) {
      if (notes.length > 0 || line.startsWith(NOTE_START)) notes.push(line.trim())
      else digest.add(line.trim())
    }
  if (isTorn(notes.at(-1) ?? '')) notes.pop()
  const { count, hex } = digest.finish()
  const isReplacement = (item: unknown): item is Replacement =>
    Array.isArray(item) && Number.isInteger(item[0]) && item[0] >= 0 && item[0] < count && typeof item[1] === 'string'
  const replacements = new Map<number, string>()
  for (const [i, json] of notes.splice(0).entries()) {
    if (json === '') continue
    const number = count + i + 1
    const note = readJsonText(json, what, number) as Record<string, unknown> | null
    if (note?.[FIELD] !== hex || !Array.isArray(note.lines) || !note.lines.every(isReplacement))
      throw new MusigError(
        'BAD_INPUT',
        `${what}, line ${number}: this file was changed after its import was cut short, so transactions could be executed twice; undo the change, and submit it with --rest before you edit it`,
      )
    for (const [index, line] of note.lines) replacements.set(index, line)
  }
  return async function* () {
    for await (const lines of replaceLines(text(), what, count, replacements)) yield `${lines.join('\n')}\n`
  }
}

/** Yields the first `count` lines of a text in groups, some of them replaced. */
export async function* replaceLines(
  text: AsyncIterable<string>,
  what: string,
  count: number,
  replacements: ReadonlyMap<number, string>,
): AsyncGenerator<string[]> {
  let index = 0
  for await (const lines of splitLines(text, what, MAX_NOTE_LENGTH)) {
    yield lines.slice(0, count - index).map((line) => replacements.get(index++) ?? line)
    if (index >= count) return
  }
}

/** Throws `BAD_INPUT` at an earlier line that is too long, without reading the rest of it. */
export async function hasLineThatStarts(text: Text, start: string, what: string): Promise<boolean> {
  let tail = '\n'
  let line = 1
  let lineLength = 0
  for await (const chunk of text()) {
    if ((tail + chunk).includes(`\n${start}`)) return true
    tail = (tail + chunk.slice(-start.length)).slice(-start.length)
    const lastEnd = chunk.lastIndexOf('\n')
    line += lineEnds(chunk, chunk.length)
    lineLength = lastEnd < 0 ? lineLength + chunk.length : chunk.length - lastEnd - 1
    if (lineLength > MAX_RECORD_LENGTH) throw tooLong(what, line, MAX_RECORD_LENGTH)
  }
  return false
}

/** A crash can leave the start of a note, or zeros. Nothing in such a note has been sent. */
function isTorn(last: string): boolean {
  const [written = ''] = last.split('\0', 1)
  if (!NOTE_START.startsWith(written.slice(0, NOTE_START.length))) return false
  try {
    JSON.parse(last)
    return false
  } catch {
    return true
  }
}
