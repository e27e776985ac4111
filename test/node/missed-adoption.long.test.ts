// runs in CI
// time limit: 400 s
/** A signer and a peer with real links miss the adoption of a retention period, and return. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { until } from '../until.js'
import { RetentionCluster } from './retention-fixture.js'
import { peerStatus, startPeer } from './signers-fixture.js'

const ABSENT = 4
const LIMIT_MS = 120_000

test('both find the later epoch, and need no operator', async () => {
  const cluster = await RetentionCluster.create(5, undefined, 100)
  for (const index of [0, 1, 2, 3, ABSENT]) await cluster.start(index)
  let peer = await startPeer(cluster.files, 'peer')
  try {
    cluster.startLoad()
    await cluster.until(ABSENT, 'executes', ({ executed }) => executed > 1)
    await cluster.stop(ABSENT)
    await peer.stop()
    await cluster.adopt(5)
    const { executed } = await cluster.status(0)
    for (const index of [0, 1, 2, 3]) await cluster.until(index, 'prunes', ({ pruned }) => pruned > executed)
    await cluster.start(ABSENT)
    peer = await startPeer(cluster.files, 'peer')
    await cluster.until(ABSENT, 'returns', ({ health, epoch }) => health === 'ready' && epoch > 0)
    assert.is((await cluster.status(ABSENT)).lost, null)
    await until('the peer returns', async () => (await peerStatus(peer)).executed > executed, LIMIT_MS, 500)
    await cluster.stop(3)
    assert.is((await cluster.submit(ABSENT)).receipt?.ok, true)
  } finally {
    await peer.stop()
    await cluster.end()
  }
})

test.run()
