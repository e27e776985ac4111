/** Entries of a list, which no proof covers, are checked for their types. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { isWellFormedEntry } from '../../src/lib/client/verifying/verify-results.js'

const ID = 'ab'.repeat(32)
const executed = { txId: ID, batchId: ID, position: { a: 1 }, index: 0, status: 'executed', receipt: { ok: true } }
const pending = { txId: ID, batchId: null, position: {}, index: null, status: 'pending', receipt: null }
const check = (entry: unknown) => isWellFormedEntry(entry as never)

test('entries with and without their content are well formed', () => {
  for (const entry of [executed, pending, { ...executed, client: null, payload: '00', time: 1, timeMs: 1000 }])
    assert.ok(check(entry))
})

test('a missing field or a wrong type makes an entry malformed', () => {
  assert.not(check(null))
  for (const change of [{ txId: '' }, { position: undefined }, { payload: 7 }, { client: {} }, { timeMs: 'now' }])
    assert.not(check({ ...executed, ...change }), JSON.stringify(change))
})

test.run()
