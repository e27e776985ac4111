/** A long receipt stays text, and is stored and hashed exactly like a parsed one. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { utf8 } from '../../../src/lib/base/bytes.js'
import { canonicalJson, type Json } from '../../../src/lib/base/canonical-json.js'
import { present } from '../../../src/lib/base/errors.js'
import { sha256Id } from '../../../src/lib/base/hash.js'
import { canonicalReceipt, ReceiptText, stringifyReceipts } from '../../../src/lib/base/receipt-text.js'
import { EncodedReceipts } from '../../../src/lib/node/execution/encoded-receipts.js'
import { encodeReceipt, receiptIn } from '../../../src/lib/node/execution/keyed/call-group.js'
import { summarizeBatch } from '../../../src/lib/node/replica/checkpoints/checkpoint.js'
import { encodeSummary } from '../../../src/lib/node/replica/checkpoints/encode-summary.js'
import { encodeEntry } from '../../../src/lib/protocol/core/journal/execution-history-entries.js'
import type { Receipt } from '../../../src/lib/protocol/machines/state-machine.js'
import { heldMb } from '../../held-memory.js'
import { SmallCluster } from '../../protocol/core/small-cluster.js'

const LONG = '"}\\{○😀\n'.repeat(60_000)
const RECEIPTS: Receipt[] = [
  { ok: true, result: { z: LONG, a: [{}, { 10: 1, 9: 2 }] } },
  { ok: false, reason: '} no \\'.repeat(100) },
  { ok: true, result: LONG },
  { ok: true, result: LONG },
  { ok: true, result: ['mid-sized'.repeat(20)] },
  { ok: true, result: null },
]
const fromWorker = (receipt: Receipt) => receiptIn(JSON.parse(encodeReceipt(receipt)))

test('a packed receipt has the content and the texts of the original', () => {
  const packed = RECEIPTS.map(fromWorker)
  assert.equal(packed.map(ReceiptText.packedLengthOf).map(Boolean), [true, false, true, true, true, false])
  const encoded = new EncodedReceipts(Buffer.from(`${stringifyReceipts(packed)}  `))
  for (const number of [3, 0, 5, 1, 2, 4])
    for (const receipt of [packed[number], encoded.at(number)]) {
      assert.ok(JSON.stringify(receipt) === JSON.stringify(RECEIPTS[number]))
      assert.ok(canonicalReceipt(receipt) === canonicalJson(RECEIPTS[number] as Json))
    }
  assert.is(encoded.at(6), undefined)
})

test('a summary with long receipts has the bytes of the plain encoding', () => {
  const cluster = new SmallCluster({ n: 3 })
  cluster.submitAll(
    0,
    RECEIPTS.map((_, i) => ({ ...cluster.transaction(['a']), payload: utf8(`${i}`) })),
  )
  cluster.run(1000)
  for (const timeMs of [undefined, 7]) {
    const executed = { ...present(cluster.executed[0]?.[0], 'the batch'), timeMs }
    const outcomesOf = (receipts: Receipt[]) => receipts.map((receipt, index) => ({ batchId: null, index, receipt }))
    assert.is(
      sha256Id(encodeSummary(executed, outcomesOf(RECEIPTS.map(fromWorker)))),
      sha256Id(encodeEntry(summarizeBatch(executed, outcomesOf(RECEIPTS)))),
    )
  }
})

test('receipts of many small objects take no more memory than their text', () => {
  const json = encodeReceipt({ ok: true, result: Array(21_000).fill({}) })
  const before = heldMb()
  const receipts = Array.from({ length: 64 }, () => receiptIn(JSON.parse(json)))
  assert.ok(heldMb() - before < 16 && receipts.every(({ ok }) => ok))
})

test.run()
