import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { canonicalJson, type Json } from '../../src/lib/base/canonical-json.js'
import { ReceiptText } from '../../src/lib/base/receipt-text.js'
import { putPayload } from '../../src/lib/machines/json-document-store.js'
import { timedDocuments } from '../../src/lib/machines/keyed-documents.js'
import { stringifyLoggedBatch } from '../../src/lib/storage/value-store-format.js'

const id = 'ab'.repeat(32)
const { receipt } = timedDocuments.apply(
  { ...putPayload('aZ0._~:/@+-', 1), client: null, nonce: Uint8Array.of(1), expiry: null, signature: null },
  { batchId: id, txId: id, index: 0, heights: new Map(), time: 0 },
  () => undefined,
)

test('the text that is attached to a receipt is its JSON, and canonical', () => {
  assert.is(ReceiptText.attachedTo(receipt), JSON.stringify(receipt))
  assert.is(ReceiptText.attachedTo(receipt), canonicalJson(receipt as Json))
})

test('attached texts do not change the log of the value store', () => {
  const failed = { ok: false as const, reason: '"' }
  for (const receipts of [[], [receipt, failed], [failed, receipt]]) {
    const batch = { batchId: id, chain: id, receipts, changes: [], undoRecords: 0, growth: 1 }
    assert.is(stringifyLoggedBatch(batch), JSON.stringify(batch))
  }
})

test.run()
