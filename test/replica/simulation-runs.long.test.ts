// runs in CI
// time limit: 300 s
/** Longer runs of real replicas on a virtual disk, clock and network. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { Client } from './simulation/client.js'
import type { Cluster } from './simulation/cluster.js'
import { simulateReplicas } from './simulation/run.js'
import { variationOf } from './simulation/variation.js'

async function readAcrossEpochs(cluster: Cluster, client: Client): Promise<void> {
  const { peers, dice, members } = cluster
  const write = (key: string) => client.write(dice.pick(members), [client.newWrite([key])])
  await cluster.sleep(500)
  // This key is not written again until its log has been garbage-collected.
  assert.ok(await write('rare'))
  const readers = peers.map(async (peer) => {
    for (; cluster.manifest.epoch <= 10; await cluster.sleep(300))
      assert.ok(await client.read(peer, 'hot', true), `${peer.name} does not answer`)
  })
  for (const reader of readers) cluster.spawn(reader)
  for (; cluster.manifest.epoch <= 10; await cluster.sleep(500)) await write('hot')
  await Promise.all([...readers, write('rare')])
  for (const peer of peers) {
    assert.ok(await client.read(peer, 'rare', true))
    assert.ok(peer.replica?.journal.logs.first, `${peer.name} has collected no garbage`)
  }
}

test('no node restarts in ten epochs, and peers answer every read', async () => {
  const variation = { ...variationOf(1), attack: undefined, retentionSeconds: 3, peers: 2, stallShare: 0 }
  const { violations, totals } = await simulateReplicas(variation, { course: readAcrossEpochs })
  assert.equal(violations, [])
  assert.is(totals?.restarts, 0)
})

test.run()
