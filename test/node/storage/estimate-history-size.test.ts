/** The estimated size of the history is close to the size of what state sync sends. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { estimateHistoryBytes } from '../../../src/lib/node/replica/checkpoints/history-size.js'
import { ListFile } from '../../../src/lib/node/storage/length-prefixed-list.js'
import {
  encodeEntry,
  entryOf,
  type HistoryEntry,
  retainedHistoryEntries,
  rowsOf,
} from '../../../src/lib/protocol/core/journal/execution-history-entries.js'
import { framed } from '../../../src/lib/protocol/state-sync/frames.js'
import { newFile } from './listed-summaries.js'

const CUT_OFF = 2e9
const ID = 'ab'.repeat(32)
const SAME = JSON.stringify({ ok: false, reason: 'the account does not have enough funds for this transfer' })

const WORKLOADS: Record<string, (index: number) => { isKeyless: boolean; receipt: string }> = {
  'equal receipts': () => ({ isKeyless: false, receipt: SAME }),
  'distinct receipts': (index) => ({ isKeyless: false, receipt: `{"ok":true,"result":${index}}` }),
  'transactions without keys': () => ({ isKeyless: true, receipt: SAME }),
}

/** What garbage collection leaves of a batch's entry. */
function collected(entry: HistoryEntry): HistoryEntry {
  if (entry.type !== 'batch') return entry
  const rows = entry.transactions.expiries.flatMap((expiry, row) => (expiry < CUT_OFF ? [] : row))
  return { type: 'before', id: entry.id, transactions: rowsOf(entry.transactions, rows) }
}

for (const [name, transactionAt] of Object.entries(WORKLOADS))
  test(`the estimate is within 10% with ${name}`, async () => {
    const summaries = new ListFile(newFile())
    assert.is(estimateHistoryBytes(summaries), 0)
    const entries = Array.from({ length: 200 }, (_, batch) => {
      const transactions = Array.from({ length: 1 + ((batch * 37) % 100) }, (_, index) => ({
        ...{ txId: ID, index, expiry: index % 2 === 0 ? CUT_OFF - 1 : CUT_OFF },
        ...transactionAt(index),
      }))
      const entry = entryOf({ id: ID, initiator: 0, keys: ['a'] }, true, transactions)
      summaries.put(encodeEntry(entry))
      return entry
    })
    for (const horizon of [0, 190]) {
      const sent = entries.flatMap((entry, i) => retainedHistoryEntries(i < horizon ? collected(entry) : entry))
      const bytes = sent.reduce((sum, entry) => sum + framed(encodeEntry(entry)).length, 0)
      const ratio = estimateHistoryBytes(summaries, horizon, CUT_OFF) / bytes
      assert.ok(Math.abs(ratio - 1) < 0.1, `the ratio is ${ratio}`)
    }
    await summaries.file.close()
  })

test.run()
