/**
 * The notes at the end of a retry file (clients.md, *Importing*). Each replaces
 * some of the lines before them, so that progress is saved without writing the whole file again.
 */
import { MusigError } from '../../base/errors.js'
import { sha256OfText } from '../../base/hash.js'
import { readJsonText } from '../../base/text-decoding.js'

const FIELD = 'musig:progress'
const NOTE_START = `{"${FIELD}":`

/** The index of a line and its new text, which is empty if the transaction has succeeded. */
type Replacement = readonly [index: number, text: string]

/** Ties notes to their lines. After an edit, a note could otherwise replace the wrong line. */
export function digestOfLines(lines: readonly string[]): string {
  return sha256OfText(lines.join('\n'))
}

/** A note is ASCII, so that a crash cannot cut it within a character. */
export function formatNote(digest: string, replacements: readonly Replacement[]): string {
  const escaped = (character: string) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`
  return `${JSON.stringify({ [FIELD]: digest, lines: replacements }).replace(/[^ -~]/g, escaped)}\n`
}

/** Returns the input with its notes applied, if it has any. Throws `BAD_INPUT`. */
export function applyNotes(text: string, what: string): string {
  const start = text.indexOf(`\n${NOTE_START}`)
  if (start < 0) return text
  const lines = text
    .slice(0, start)
    .split('\n')
    .map((line) => line.trim())
  const digest = digestOfLines(lines)
  const notes = text
    .slice(start + 1)
    .split('\n')
    .map((note) => note.trim())
  if (isTorn(notes.at(-1) ?? '')) notes.pop()
  const isReplacement = (item: unknown): item is Replacement =>
    Array.isArray(item) && Number.isInteger(item[0]) && item[0] in lines && typeof item[1] === 'string'
  for (const [i, json] of notes.entries()) {
    if (json === '') continue
    const number = lines.length + i + 1
    const note = readJsonText(json, what, number) as Record<string, unknown> | null
    if (note?.[FIELD] !== digest || !Array.isArray(note.lines) || !note.lines.every(isReplacement))
      throw new MusigError(
        'BAD_INPUT',
        `${what}, line ${number}: this file was changed after its import was cut short, so transactions could be executed twice; undo the change, and submit it with --rest before you edit it`,
      )
    for (const [index, line] of note.lines) lines[index] = line
  }
  return lines.join('\n')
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
