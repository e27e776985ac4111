/** No request carries a transaction of a sequence without those before it. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { PendingTransaction, takeNextRequest } from '../../src/lib/client/submitting/pending-transaction.js'
import { asSequence } from '../../src/lib/client/submitting/transaction-sequence.js'
import type { Transaction } from '../../src/lib/protocol/model/transaction.js'
import { findOvertaken } from '../../src/lib/tools/cluster/import/overtaking.js'

const numbered = (number: number): Transaction => ({
  deps: ['k'],
  payload: Uint8Array.of(number),
  client: null,
  nonce: Uint8Array.of(number),
  expiry: null,
  signature: null,
})
const pendingOf = (transaction: Transaction) =>
  new PendingTransaction(
    { ...transaction },
    { to: undefined, timeoutMs: 600_000, wait: 'executed', again: false },
    () => {},
  )
const sent = (queue: PendingTransaction[], limit = 1000) =>
  takeNextRequest(queue, limit).flatMap(({ transaction, isDone }) => (isDone ? [] : transaction.payload[0]))
const newSequence = () => asSequence([0, 1, 2, 3, 4].map(numbered)).map(pendingOf)

test('a retry of any part of a sequence is sorted, and brings the earlier transactions along', () => {
  const sequence = newSequence()
  const some = (...places: number[]) => places.flatMap((place) => sequence[place] ?? [])
  assert.equal(sent([pendingOf(numbered(9)), ...some(3, 1)]), [0, 1, 2, 3, 9])
  for (const pending of some(0, 4)) pending.isDone = true
  assert.equal(sent(some(0, 2, 4)), [0, 1, 2])
})

test('a sequence is not split like other transactions', () => {
  assert.equal(sent(newSequence(), 2), [0, 1, 2, 3, 4])
  assert.equal(sent([0, 1, 2].map(numbered).map(pendingOf), 2), [0, 1])
})

test('the positions show which rows a signer has reordered', () => {
  const row = (line: number, key: string, height: number, index: number) => ({
    line,
    keys: [key],
    result: { position: { [key]: height }, index },
  })
  const rows = [row(1, 'a', 1, 3), row(2, 'b', 2, 0), row(3, 'a', 1, 2), row(4, 'b', 1, 1), row(5, 'a', 2, 0)]
  assert.equal([...findOvertaken(rows)].sort(), [
    [1, 3],
    [2, 4],
  ])
})

test('a row without a result is named if a later row with its key was executed', () => {
  const executed = { position: { a: 7 }, index: 0 }
  const rows = [undefined, undefined, executed, undefined].map((result, i) => ({ line: i + 1, keys: ['a'], result }))
  assert.equal([...findOvertaken([{ line: 0, keys: ['b'], result: undefined }, ...rows])].sort(), [
    [1, 3],
    [2, 3],
  ])
})

test.run()
