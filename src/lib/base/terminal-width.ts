/**
 * Measures, cuts, pads and wraps text by its columns in a terminal, and makes it safe to print
 * (`plain`).
 */
import stringWidth from 'fast-string-width'
import { plain } from './sanitize-output.js'

/** The number of columns of a text in a terminal. */
export function columns(text: string): number {
  return stringWidth(plain(text))
}

/** Truncates the text to `width` terminal columns, with an ellipsis at the end if it was longer. */
export function cut(text: string, width: number): string {
  const safe = plain(text)
  if (stringWidth(safe) <= width) return safe
  let taken = ''
  let used = 0
  for (const { segment } of new Intl.Segmenter().segment(safe)) {
    used += stringWidth(segment)
    if (used > width - 1) break
    taken += segment
  }
  return width < 1 ? '' : `${taken}…`
}

/** The text padded with spaces to `width` columns, on the right or left. */
export function pad(text: string, width: number, side: 'left' | 'right' = 'left'): string {
  const space = ' '.repeat(Math.max(0, width - columns(text)))
  return side === 'left' ? text + space : space + text
}

/** Wraps the text at spaces into lines of at most `width` columns. */
export function wrap(text: string, width: number): string[] {
  return wrapWords(plain(text).split(' '), width)
}

/** Fills lines of at most `width` columns with these words, each of which stays whole. */
export function wrapWords(words: readonly string[], width: number): string[] {
  const lines: string[] = []
  let line = ''
  for (const word of words) {
    if (line !== '' && columns(line) + 1 + columns(word) > width) {
      lines.push(line)
      line = word
    } else {
      line = line === '' ? word : `${line} ${word}`
    }
  }
  return [...lines, line]
}

/** Like `wrap`, but also breaks a word that is too long for a line, such as a JSON document. */
export function wrapWhole(text: string, width: number): string[] {
  return wrap(text, width).flatMap((line) => {
    if (stringWidth(line) <= width) return [line]
    const parts: string[] = []
    let part = ''
    for (const character of line) {
      if (part !== '' && stringWidth(part + character) > width) {
        parts.push(part)
        part = ''
      }
      part += character
    }
    return [...parts, part]
  })
}
