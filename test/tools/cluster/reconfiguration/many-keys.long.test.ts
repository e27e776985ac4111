// time limit: 900 s
/** Real signers are evicted, admitted and replaced under load, beyond the limits of version 1. */
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { Client } from '../../../../src/lib/client/client.js'
import type { SignerSetChange } from '../../../../src/lib/tools/cluster/reconfiguration/reconfigure-local-cluster.js'
import { until } from '../../../until.js'
import { bench, cluster } from '../reconfiguration-fixture.js'
import { DocumentLoad, fillDocuments } from './document-load.js'

const KEYS = 40_000
const CLUSTERS = { archive: [], pruning: ['--snapshot-every', '5'] }

test.after(async () => {
  for (const name of Object.keys(CLUSTERS)) await bench.musig(['cluster', 'rm', '--cluster', name])
  bench.remove()
})

for (const [name, flags] of Object.entries(CLUSTERS))
  test(`${name}: with ${KEYS} keys, no write is lost or repeated by an eviction, an admission and a replacement`, async () => {
    await cluster('up', '-n', '5', '--tolerance', '1/2', '--machine', 'documents', ...flags, '--cluster', name)
    const client = new Client({ clusterFile: join(bench.home, 'clusters', name, 'cluster.json') })
    const manifest = await client.manifest()
    await fillDocuments(client, manifest, KEYS)
    const load = new DocumentLoad(client, manifest)
    try {
      const steps = [
        [
          ['evict', '0'],
          [1, 0, 4],
        ],
        [
          ['admit', '--force'],
          [2, 5, 5],
        ],
        [
          ['replace', '1'],
          [3, 6, 5],
        ],
      ] as const
      await load.awaitWrites(20)
      for (const [args, expected] of steps) {
        const { epoch, signer, n } = await cluster<SignerSetChange>(...args, '--cluster', name)
        assert.equal([epoch, signer, n], expected)
        if (signer > 0)
          await until(
            `signer ${signer} is ready`,
            async () => (await client.health({ from: signer })).status === 'ready',
            180_000,
            200,
          )
        await load.awaitWrites(20)
      }
      // Without signer 2, a quorum needs the votes of both new signers.
      await cluster('kill', '2', '--cluster', name)
      await load.awaitWrites(20)
      await load.verify([3, 4, 5, 6], KEYS)
    } finally {
      client.close()
      await load.stop()
    }
    await cluster('rm', '--cluster', name)
  })

test.run()
