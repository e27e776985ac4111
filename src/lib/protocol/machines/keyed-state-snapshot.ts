/**
 * The snapshot of a keyed state machine: its entries in UTF-8 byte order of keys. An entry is the
 * key followed by the value, each as a length of four big-endian bytes and that much UTF-8. Any
 * group of entries is encoded on its own, and the snapshot is the concatenation of such parts.
 */
import { compareText, fromUtf8, shorten, utf8 } from '../../base/bytes.js'
import { MusigError } from '../../base/errors.js'
import type { StoredEntry } from './keyed-state-machine.js'

/** The bytes that an entry takes in a snapshot, in addition to its key and its value. */
export const ENTRY_OVERHEAD_BYTES = 8

/** Encodes one part of a snapshot. The entries must be sorted by `compareText` of their keys. */
export function encodeEntries(entries: Iterable<StoredEntry>): Uint8Array {
  const texts = [...entries].flatMap(([key, value]) => [utf8(key), utf8(value)])
  const part = new Uint8Array(texts.reduce((sum, { length }) => sum + 4 + length, 0))
  const view = new DataView(part.buffer)
  let at = 0
  for (const text of texts) {
    view.setUint32(at, text.length)
    part.set(text, at + 4)
    at += 4 + text.length
  }
  return part
}

/**
 * Decodes a snapshot, or its parts, one entry at a time. Throws `BAD_ENCODING` if an entry is cut
 * off or out of order.
 */
export function* decodeEntries(parts: Iterable<Uint8Array>): Generator<StoredEntry> {
  let previous: string | undefined
  for (const part of parts) {
    const view = new DataView(part.buffer, part.byteOffset, part.length)
    let at = 0
    const readText = (): string => {
      const start = at + 4
      const end = start > part.length ? start : start + view.getUint32(at)
      const text = end > part.length ? undefined : fromUtf8(part, start, end)
      if (text === undefined) throw invalid(`the text at byte ${at} is cut off or is not UTF-8`)
      at = end
      return text
    }
    while (at < part.length) {
      const key = readText()
      if (previous !== undefined && compareText(previous, key) >= 0) {
        throw invalid(`the key “${shorten(key)}” is out of order`)
      }
      previous = key
      yield [key, readText()]
    }
  }
}

function invalid(reason: string): MusigError {
  return new MusigError('BAD_ENCODING', `the snapshot of a keyed state machine is invalid: ${reason}`)
}
