// runs in CI
// time limit: 300 s
/** Longer runs of real replicas on a virtual disk, clock and network. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { freshSeed } from '../../fresh-seed.js'
import type { Client } from '../../simulation/replicas/client.js'
import type { Cluster } from '../../simulation/replicas/cluster.js'
import { Operator } from '../../simulation/replicas/operator.js'
import { replicaSweep, simulateReplicas } from '../../simulation/replicas/run.js'
import { variationOf } from '../../simulation/replicas/variation.js'
import { runSweep } from '../../simulation/sweep-runner.js'

const SWEPT_SEEDS = 4

test('a short sweep finds nothing unsafe or stuck', async () => {
  const options = { first: 10 * freshSeed(1_000_000), seeds: SWEPT_SEEDS, priority: 'epoch' } as const
  assert.equal((await runSweep(replicaSweep, options)).failures, [])
})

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

test('a new signer that has executed the history verifies its log before it votes', async () => {
  const variation = { ...variationOf(1), attack: undefined, retentionSeconds: 0, snapshotEvery: 0, deltaMs: 50 }
  const states: string[] = []
  const course = async (cluster: Cluster, client: Client) => {
    const [founder] = cluster.members
    assert.ok(founder)
    cluster.watchers.add((host, moment) => {
      if (host === cluster.signers[variation.n] && moment.startsWith('state ')) states.push(moment.slice(6))
    })
    await cluster.sleep(500)
    assert.ok(await client.write(founder, [client.newWrite(['hot'])]))
    await new Operator(cluster).reconfigure('admit', founder)
    await cluster.within(30_000, () => states.includes('running'))
  }
  const { violations, totals } = await simulateReplicas(variation, { course })
  assert.equal([violations, totals?.restarts, states], [[], 0, ['joining', 'verifying-log', 'running']])
})

test.run()
