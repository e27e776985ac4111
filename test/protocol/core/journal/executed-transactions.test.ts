/**
 * No transaction is executed twice, and no transaction is skipped that must be executed again after
 * its batch was rolled back.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import {
  type ExecutedIds,
  IdsInMap,
  recordExecution,
} from '../../../../src/lib/protocol/core/journal/executed-transactions.js'
import { CompactExecutedIds } from '../../../../src/lib/protocol/indexes/executed-ids.js'
import { Indexes } from '../../../../src/lib/protocol/indexes/indexes.js'
import { type Batch, makeBatch, type Transaction } from '../../../../src/lib/protocol/model/transaction.js'
import { FAKE } from '../small-cluster.js'

const CLUSTER = 'ab'.repeat(32)
let sequence = 0

/**
 * Runs a test with both kinds of `ExecutedIds`: the map, and the flat memory that processes use.
 */
function both(name: string, run: (executed: ExecutedIds) => void): void {
  test(`${name}, in a map`, () => run(new IdsInMap()))
  test(`${name}, in flat memory`, () => run(new CompactExecutedIds(new Indexes().newGroup())))
}

function transaction(nonce: number, expiry: number | null = null): Transaction {
  return { deps: ['a'], payload: new Uint8Array(), client: null, nonce: Uint8Array.of(nonce), expiry, signature: null }
}

function batchOf(time: number, ...transactions: Transaction[]) {
  return makeBatch(FAKE.ed25519, CLUSTER, new Uint8Array(32), {
    epoch: 0,
    initiator: 0,
    sequence: sequence++,
    time,
    transactions,
  })
}

both(
  'no transaction is executed twice, not even within a batch; one that came too late counts as executed',
  (executed) => {
    const [a, b, late] = [transaction(1), transaction(2), transaction(3, 99)]
    const first = batchOf(100, a, b, { ...a }, late)
    assert.equal(
      [...recordExecution(executed, first, 0)],
      [
        [2, 'duplicate'],
        [3, 'expired'],
      ],
    )
    const second = batchOf(50, transaction(4), { ...b }, { ...late })
    assert.equal(
      [...recordExecution(executed, second, 1)],
      [
        [1, 'duplicate'],
        [2, 'duplicate'],
      ],
    )
  },
)

both('a rollback keeps the transactions of the remaining batches, and transactions without a position', (executed) => {
  const batches = [batchOf(1, transaction(1)), batchOf(1, transaction(2)), batchOf(1, transaction(3))]
  for (const [place, batch] of batches.entries()) recordExecution(executed, batch, place)
  const unplaced = 'cd'.repeat(32)
  executed.add([unplaced], null)
  for (let count = 0; count <= 3; count++) {
    const kept = executed.upTo(count)
    assert.ok(kept.has(unplaced))
    for (const [place, batch] of batches.entries())
      assert.equal(
        [...recordExecution(kept, batch, place)],
        place < count ? [[0, 'duplicate']] : [],
        `batch ${place} of the first ${count}`,
      )
  }
})

test('a transaction that another journal added to the shared id table does not count as executed', () => {
  const indexes = new Indexes()
  const [one, other] = [new CompactExecutedIds(indexes.newGroup()), new CompactExecutedIds(indexes.newGroup())]
  const batches = [
    batchOf(1, transaction(1), transaction(2)),
    batchOf(1, transaction(2), transaction(3)),
    batchOf(1, transaction(4)),
  ]
  for (const [place, batch] of batches.entries()) recordExecution(one, batch, place)
  const [first, second, third] = batches as [Batch, Batch, Batch]
  for (const txId of third.txIds) assert.is(other.has(txId), false)
  // The second signer executes in another order: each signer numbers the batches in its own order.
  assert.equal([...recordExecution(other, third, 0), ...recordExecution(other, second, 1)], [])
  assert.equal([...recordExecution(other, first, 2)], [[1, 'duplicate']])
  for (const kept of [other.upTo(2), other])
    assert.ok([...second.txIds, ...third.txIds].every((txId) => kept.has(txId)))
  assert.is(other.upTo(2).has(first.txIds[0] ?? ''), false)
})

both('a rollback keeps the right transactions after more than 2^32 batches', (executed) => {
  const first = 2 ** 32 - 4
  const txIds = Array.from({ length: 6 }, (_, i) => `0${i}`.repeat(32))
  for (const [i, txId] of txIds.entries()) executed.add([txId], first + i)
  for (let count = 0; count <= txIds.length; count++) {
    const kept = executed.upTo(first + txIds.length).upTo(first + count)
    assert.equal(
      txIds.filter((txId) => kept.has(txId)),
      txIds.slice(0, count),
    )
  }
})

test.run()
