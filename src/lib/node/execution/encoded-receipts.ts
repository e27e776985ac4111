/** Reads single receipts from a JSON array, which may be too large to parse as a whole. */
import { parseReceipt } from '../../base/receipt-text.js'
import type { Receipt } from '../../protocol/machines/state-machine.js'

const [QUOTE, BACKSLASH, OPEN, CLOSE] = [0x22, 0x5c, 0x7b, 0x7d]

export class EncodedReceipts {
  /** The offset of the opening bracket, and then the offset after each receipt found so far. */
  readonly #ends = [0]
  /** Consecutive transactions often share a receipt. */
  #last: { number: number; receipt: Receipt } | undefined

  /** `json` has no spaces between its items. */
  constructor(private readonly json: Buffer) {}

  at(number: number): Receipt | undefined {
    const ends = this.#ends
    while (ends.length <= number + 1) ends.push(this.#endOfObject(ends.at(-1) ?? 0))
    const [before = 0, end = 0] = [ends[number], ends[number + 1]]
    if (end > this.json.length) return undefined
    if (this.#last?.number !== number)
      this.#last = { number, receipt: parseReceipt(this.json.toString('utf8', before + 1, end)) }
    return this.#last.receipt
  }

  #endOfObject(from: number): number {
    const { json } = this
    for (let at = from, depth = 0; at < json.length; at++) {
      const byte = json[at]
      if (byte === QUOTE) for (at++; at < json.length && json[at] !== QUOTE; ) at += json[at] === BACKSLASH ? 2 : 1
      else if (byte === OPEN) depth++
      else if (byte === CLOSE && --depth === 0) return at + 1
    }
    return Number.POSITIVE_INFINITY
  }
}
