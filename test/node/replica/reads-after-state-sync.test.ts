/** A snapshot leaves a node without a watermark, which fresh reads without keys must do without. */
// runs in CI
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { LIMITS } from '../../../src/lib/protocol/model/protocol-limits.js'
import { scenario } from '../../simulation/replicas/scenario.js'

test('READ-25: a peer that has started from a snapshot serves reads without keys in a long epoch', () =>
  scenario({ overrides: [[LIMITS, { idsPerPage: 4 }]] }, async (s) => {
    for (let i = 0; i < 10; i++) await s.commit(0)
    s.cluster.addPeer()
    await s.expectCaughtUp('peer 0')
    await s.advance(3000)
    for (const root of [1, 2]) {
      const { txId } = await s.commit(root)
      const replica = s.replica('peer 0')
      assert.is(replica.executor.queue.startedWatermark, undefined)
      assert.ok(await replica.readBarrier(null, 20_000))
      assert.ok(replica.journal.hasExecuted(txId))
    }
  }))

test.run()
