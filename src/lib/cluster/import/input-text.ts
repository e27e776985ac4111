/** Chooses the encoding in which the input of an import is read. */
import { isAscii } from 'node:buffer'
import { readTextChunks } from '../../base/text-decoding.js'
import type { InputFile } from './input-file.js'
import type { Text } from './progress-notes.js'

const REMEDY =
  'save it with the encoding UTF-8 (in a spreadsheet: Save as, CSV UTF-8), or name its encoding, as in --encoding windows-1252'

/**
 * Returns the text of a file. A file that is valid UTF-8 is read as such, whichever encoding is
 * named. A retry file is always UTF-8, and a user who resumes with the flags of the first run would
 * otherwise import garbled text.
 */
export async function textOf(
  file: InputFile,
  named: string | undefined,
  warn: (message: string) => void,
): Promise<Text> {
  const content = named === undefined || named === 'utf-8' ? undefined : await classify(file)
  if (content === 'utf-8') warn(`${file.name} is UTF-8, so --encoding has no effect`)
  return () => readTextChunks(file.chunks(), file.name, REMEDY, content === 'other' ? named : undefined)
}

async function classify(file: InputFile): Promise<'ascii' | 'utf-8' | 'other'> {
  const decoder = new TextDecoder('utf-8', { fatal: true })
  const decodes = (chunk?: Uint8Array): boolean => {
    try {
      decoder.decode(chunk, { stream: chunk !== undefined })
      return true
    } catch {
      return false
    }
  }
  let isAsciiOnly = true
  let hasZeroOrEscape = false
  for await (const chunk of file.chunks()) {
    if (!decodes(chunk)) return 'other'
    isAsciiOnly &&= isAscii(chunk)
    hasZeroOrEscape ||= chunk.includes(0x00) || chunk.includes(0x1b)
  }
  if (!decodes()) return 'other'
  if (!isAsciiOnly) return 'utf-8'
  // UTF-16 and ISO-2022-JP can consist of ASCII bytes, but then have zeros or escapes among them.
  return hasZeroOrEscape ? 'other' : 'ascii'
}
