/** A node asks all signers in turn for a missing batch (SYNC-3). */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { NodeContext } from '../../../src/lib/core/node-context.js'
import { BatchFetcher } from '../../../src/lib/core/sync/batch-fetcher.js'
import { getSigners } from '../../../src/lib/simulator/signer-keys.js'
import { FAKE } from '../small-cluster.js'

test('Byzantine signers that open and close their links cannot keep the holder from being asked', () => {
  const [n, holder, liars] = [13, 0, [9, 10, 11, 12]]
  const { manifest } = getSigners(FAKE, { n, tolerance: '1/3', deltaMs: 0, fanout: 2, regions: [], timing: {} })
  const ctx = new NodeContext({ manifest, crypto: FAKE })
  for (let signer = 0; signer < n; signer++) if (signer !== 8) ctx.connected.add(signer)
  new BatchFetcher(ctx, () => false).request(['1'.repeat(64)], [12])
  for (let attempt = 2; attempt <= 2 * n; attempt++) {
    for (const liar of liars) ctx.connected.delete(liar)
    for (const liar of liars) if (attempt % ctx.connected.size === 0) ctx.connected.add(liar)
    ctx.now = ctx.timers.next ?? ctx.now
    ctx.timers.run(ctx.now)
  }
  assert.ok(ctx.takeEffects().some((effect) => effect.type === 'send' && effect.to === holder))
})

test('a fetch that a flood of invented batches displaces leaves no timer behind', () => {
  const { manifest } = getSigners(FAKE, { n: 4, tolerance: '1/3', deltaMs: 0, fanout: 2, regions: [], timing: {} })
  const ctx = new NodeContext({ manifest, crypto: FAKE })
  const ids = Array.from({ length: 16_385 }, (_, i) => `${i}`.padStart(64, '0'))
  new BatchFetcher(ctx, () => false).request(ids, [1])
  assert.equal(
    ids.slice(0, 2).map((batchId) => ctx.timers.has(`want ${batchId}`)),
    [false, true],
  )
})

test.run()
