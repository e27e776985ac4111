import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { summarizeReceipts } from '../../../../src/lib/node/replica/results/subject-lookup.js'
import { leafHash, leafHashes, OwnReceiptFact } from '../../../../src/lib/protocol/results/facts.js'

const batch = { id: 'ab'.repeat(32), epoch: 0, initiator: 1, sequence: 2 }

function fact({ index = 0, result = 1, height = 1, keys = ['a'] } = {}) {
  const heights = new Map(keys.map((key, i) => [key, height + i]))
  return new OwnReceiptFact(batch.id, index, 'cd'.repeat(32), { ok: true, result }, keys, heights)
}

test('a node hashes its own fact as a client hashes the same fields', () => {
  for (const keys of [[], ['a'], ['10', '9', '__proto__', 'toJSON'], ['"\n', '\uff5e', '\u{1f600}']])
    assert.equal(leafHashes([fact({ keys })]), [leafHash(fact({ keys }))])
})

test('signers in one process share a summary only if their results are equal', () => {
  assert.is(summarizeReceipts(batch, [fact()]), summarizeReceipts(batch, [fact()]))
  for (const others of [[fact({ result: 2 })], [fact({ height: 2 })], [fact({ index: 1 })], []])
    assert.is.not(summarizeReceipts(batch, [fact()]).digest, summarizeReceipts(batch, others).digest)
})

test.run()
