import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { toHex } from '../../../src/lib/base/bytes.js'
import { sha256OfText } from '../../../src/lib/base/hash.js'
import { Executor } from '../../../src/lib/node/execution/executor.js'
import { MachineHistory } from '../../../src/lib/node/execution/state-digest-history.js'
import {
  decodeSummary,
  encodeEntry,
  entryOf,
  type HistoryEntry,
  retainedHistoryEntries,
} from '../../../src/lib/protocol/core/journal/execution-history-entries.js'
import { KeyLogs } from '../../../src/lib/protocol/core/ordering/dependency-key-logs.js'

const receipt = { ok: true, result: null } as const
const transactions = [0, 1, 2].map((index) => ({
  txId: sha256OfText(`transaction ${index}`),
  index,
  isKeyless: index === 1,
  expiry: null,
  receipt: JSON.stringify(receipt),
}))
const batchId = sha256OfText('batch')
const entry = entryOf({ id: batchId, initiator: 0, keys: ['a'] } as never, true, transactions)

const forms: [string, HistoryEntry[]][] = [
  ['a checkpoint', [entry]],
  ['state sync', retainedHistoryEntries(entry)],
]
for (const [source, entries] of forms)
  test(`a history from ${source} has the same sum of ids as a node that executed it`, () => {
    const live = new MachineHistory(null)
    for (const { txId, index } of transactions) live.executed({ txId, batchId, index, heights: new Map() }, receipt)
    const history = new MachineHistory(null)
    const restored = new Executor({ watch: { history }, digest: () => new Uint8Array(32) } as never).beginRestore()
    for (const one of entries) restored.entry(decodeSummary(encodeEntry(one)))
    restored.end(new KeyLogs(batchId), undefined)
    assert.is(toHex(history.sum), live.answer('', undefined as never, '').now.sum)
  })

test.run()
