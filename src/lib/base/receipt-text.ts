/**
 * A node needs a receipt as JSON four times: for its value log, outcomes, summaries and facts. A
 * built-in state machine that knows the text of a receipt attaches it, so that it is built once.
 *
 * Parsed JSON can take thirty times the memory of its text. A long receipt of a user's keyed state
 * machine is therefore *packed*: it consists of its text, and parses its result at each access.
 */
import { Given } from './attach-data-to-objects.js'
import { fromUtf8, utf8 } from './bytes.js'
import { canonicalJson, type Json } from './canonical-json.js'
import { parseExactly } from './json-depth.js'

/** A longer receipt is packed, and from the second length on, its text is kept off the heap. */
const MAX_PARSED_LENGTH = 128
const MAX_HEAP_LENGTH = 4096

type Text = string | Uint8Array

const stored = (text: string): Text => (text.length > MAX_HEAP_LENGTH ? utf8(text) : text)
const loaded = (text: Text | undefined) => (typeof text === 'object' ? fromUtf8(text) : text)

export class ReceiptText extends Given {
  #text: Text = ''
  #canonical: Text | undefined
  #packedLength = 0

  /** `text` must be the result of `JSON.stringify`. */
  static attach<R extends object>(receipt: R, text: string, canonical = text): R {
    const attached = new ReceiptText(receipt)
    attached.#text = text
    attached.#canonical = canonical
    return receipt
  }

  /** Packs a text for which `isPackable` holds. `canonical` may be unknown. */
  static pack(text: string, canonical?: string): { ok: true; result: Json } {
    const receipt = Object.defineProperty({ ok: true }, 'result', PARSED_RESULT)
    const packed = new ReceiptText(receipt)
    packed.#text = stored(text)
    packed.#canonical = canonical === text ? packed.#text : canonical && stored(canonical)
    packed.#packedLength = packed.#text.length
    return receipt as { ok: true; result: Json }
  }

  /** The length of the text of a packed receipt, and 0 for any other value. */
  static packedLengthOf(receipt: unknown): number {
    return typeof receipt === 'object' && receipt !== null && #text in receipt ? receipt.#packedLength : 0
  }

  static canonicalOf(receipt: unknown): string | undefined {
    return typeof receipt === 'object' && receipt !== null && #text in receipt ? loaded(receipt.#canonical) : undefined
  }

  static attachedTo(receipt: unknown): string | undefined {
    return typeof receipt === 'object' && receipt !== null && #text in receipt ? loaded(receipt.#text) : undefined
  }
}

const PARSED_RESULT = {
  enumerable: true,
  get(this: object): Json {
    return parseExactly(stringifyReceipt(this)).result
  },
}

/** The reason of a failed transaction is a short text, and needs no packing. */
export function isPackable(text: string): boolean {
  return text.length > MAX_PARSED_LENGTH && text.startsWith('{"ok":true,"result":')
}

/** Reverses `stringifyReceipt` for a text that this node has stored. */
export function parseReceipt(text: string): ReturnType<typeof JSON.parse> {
  return isPackable(text) ? ReceiptText.pack(text) : parseExactly(text)
}

export function stringifyReceipt(receipt: object): string {
  return ReceiptText.attachedTo(receipt) ?? JSON.stringify(receipt)
}

export function canonicalReceipt(receipt: unknown): string {
  return ReceiptText.canonicalOf(receipt) ?? canonicalJson(receipt as Json)
}

/** Without attached texts, one call for the whole list is faster. */
export function stringifyReceipts(receipts: readonly object[]): string {
  const hasTexts = ReceiptText.attachedTo(receipts[0]) !== undefined || receipts.some(ReceiptText.packedLengthOf)
  return hasTexts ? `[${receipts.map(stringifyReceipt).join()}]` : JSON.stringify(receipts)
}
