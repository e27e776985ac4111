// runs in CI
// time limit: 300 s
/** Longer runs of real replicas on a virtual disk, clock and network. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { Cluster } from './simulation/cluster.js'
import { simulateReplicas, withFaults } from './simulation/run.js'

test('after faults, four signers replace a dead one, and all nodes converge', async () => {
  await simulateReplicas(1, (cluster) => withFaults(cluster, 1))
})

async function readAcrossEpochs(cluster: Cluster): Promise<void> {
  const { signers, counts, time } = cluster
  const peers = cluster.peers.slice(0, 2)
  for (const host of [...signers, ...peers]) host.start()
  // This document is not written again until its log has been garbage-collected.
  await cluster.write('rare')
  const readers = peers.map(async (peer) => {
    for (; counts.epochs <= 10; await time.sleep(300))
      assert.type(await cluster.read(peer, 'busy'), 'number', `${peer.name} does not answer`)
  })
  for (const reader of readers) reader.catch(cluster.fail)
  for (; counts.epochs <= 10; await time.sleep(500)) await cluster.write('busy')
  await Promise.all([...readers, cluster.write('rare')])
  for (const peer of peers) {
    assert.is(await cluster.read(peer, 'rare'), 2)
    assert.ok(peer.replica?.journal.logs.first, `${peer.name} has collected no garbage`)
  }
  assert.is(counts.starts, signers.length + peers.length, 'a node has restarted')
}

test('no node restarts in ten epochs, and peers answer every read', async () => {
  await simulateReplicas(1, readAcrossEpochs)
})

test.run()
