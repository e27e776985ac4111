/** A real backlog of relayed transactions raises no suspicion of false arrival times. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { SmallCluster } from '../small-cluster.js'

test('the only signer that clients reach is not suspected, although it is early by seconds', () => {
  const cluster = new SmallCluster({ n: 4, order: 'fair', timeBoundMs: 10_000, delay: () => 100 })
  // Only four of these transactions fit into the relay window.
  const payload = 'x'.repeat(128 * 1024)
  cluster.submitAll(
    1,
    Array.from({ length: 160 }, () => cluster.transaction(['k'], payload)),
  )
  cluster.run(30_000)
  assert.ok(cluster.orderAt(0).length >= 20)
  assert.equal(cluster.suspicions, [])
})

test.run()
