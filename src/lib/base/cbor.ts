/**
 * Deterministic CBOR (RFC 8949 §4.2), based on cborg. Decoding accepts exactly the bytes that
 * encoding produces. So each value has one encoding, and a digest of the bytes is a digest of the
 * value.
 */
import { decode as cborDecode, type Token, Tokenizer, Type } from 'cborg'
import { equalBytes, utf8 } from './bytes.js'
import { compareKeys } from './cbor-writer.js'
import { MusigError } from './errors.js'

/**
 * The subset of CBOR's data model that the protocol uses: no floats, tags, undefined or negative
 * numbers. Maps have text keys.
 */
export type Plain = number | string | boolean | null | Uint8Array | Plain[] | Map<string, Plain>

/** The maximum nesting depth of lists and maps. Protocol messages stay far below it. */
const MAX_DEPTH = 64

const DECODE_OPTIONS = {
  strict: true,
  useMaps: true,
  retainStringBytes: true,
  rejectDuplicateMapKeys: true,
  allowIndefinite: false,
  allowUndefined: false,
  allowNaN: false,
  allowInfinity: false,
  allowBigInt: false,
} as const

/**
 * Decodes one CBOR item of at most `maxBytes`. Unless `shares` is set, byte strings in the result
 * are copies, so that a small string does not keep the whole message in memory. Throws
 * `BAD_ENCODING`, and no other error, for invalid bytes or more than `maxItems` nested items.
 */
export function decodeCbor(bytes: Uint8Array, maxBytes: number, { shares = false, maxItems = maxBytes } = {}): Plain {
  if (bytes.length > maxBytes)
    throw new MusigError('BAD_ENCODING', `${bytes.length} bytes of CBOR, at most ${maxBytes} are taken`)
  const input = new Uncopied(bytes.buffer as ArrayBuffer, bytes.byteOffset, bytes.length)
  let value: unknown
  try {
    value = cborDecode(input, { ...DECODE_OPTIONS, tokenizer: new Deterministic(input, shares, maxItems) })
  } catch (error) {
    // Excessive nesting overflows the stack. That is treated like any other malformed input.
    throw new MusigError('BAD_ENCODING', `malformed CBOR: ${error instanceof Error ? error.message : String(error)}`)
  }
  const problem = validatePlain(value)
  if (problem) throw new MusigError('BAD_ENCODING', `CBOR ${problem}`)
  return value as Plain
}

/**
 * A byte array whose `slice` does not copy. cborg slices every piece that it reads, including keys,
 * and those copies would dominate the decoding time.
 */
class Uncopied extends Uint8Array {
  override slice(start = 0, end = this.length): Uint8Array<ArrayBuffer> {
    return new Uint8Array(this.buffer as ArrayBuffer, this.byteOffset + start, end - start)
  }
}

/**
 * A tokenizer that rejects non-deterministic encodings which are invisible after decoding: floats,
 * because 2.0 decodes like 2, and text that is not exact UTF-8.
 */
class Deterministic extends Tokenizer {
  readonly #shares: boolean
  readonly #maxItems: number
  #items = 0

  constructor(input: Uncopied, shares: boolean, maxItems: number) {
    super(input, DECODE_OPTIONS)
    this.#shares = shares
    this.#maxItems = maxItems
  }

  override next(): Token {
    const token = super.next()
    // A number takes far less memory than a map, a list or a string.
    this.#items += Type.equals(token.type, Type.uint) ? 1 / 8 : 1
    if (this.#items > this.#maxItems) throw new Error(`too many items to find the reason, more than ${this.#maxItems}`)
    if (Type.equals(token.type, Type.bytes)) {
      if (!this.#shares) token.value = token.value.slice()
      return token
    }
    if (Type.equals(token.type, Type.float)) throw new Error('floats are not used')
    if (Type.equals(token.type, Type.string) && !isExact(token.value, token.byteValue))
      throw new Error('text is not in UTF-8')
    return token
  }
}

/**
 * Whether a text was decoded without loss. The decoder replaces wrong bytes by U+FFFD and drops a
 * byte order mark.
 */
function isExact(text: string, bytes: Uint8Array | undefined): boolean {
  // cborg provides no bytes for the empty string.
  if (!bytes) return text === ''
  return text.length === bytes.length && !text.includes('\ufffd') ? true : equalBytes(utf8(text), bytes)
}

/**
 * Returns why a decoded value is invalid, or undefined: it has content outside `Plain`, is nested
 * too deeply, or has unsorted keys. The tokenizer has already excluded other non-deterministic
 * encodings. The walk is iterative, so that the result does not depend on the stack size.
 */
function validatePlain(value: unknown): string | undefined {
  let level: unknown[] = [value]
  for (let depth = 0; level.length > 0; depth++) {
    const next: unknown[] = []
    for (const item of level) {
      if (typeof item === 'number' && !(Number.isSafeInteger(item) && item >= 0))
        return 'with a number that is not a whole number from 0 to 2⁵³ − 1'
      if (depth >= MAX_DEPTH && (Array.isArray(item) || item instanceof Map))
        return `nested more than ${MAX_DEPTH} deep`
      if (Array.isArray(item)) for (const inner of item) next.push(inner)
      if (item instanceof Map) {
        let before: string | undefined
        for (const [key, inner] of item) {
          if (typeof key !== 'string') return 'with a map key that is not text'
          if (before !== undefined && compareKeys(before, key) >= 0) return 'whose map keys are not in order'
          before = key
          next.push(inner)
        }
      }
    }
    level = next
  }
  return undefined
}
