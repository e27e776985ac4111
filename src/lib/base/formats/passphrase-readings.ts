/** The other ways of reading a passphrase file with which stored keys may have been encrypted. */
import { concat, TextDecoder } from '../bytes.js'

const lenient = new TextDecoder('utf-8', { ignoreBOM: true })

/**
 * Returns the first line, as commands once read it, and the whole file, as signers did. Both keep a byte-order
 * mark, and have U+FFFD for bytes that are not UTF-8.
 */
export function earlierReadingsOf(bytes: Uint8Array): string[] {
  const whole = lenient.decode(bytes)
  return [whole.split(/\r?\n/, 1)[0] ?? '', whole]
}

/**
 * Stored keys are encrypted with passphrases that were read as UTF-16 if exactly one of their first two
 * bytes was zero, and as UTF-8 if both were. Without a mark, `readText` refuses both.
 */
export function withByteOrderMark(bytes: Uint8Array): Uint8Array {
  const [first, second] = bytes
  if (first !== 0 && second !== 0) return bytes
  if (!first && !second) return concat(Uint8Array.of(0xef, 0xbb, 0xbf), bytes)
  return concat(first === 0 ? Uint8Array.of(0xfe, 0xff) : Uint8Array.of(0xff, 0xfe), bytes)
}
