// time limit: 900 s
/** A cluster of release 2db75db7 is upgraded signer by signer, and reconfigured on the way. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { DocumentLoad, fillDocuments } from '../../../scripts/benchmarks/reconfiguration-pause/document-load.js'
import { Client } from '../../../src/lib/client/client.js'
import type { SignerSetChange } from '../../../src/lib/cluster/reconfiguration/reconfigure-local-cluster.js'
import { jsonOf } from '../../commands/musig.js'
import { hasOldRelease, OLD_RELEASE, startOldCluster } from '../../old-release.js'
import { until } from '../../until.js'
import { bench, cluster } from '../reconfiguration-fixture.js'

const KEYS = 100_000

async function upgradeAndEvict(): Promise<void> {
  const clusterFile = startOldCluster(bench, ['-n', '6', '--pack', '1', '--peers', '1', '--machine', 'documents'])
  const client = new Client({ clusterFile })
  const manifest = await client.manifest()
  const load = new DocumentLoad(client, manifest)
  async function upgrade(...nodes: string[]): Promise<void> {
    for (const node of nodes) {
      await cluster('restart', node)
      await load.awaitWrites(8)
    }
  }
  const evict = ['cluster', 'evict', '4']
  try {
    // Within its limits, version 1 works with signers and a peer of both releases.
    await upgrade('5')
    const small = await bench.musig(['cluster', 'evict', '5', '--json'])
    assert.equal([jsonOf(small)['epoch'], jsonOf(small)['n']], [1, 5], small.stdout + small.stderr)
    await cluster('kill', '5')

    await fillDocuments(client, manifest, KEYS)
    const lacking = (names: string) => new RegExp(`(^|but )${names} do(es)? not support version 2 reconfigurations`)
    await bench.refused(evict, 1, 'REJECTED', lacking('signer-0, signer-1, signer-2, signer-3, peer 0'))
    await upgrade('0', '1')
    await bench.refused(evict, 3, 'UNSUPPORTED', lacking('signer-2, signer-3, peer 0'))
    // An operator who can ask only one signer learns the same from it.
    const { signers = [], outdatedPeers } = await client.signerSet({ from: 0 })
    const upgraded = signers.filter(({ capabilities }) => capabilities?.includes('reconfiguration-v2'))
    assert.equal([upgraded.length, outdatedPeers?.length], [2, 1])
    await upgrade('2', '3')
    await bench.refused(evict, 3, 'UNSUPPORTED', lacking('peer 0'))
    await upgrade('peer:0')

    // Signer 4 still runs the old release.
    const { epoch, n } = await cluster<SignerSetChange>('evict', '4')
    assert.equal([epoch, n], [2, 4])
    await load.awaitWrites(20)
    await load.verify([0, 1, 2, 3], KEYS)
    const { executed } = await client.briefStatus({ from: 0 })
    await until(
      'the peer follows',
      async () => (await client.briefStatus({ from: { peer: 0 } })).executed >= executed,
      120_000,
      200,
    )
    for (const from of [0, 1, 2, 3]) assert.equal((await client.briefStatus({ from })).evidence, [])
  } finally {
    client.close()
    await load.stop()
  }
}

test.after(async () => {
  await bench.musig(['cluster', 'rm'])
  bench.remove()
})

if (hasOldRelease(1))
  test(
    `a cluster of ${OLD_RELEASE} with ${KEYS} documents names the nodes to upgrade, and then evicts a signer`,
    upgradeAndEvict,
  )

test.run()
