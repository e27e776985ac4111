// time limit: 600 s
/** Nodes with an empty store join a cluster in which no genesis signer is left. */
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { transferPayload } from '../../../../src/lib/protocol/machines/ledger.js'
import type { ClusterStatus } from '../../../../src/lib/tools/cluster/status/collect-status.js'
import { until } from '../../../until.js'
import { bench, clientOf, cluster, Load, opened, sameAt, transactionOf } from '../reconfiguration-fixture.js'

const CLUSTERS = { archive: [], pruning: ['--snapshot-every', '5'] }

test.after(async () => {
  for (const name of Object.keys(CLUSTERS)) await bench.musig(['cluster', 'rm', '--cluster', name])
  bench.remove()
})

for (const [name, flags] of Object.entries(CLUSTERS))
  test(`${name}: an admitted signer, a rebuilt signer and a new peer join after the last genesis signer left`, async () => {
    const run = <T>(...args: string[]): Promise<T> => cluster<T>(...args, '--cluster', name)
    const untilReady = (signer: number): Promise<unknown> =>
      until(
        `signer ${signer} is ready`,
        async () => (await run<ClusterStatus>('status')).signers[signer]?.state === 'ready',
        90_000,
      )
    const { client: first, clusterId } = await opened(name, '-n', '2', ...flags)
    const load = new Load(first, clusterId, 2, 50)
    await load.grows(20)
    await load.end()
    first.close()
    for (const genesis of [0, 1]) {
      await run('admit')
      await untilReady(genesis + 2)
      await run('evict', String(genesis), '--force')
    }

    await run('admit')
    await untilReady(4)

    await run('kill', '2')
    rmSync(join(bench.home, 'clusters', name, 'signers', '2', 'store'), { recursive: true })
    await run('restart', '2', '--accept-lost-history', '--accept-fork-risk')
    await untilReady(2)

    // All three signers are needed for a quorum, so this shows that the new ones vote.
    const client = clientOf(name)
    const result = await client.submit(transactionOf(clusterId, transferPayload('a', 'b', 1)), {
      to: 2,
      timeoutMs: 60_000,
    })
    assert.is(result.status, 'executed')
    await sameAt(client, [2, 3, 4], [...load.told, result], name === 'pruning')
    client.close()

    await run('up', '--peers', '1')
    await until(
      'the peer has the order of the signers',
      async () => {
        const { signers, peers } = await run<ClusterStatus>('status')
        return typeof peers[0]?.orderDigest === 'string' && peers[0].orderDigest === signers[2]?.orderDigest
      },
      90_000,
    )
    await run('rm')
  })

test.run()
