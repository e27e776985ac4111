import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { canonicalJson, type Json } from '../../../src/lib/base/canonical-json.js'
import { ReceiptText } from '../../../src/lib/base/receipt-text.js'
import { stringifyLoggedBatch } from '../../../src/lib/node/storage/value-store-format.js'
import { putPayload } from '../../../src/lib/protocol/machines/json-document-store.js'
import { timedDocuments } from '../../../src/lib/protocol/machines/keyed-documents.js'
import { applyLedgerOperation, transferPayload } from '../../../src/lib/protocol/machines/ledger.js'

const id = 'ab'.repeat(32)
const { receipt } = timedDocuments.apply(
  { ...putPayload('aZ0._~:/@+-', 1), client: null, nonce: Uint8Array.of(1), expiry: null, signature: null },
  { batchId: id, txId: id, index: 0, heights: new Map(), time: 0 },
  () => undefined,
)

test('the text that is attached to a receipt is its JSON, and canonical', () => {
  assert.is(ReceiptText.attachedTo(receipt), JSON.stringify(receipt))
  assert.is(ReceiptText.canonicalOf(receipt), canonicalJson(receipt as Json))
})

test('attached texts do not change the log of the value store', () => {
  const failed = { ok: false as const, reason: '"' }
  for (const receipts of [[], [receipt, failed], [failed, receipt]]) {
    const batch = { batchId: id, chain: id, receipts, changes: [], undoRecords: 0, growth: 1 }
    assert.is(stringifyLoggedBatch(batch), JSON.stringify(batch))
  }
})

test('the texts of a transfer are right for names in any order, and for names that are numbers', () => {
  const client = new Uint8Array(32)
  const account = () => ({ owner: client, balance: 5 })
  const names = ['a', 'B', '-', '7', '10', '007', '__proto__']
  for (const from of names)
    for (const to of names.filter((name) => name !== from)) {
      const transaction = { ...transferPayload(from, to, 1), client, nonce: client, expiry: null, signature: null }
      const receipt = applyLedgerOperation({ get: account, change: account, set() {} }, transaction)
      const expected = /^\d/.test(to)
        ? [undefined, undefined]
        : [JSON.stringify(receipt), canonicalJson(receipt as Json)]
      assert.equal([ReceiptText.attachedTo(receipt), ReceiptText.canonicalOf(receipt)], expected, `${from} to ${to}`)
    }
})

test.run()
