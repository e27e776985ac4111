// runs in CI
/** A cluster that has executed more transactions than a test can submit. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { SummaryList } from '../../../src/lib/node/storage/summary-list.js'
import { decodeSummary, encodeEntry } from '../../../src/lib/protocol/core/journal/execution-history-entries.js'
import { scenario } from '../../simulation/replicas/scenario.js'

const { put } = SummaryList.prototype
/** The number of discarded transactions that a signer stored last. */
let discarded = 0

/** Garbage collection leaves nothing of old transactions but their number, so this raises it. */
function addDiscarded(count: number): void {
  SummaryList.prototype.put = function (summary) {
    const entry = decodeSummary(summary)
    if (entry.type === 'renewal') discarded = entry.forgotten
    const isFirst = entry.type === 'renewal' && entry.forgotten < count
    return put.call(this, isFirst ? encodeEntry({ ...entry, forgotten: entry.forgotten + count }) : summary)
  }
}

test.after(() => {
  SummaryList.prototype.put = put
})

test('signers pass 2^32 transactions, and then prune, restart and serve a snapshot', () =>
  scenario({ n: 4, tolerance: '1/3', retentionSeconds: 5 }, async (s) => {
    const counts = () => [0, 1, 2, 3].map((signer) => s.replica(signer).executor.executedTransactions)
    addDiscarded(2 ** 32 - 60)
    await s.commitUntilPruned(0)
    await s.expect('the signers collect garbage', () => counts().every((count) => count > 1e9))
    assert.ok(Math.max(...counts()) < 2 ** 32)
    while (Math.min(...counts()) <= 2 ** 32) s.checkResult(0, await s.commit(0))
    s.kill(3)
    await s.commitUntilPruned(0)
    while (discarded <= 2 ** 32) await s.commit(0).then(() => s.advance(5000))
    s.losePower(1)
    await s.start(1, 3)
    await s.expectLog(3, /starting from a snapshot/)
    const write = await s.commit(3)
    await s.expectCaughtUp()
    for (const signer of [1, 3]) {
      s.checkResult(signer, write)
      await s.read(signer)
    }
    await s.expect('the counts agree', () => new Set(counts()).size === 1)
    assert.ok(Math.min(...counts()) > 2 ** 32)
  }))

test.run()
