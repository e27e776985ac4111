/**
 * History entries round-trip through their encoding, and columns of different lengths are rejected.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { MusigError } from '../../../../src/lib/base/errors.js'
import {
  decodeEntry,
  encodeEntry,
  entryOf,
  type HistoryEntry,
} from '../../../../src/lib/protocol/core/journal/execution-history-entries.js'
import { fullHistoryEntries } from './full-history-entries.js'

const outline = { id: 'ab'.repeat(32), initiator: 3, keys: ['a'] }
const executed = [0, 1, 2, 3].map((index) => ({
  txId: `0${index}`.repeat(32),
  index,
  isKeyless: index === 1,
  expiry: index === 3 ? 2_000_000_000 : null,
  receipt: `{"ok":true,"result":"line\\n${index}"}`,
}))

test('entries with all, some or no transactions round-trip', () => {
  for (const isFast of [true, false])
    for (const count of [0, 1, 2, 4]) {
      const stored = entryOf(outline, isFast, executed.slice(0, count))
      assert.is(fullHistoryEntries(stored).length, count < 2 ? 1 : 2)
      for (const entry of [stored, ...fullHistoryEntries(stored)]) assert.equal(decodeEntry(encodeEntry(entry)), entry)
    }
})

test('columns of different lengths are rejected', () => {
  const entry = entryOf(outline, true, executed)
  assert.ok(entry?.type === 'batch')
  const { txIds, indexes, receipts } = entry.transactions
  const wrong: Partial<typeof entry.transactions>[] = [
    { txIds: txIds.slice(32) },
    { txIds: txIds.slice(1) },
    { indexes: indexes.slice(1) },
    { expiries: [0] },
    { receipts: `${receipts}\n` },
    { receipts: receipts.replace('\n', '') },
    { receipts: '' },
    { txIds: new Uint8Array(), indexes: [] },
  ]
  for (const change of wrong) {
    const changed: HistoryEntry = { ...entry, transactions: { ...entry.transactions, ...change } }
    try {
      decodeEntry(encodeEntry(changed))
      assert.unreachable(JSON.stringify(Object.keys(change)))
    } catch (error) {
      assert.instance(error, MusigError)
      assert.match((error as Error).message, /different lengths/)
    }
  }
})

test.run()
