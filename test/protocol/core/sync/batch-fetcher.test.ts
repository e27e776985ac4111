/** A node asks all signers in turn for a missing batch (SYNC-3). */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { NodeContext } from '../../../../src/lib/protocol/core/node-context.js'
import { BatchFetcher } from '../../../../src/lib/protocol/core/sync/batch-fetcher.js'
import { getSigners } from '../../../../src/lib/simulator/signer-keys.js'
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

const HOUR_MS = 3_600_000
const [WANTED, HOLDER, LIAR] = ['f'.repeat(64), 1, 30]
const INVENTED = Array.from({ length: 16_385 }, (_, i) => `${i}`.padStart(64, '0'))

function newFetcher() {
  const { manifest } = getSigners(FAKE, { n: 31, tolerance: '1/3', deltaMs: 0, fanout: 2, regions: [], timing: {} })
  const ctx = new NodeContext({ manifest, crypto: FAKE })
  for (let signer = 1; signer < manifest.n; signer++) ctx.connected.add(signer)
  /** Lets time pass, and returns the signers that have been asked since the last call. */
  const askedWithin = (ms: number) => {
    const end = ctx.now + ms
    for (let at = ctx.timers.next; at !== undefined && at <= end; at = ctx.timers.next) {
      ctx.now = at
      ctx.timers.run(at)
    }
    ctx.now = end
    return ctx.takeEffects().flatMap((effect) => (effect.type === 'send' ? effect.to : []))
  }
  return { fetcher: new BatchFetcher(ctx, () => false), askedWithin, hopMs: manifest.timing.hopTimeoutMs }
}

test('invented batches displace neither a need nor the mention of another signer', () => {
  const { fetcher } = newFetcher()
  const needed = 'e'.repeat(64)
  fetcher.request([WANTED, needed], [LIAR])
  fetcher.request([WANTED], [HOLDER])
  fetcher.requestNeeded([needed], [LIAR])
  fetcher.request(INVENTED, [LIAR])
  assert.equal([fetcher.isFetching(WANTED), fetcher.isFetching(needed)], [true, true])
})

test('a signer that names a batch is asked soon, however long ago the fetch began', () => {
  for (const first of [LIAR, HOLDER]) {
    const { fetcher, askedWithin, hopMs } = newFetcher()
    fetcher.request([WANTED], [first])
    assert.ok(askedWithin(3 * HOUR_MS).length < 60)
    fetcher.request([WANTED], [HOLDER])
    assert.ok(askedWithin(2 * hopMs).includes(HOLDER))
  }
})

test('all signers are soon asked for a needed batch, however long ago the fetch began', () => {
  const { fetcher, askedWithin, hopMs } = newFetcher()
  fetcher.request([WANTED], [LIAR])
  askedWithin(3 * HOUR_MS)
  fetcher.requestNeeded([WANTED], [])
  assert.is(new Set(askedWithin(2 * 30 * 2 * hopMs)).size, 30)
})

test('a signer that keeps naming a batch neither takes all turns nor postpones them', () => {
  const { fetcher, askedWithin, hopMs } = newFetcher()
  const asked = Array.from({ length: 4 * 30 }, () => {
    fetcher.request([WANTED], [LIAR])
    return askedWithin(hopMs / 2)
  })
  assert.is(new Set(asked.flat()).size, 30)
})

test('a batch that many signers name at once is requested from one', () => {
  const { fetcher, askedWithin, hopMs } = newFetcher()
  for (let signer = 1; signer <= 30; signer++) fetcher.requestNeeded([WANTED], [signer])
  assert.equal(askedWithin(hopMs - 1), [1])
})

test.run()
