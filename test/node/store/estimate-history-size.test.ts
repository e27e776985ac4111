/** The estimated size of the history is close to the size of what state sync sends. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import {
  encodeEntry,
  entryOf,
  retainedHistoryEntries,
} from '../../../src/lib/core/journal/execution-history-entries.js'
import { framed } from '../../../src/lib/learner/snapshot-parser.js'
import { estimateHistoryBytes } from '../../../src/lib/node/store/estimate-history-size.js'
import { ListFile } from '../../../src/lib/node/store/length-prefixed-list.js'
import { newFile } from './listed-summaries.js'

const ID = 'ab'.repeat(32)
const SAME = JSON.stringify({ ok: false, reason: 'the account does not have enough funds for this transfer' })

const WORKLOADS: Record<string, (index: number) => { isKeyless: boolean; receipt: string }> = {
  'equal receipts': () => ({ isKeyless: false, receipt: SAME }),
  'distinct receipts': (index) => ({ isKeyless: false, receipt: `{"ok":true,"result":${index}}` }),
  'transactions without keys': () => ({ isKeyless: true, receipt: SAME }),
}

for (const [name, transactionAt] of Object.entries(WORKLOADS))
  test(`the estimate is within 10% with ${name}`, async () => {
    const summaries = new ListFile(newFile())
    assert.is(estimateHistoryBytes(summaries), 0)
    const sizes = Array.from({ length: 200 }, (_, batch) => {
      const transactions = Array.from({ length: 1 + ((batch * 37) % 100) }, (_, index) => ({
        ...{ txId: ID, index, expiry: 2e9 },
        ...transactionAt(index),
      }))
      const entry = entryOf({ id: ID, initiator: 0, keys: ['a'] }, true, transactions)
      summaries.put(encodeEntry(entry))
      return retainedHistoryEntries(entry).reduce((sum, sent) => sum + framed(encodeEntry(sent)).length, 0)
    })
    for (const first of [0, 150]) {
      const ratio = estimateHistoryBytes(summaries, first) / sizes.slice(first).reduce((a, b) => a + b)
      assert.ok(Math.abs(ratio - 1) < 0.1, `the ratio is ${ratio}`)
    }
    await summaries.file.close()
  })

test.run()
