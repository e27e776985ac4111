/**
 * Formats text for terminals: lines of styled pieces, truncated to a width and optionally coloured.
 * Also formats the short ids and numbers that the SVG diagrams share.
 */

import { joined, type Painted, paint, plain, type TextOptions, trimmed } from '../../base/sanitize-output.js'
import { columns, cut, wrap } from '../../base/terminal-width.js'
import { type AskedBatch, DIAGRAM_LIMITS } from '../batch/diagram-data.js'

/**
 * The semantic style of a piece of text. Colour never carries information that a symbol or word
 * does not also give.
 */
export type Tone = 'ink' | 'strong' | 'faint' | 'good' | 'warn' | 'bad' | 'info'

/**
 * A piece of a line: plain text, or text with a tone or an ANSI colour code (30–37). A line with a
 * `command` is never truncated, so that it can be copied.
 */
export type Piece = string | readonly [Tone | 'command' | number, string]

/** One printed line. */
export type Line = readonly Piece[]

const CODES: Record<Tone | 'command', number | undefined> = {
  command: 36,
  ink: undefined,
  strong: 1,
  faint: 2,
  good: 32,
  warn: 33,
  bad: 31,
  info: 36,
}

/**
 * Joins the lines into one text that ends with a newline, and truncates each line to the width.
 * Without `color`, the text has no escape codes.
 */
export function printLines(lines: readonly Line[], options: TextOptions): Painted {
  return joined([...lines.map((line) => printLine(line, options)), paint('')], '\n')
}

/** Wraps a text into lines of one tone. */
export function paragraph(text: string, tone: Tone, width: number): Line[] {
  return wrap(text, Math.max(20, width)).map((line) => [[tone, line]])
}

function printLine(line: Line, { color, width }: TextOptions): Painted {
  const total = line.reduce((sum, piece) => sum + columns(textOf(piece)), 0)
  let room = total <= width || line.some((piece) => piece[0] === 'command') ? Number.POSITIVE_INFINITY : width
  const printed: Painted[] = []
  for (const piece of line) {
    if (room <= 0) break
    const whole = plain(textOf(piece))
    // The last column is reserved for the ellipsis. Otherwise a piece that fits exactly would hide
    // that the next piece was cut off.
    const text = columns(whole) < room ? whole : cut(`${whole} `, room)
    room -= columns(text) + (text === whole ? 0 : room)
    printed.push(paint(text, color ? codeOf(piece) : undefined))
  }
  return trimmed(joined(printed))
}

function textOf(piece: Piece): string {
  return typeof piece === 'string' ? piece : piece[1]
}

function codeOf(piece: Piece): number | undefined {
  const tone = typeof piece === 'string' ? 'ink' : piece[0]
  return typeof tone === 'number' ? tone : CODES[tone]
}

/** Shortens a hex id to its first `width` digits, and truncates any other id to `width` columns. */
export function shortId(id: string, width = 8): string {
  return /^[0-9a-f]+$/.test(id) ? id.slice(0, width) : cut(id, width)
}

/**
 * Describes the batch that the user requested with `id`, which is a prefix of the batch's id or of
 * the id of a transaction in it.
 */
export function requestedBatch(batchId: string, id: string): AskedBatch {
  return { batchId, txId: batchId.startsWith(id) ? undefined : id }
}

/**
 * Names a batch together with the requested or first transaction, if that is known, and the number
 * of its other transactions: `batch 3f2a91cd (tx 7c2fdc06+2)`.
 */
export function batchText(batch: AskedBatch): string {
  return `batch ${shortId(batch.batchId)}${contentText(batch)}`
}

/** Returns the part of a batch's name that follows its id; empty if no transaction is known. */
export function contentText({ txId, transactions }: Omit<AskedBatch, 'batchId'>): string {
  const { first, count: total = 1, says } = transactions ?? {}
  const named = txId ?? first
  return named ? ` (tx ${shortId(named)}${total > 1 ? `+${total - 1}` : ''}${says ? `: ${says}` : ''})` : ''
}

/**
 * Shortens ids that are shown together. Uses `shortId`, and lengthens the prefixes that would
 * otherwise be equal.
 */
export function shortIds(ids: readonly string[]): (id: string) => string {
  const names = new Map<string, string>()
  const name = (alike: readonly string[], width: number): void => {
    const groups = new Map<string, string[]>()
    for (const id of alike) {
      const group = groups.get(shortId(id, width))
      if (group) group.push(id)
      else groups.set(shortId(id, width), [id])
    }
    for (const [short, group] of groups) {
      if (group.length > 1 && width < DIAGRAM_LIMITS.idColumns) name(group, width + 1)
      else for (const [i, id] of group.entries()) names.set(id, i === 0 ? short : `${short}~${i + 1}`)
    }
  }
  name([...new Set(ids)], 8)
  return (id) => names.get(id) ?? shortId(id)
}

/** Formats a duration for display: “0.42 ms”, “4.2 ms”, “340 ms”. */
export function milliseconds(value: number): string {
  return `${value >= 100 || Number.isInteger(value) ? Math.round(value) : Number(value.toPrecision(2))} ms`
}

/** Lists items as a sentence does: "A", "A and B", "A, B and C". */
export function listText(items: readonly string[]): string {
  return items.length < 2 ? items.join('') : `${items.slice(0, -1).join(', ')} and ${items.at(-1)}`
}

/** Lists the first few dependency keys, and counts the others. */
export function keysText(keys: readonly string[]): string {
  const listed = keys.slice(0, DIAGRAM_LIMITS.sharedKeys).map((key) => cut(key, DIAGRAM_LIMITS.keyColumns))
  const more = keys.length - listed.length
  return listText(more > 0 ? [...listed, count(more, 'more key')] : listed)
}

/** Formats a count with a singular or plural noun: "1 signer", "2 signers". */
export function count(value: number, noun: string): string {
  return `${value} ${noun}${value === 1 ? '' : 's'}`
}
