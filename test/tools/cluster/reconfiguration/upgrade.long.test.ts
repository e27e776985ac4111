// time limit: 900 s
/** A cluster of the last release is upgraded signer by signer, and reconfigured on the way. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { Client } from '../../../../src/lib/client/client.js'
import type { SignerSetChange } from '../../../../src/lib/tools/cluster/reconfiguration/reconfigure-local-cluster.js'
import { hasRelease, startOldCluster } from '../../../old-release.js'
import { until } from '../../../until.js'
import { bench, cluster } from '../reconfiguration-fixture.js'
import { DocumentLoad, fillDocuments } from './document-load.js'

const KEYS = 10_000

/** With `prunes`, the period is so short that every mix of releases starts an epoch and prunes. */
async function upgradeAndEvict(prunes: boolean, settings: readonly string[] = []): Promise<void> {
  const flags = `-n 6 --pack 1 --peers 1 --machine documents --retention ${prunes ? '5s' : '1d'}`
  const clusterFile = startOldCluster(bench, [...flags.split(' '), ...settings])
  const client = new Client({ clusterFile })
  const manifest = await client.manifest()
  const load = new DocumentLoad(client, manifest)
  async function awaitPruning(): Promise<void> {
    const before = await client.briefStatus({ from: 0 })
    const hasPruned = async () => {
      const { epoch, pruned } = await client.briefStatus({ from: 0 })
      return epoch > before.epoch && pruned > before.pruned
    }
    await until('signer 0 enters an epoch and prunes', hasPruned, 120_000, 500)
  }
  async function upgrade(...nodes: string[]): Promise<void> {
    for (const node of nodes) {
      if (prunes) await awaitPruning()
      await cluster('restart', node)
      await load.awaitWrites(8)
    }
  }
  try {
    await fillDocuments(client, manifest, KEYS)
    await upgrade('0', '1', '2')
    const before = await client.briefStatus({ from: 0 })
    // Both releases take part in the reconfiguration, and the peer follows it with the old one.
    const { epoch, n } = await cluster<SignerSetChange>('evict', '5', '--force')
    assert.is(n, 5)
    assert.ok(prunes ? epoch > before.epoch : epoch === before.epoch + 1, `epoch ${epoch} after ${before.epoch}`)
    await load.awaitWrites(8)
    await upgrade('3', '4', 'peer:0')
    await load.awaitWrites(20)
    await load.verify([0, 1, 2, 3, 4], KEYS)
    const { executed } = await client.briefStatus({ from: 0 })
    await until(
      'the peer follows',
      async () => (await client.briefStatus({ from: { peer: 0 } })).executed >= executed,
      120_000,
      200,
    )
    for (const from of [0, 1, 2, 3, 4]) assert.equal((await client.briefStatus({ from })).evidence, [])
  } finally {
    client.close()
    await load.stop()
  }
}

test.after.each(async () => {
  await bench.musig(['cluster', 'rm'])
})
test.after(() => bench.remove())

if (hasRelease(3)) {
  test('the upgrade succeeds with the tolerance 1/3', () => upgradeAndEvict(true, ['--tolerance', '1/3']))
  test(`a cluster with ${KEYS} documents is upgraded under load, and evicts a signer halfway`, () =>
    upgradeAndEvict(false))
  test('the upgrade succeeds while the signers start epochs and prune', () => upgradeAndEvict(true))
}

test.run()
