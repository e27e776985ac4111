/** Real replicas on a virtual disk, clock and network. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { Cluster } from './simulation/cluster.js'
import { simulateReplicas } from './simulation/run.js'

async function crashAndJoin(cluster: Cluster): Promise<void> {
  const { signers, peers, random, time } = cluster
  const [victim, peer] = [random.pick(signers), peers[2]]
  for (const host of signers) host.start()
  for (; !victim.replica?.store.first; await time.sleep(1_000)) await cluster.write('a')
  victim.crash(true)
  await cluster.write('a')
  for (const host of [victim, peer]) host.start()
  for (const host of [victim, peer]) {
    assert.ok(await cluster.within(60_000, () => host.replica?.state === 'running'))
    assert.is(await cluster.read(host, 'a'), cluster.versions.get('a'))
  }
}

test('a seed gives the same run, with pruning, a power loss and state sync', async () => {
  const first = await simulateReplicas(1, crashAndJoin)
  assert.equal(await simulateReplicas(1, crashAndJoin), first)
  assert.is(first.stateSyncs, 1)
})

test.run()
