/** Encodes the summary of a batch. Its receipts may have 64 MiB, so they are never joined to a text. */
import { ReceiptText, stringifyReceipt } from '../../../base/receipt-text.js'
import { encodeEntry } from '../../../protocol/core/journal/execution-history-entries.js'
import type { OrderedBatch } from '../../../protocol/core/ordered-batch.js'
import type { Receipt } from '../../../protocol/machines/state-machine.js'
import type { Outcome } from '../../execution/transaction-outcomes.js'
import { summarizeBatch } from './checkpoint.js'

/** Shorter receipts are simply joined. */
const MAX_JOINED_LENGTH = 1024 * 1024
/** The CBOR header of a text whose length needs four bytes. */
const LONG_TEXT = { type: 0x7a, bytes: 5, minLength: 0x1_0000 }
const PLACEHOLDER: Receipt = ReceiptText.attach({ ok: true, result: null }, '')

/** Returns the same bytes as `encodeEntry(summarizeBatch(executed, outcomes))`. */
export function encodeSummary(executed: OrderedBatch, outcomes: readonly Outcome[]): Uint8Array {
  let length = 0
  for (const { receipt } of outcomes) length += ReceiptText.packedLengthOf(receipt)
  let textBytes = 0
  if (length > MAX_JOINED_LENGTH) for (const line of linesOf(outcomes)) textBytes += Buffer.byteLength(line)
  if (textBytes < LONG_TEXT.minLength) return encodeEntry(summarizeBatch(executed, outcomes))
  const entry = summarizeBatch(
    executed,
    outcomes.map((outcome) => ({ ...outcome, receipt: PLACEHOLDER })),
  )
  if ('transactions' in entry) entry.transactions.receipts = ''
  // The receipts are the last item of an entry, and an empty text takes one byte.
  const start = encodeEntry(entry).subarray(0, -1)
  const summary = Buffer.alloc(start.length + LONG_TEXT.bytes + textBytes)
  summary.set(start)
  let at = summary.writeUInt32BE(textBytes, summary.writeUInt8(LONG_TEXT.type, start.length))
  for (const line of linesOf(outcomes)) at += summary.write(line, at)
  return summary
}

/** An empty line repeats the previous receipt. */
function* linesOf(outcomes: readonly Outcome[]): Iterable<string> {
  let previous: string | undefined
  for (const { receipt } of outcomes) {
    const text = stringifyReceipt(receipt)
    if (previous !== undefined) yield '\n'
    if (text !== previous) yield text
    previous = text
  }
}
