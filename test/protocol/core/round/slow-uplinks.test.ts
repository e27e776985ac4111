/** A large batch that is still in transit is not sent again. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { HOP_MS, SmallCluster } from '../small-cluster.js'

for (const n of [13, 21])
  test(`among ${n} signers, slow copies in a wide tree cause no further copies`, () => {
    const cluster = new SmallCluster({ n, tolerance: '1/3', fanout: 10 })
    const copiesMs = 0.6 * cluster.manifest.timing.hopTimeoutMs
    // Everything that the root signer sends queues up behind the copies.
    cluster.delay = ({ from }) => (from === 0 ? copiesMs : HOP_MS)
    const large = () => ({ ...cluster.transaction(['k']), payload: new Uint8Array(32_000) })
    cluster.submitAll(0, [large(), large(), large()])
    assert.ok(cluster.runUntil(() => cluster.orderAt(0).length > 0))
    assert.is(cluster.sentOf('propose').length, n - 1)
  })

test('a root signer does not suspect the children of a flat tree whose copies wait for its uplink', () => {
  const cluster = new SmallCluster({ n: 10, tolerance: '1/3', fanout: 9 })
  // An uplink of 10 Mbit/s needs 200 ms for each copy.
  cluster.delay = ({ to, message }) => (message.type === 'propose' ? 200 * to : HOP_MS)
  cluster.submit(0, { ...cluster.transaction(['k']), payload: new Uint8Array(250_000) })
  cluster.run(5000)
  assert.equal([cluster.orderAt(9).length, cluster.suspicions], [1, []])
})

/** Submits a large batch with a deep tree, whose copies take this long, and then a small one. */
function withLargeThenSmall(copyMs: number | undefined): SmallCluster {
  const cluster = new SmallCluster({ n: 7, tolerance: '1/3', fanout: 6, treeBytes: 1024 * 1024 })
  cluster.delay = ({ message }) => (message.type === 'propose' && message.batch.sequence === 0 ? copyMs : HOP_MS)
  cluster.submitAll(
    0,
    Array.from({ length: 15 }, () => ({ ...cluster.transaction(['k']), payload: new Uint8Array(32_000) })),
  )
  cluster.run(HOP_MS)
  cluster.submit(0, cluster.transaction(['other']))
  return cluster
}

test('a small batch in a flat tree does not overtake a large one in a deep tree', () => {
  const cluster = withLargeThenSmall(200)
  assert.ok(cluster.runUntil(() => cluster.orderAt(0).length === 2))
  assert.is(cluster.sentOf('have').length, 0)
})

test('a stalled large batch delays a small one only briefly', () => {
  const cluster = withLargeThenSmall(undefined)
  cluster.run(cluster.manifest.timing.hopTimeoutMs)
  assert.ok(cluster.sentOf('propose').some(({ message }) => message.batch.sequence === 1))
})

test.run()
