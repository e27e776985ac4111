/**
 * Parses and formats the cursor from which a subscription resumes:
 * `REACHED[~HISTORY[~BATCH.INDEX]…]`. A bare executed watermark, which a subscriber may have stored, is
 * also a valid cursor.
 */
import type { Id } from '../../base/bytes.js'
import { MusigError } from '../../base/errors.js'
import { excerpt } from '../../base/normalize-user-input.js'
import { parseWatermark } from './session-token.js'

/** The number of leading hex digits of an id that a cursor uses. */
export const CURSOR_ID_DIGITS = 32
/** The maximum number of partly received batches in a cursor. */
export const MAX_PARTIAL_BATCHES = 16
/** The maximum length of a cursor's watermark. A longer one would not fit into request headers. */
const MAX_WATERMARK_LENGTH = 12 * 1024

const HISTORY = /^[0-9a-f]{32}$/
const PARTIAL_BATCH = /^([0-9a-f]{32})\.(\d{1,6})$/

/** Describes which transactions a subscriber has received. */
export interface Cursor {
  /** The text of the watermark of the batches that the subscriber has received completely. */
  reached: string
  /**
   * The history digest: the exclusive or of the cluster id and the ids of these batches. Sequence
   * numbers are used again after a restore from backup, but batch ids are not.
   */
  history: string | undefined
  /** For each partly received batch, by the prefix of its id, the last index that was received. */
  partial: Map<string, number>
}

/** Formats a cursor in characters that need no escapes in a URL. */
export function cursorText({ reached, history, partial }: Cursor): string {
  let text = history === undefined && partial.size === 0 ? reached : `${reached}~${history ?? ''}`
  for (const [batch, index] of partial) text += `~${batch}.${index}`
  return text
}

/**
 * Parses the output of `cursorText`, or `start` for the cursor before the first transaction. Throws
 * `BAD_INPUT` if the text is not a valid cursor.
 */
export function readCursor(text: string): Cursor {
  if (text === 'start') return { reached: '0-', history: undefined, partial: new Map() }
  const [reached = '', history = '', ...batches] = text.split('~')
  const invalid = () =>
    new MusigError(
      'BAD_INPUT',
      `“${excerpt(text)}” is not a valid cursor; use the field “cursor” or “reached” of a received transaction`,
    )
  if (reached.length > MAX_WATERMARK_LENGTH || batches.length > MAX_PARTIAL_BATCHES) throw invalid()
  if (history !== '' && !HISTORY.test(history)) throw invalid()
  try {
    parseWatermark(reached)
  } catch {
    throw invalid()
  }
  const partial = new Map<string, number>()
  for (const entry of batches) {
    const [, batch, index] = PARTIAL_BATCH.exec(entry) ?? []
    if (batch === undefined) throw invalid()
    partial.set(batch, Number(index))
  }
  return { reached, history: history || undefined, partial }
}

/** Converts an id or a history digest to the number on which the exclusive or is computed. */
export function historyBits(id: Id): bigint {
  return BigInt(`0x${id.slice(0, CURSOR_ID_DIGITS)}`)
}

/** Formats a history digest. */
export function historyText(bits: bigint): string {
  return bits.toString(16).padStart(CURSOR_ID_DIGITS, '0')
}
