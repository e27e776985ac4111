/**
 * A node needs a receipt as JSON four times: for its value log, outcomes, summaries and facts. A
 * built-in state machine that knows the text of a receipt attaches it, so that it is built once.
 */
import { Given } from './attach-data-to-objects.js'

export class ReceiptText extends Given {
  #text = ''
  #canonical = ''

  /** `text` must be the result of `JSON.stringify`. */
  static attach<R extends object>(receipt: R, text: string, canonical = text): R {
    const attached = new ReceiptText(receipt)
    attached.#text = text
    attached.#canonical = canonical
    return receipt
  }

  static canonicalOf(receipt: unknown): string | undefined {
    return typeof receipt === 'object' && receipt !== null && #text in receipt ? receipt.#canonical : undefined
  }

  static attachedTo(receipt: unknown): string | undefined {
    return typeof receipt === 'object' && receipt !== null && #text in receipt ? receipt.#text : undefined
  }
}

export function stringifyReceipt(receipt: object): string {
  return ReceiptText.attachedTo(receipt) ?? JSON.stringify(receipt)
}

/** Without attached texts, one call for the whole list is faster. */
export function stringifyReceipts(receipts: readonly object[]): string {
  return ReceiptText.attachedTo(receipts[0]) ? `[${receipts.map(stringifyReceipt).join()}]` : JSON.stringify(receipts)
}
