// time limit: 400 s
/**
 * Reconfigurations with real processes: with pruning, with a Byzantine signer that is evicted, and
 * with a Byzantine signer that stays and replays old messages.
 */
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { transferPayload } from '../../../src/lib/protocol/machines/ledger.js'
import type { SignerSetChange } from '../../../src/lib/tools/cluster/reconfiguration/reconfigure-local-cluster.js'
import type { ClusterStatus } from '../../../src/lib/tools/cluster/status/collect-status.js'
import { jsonOf } from '../../commands/musig.js'
import { until } from '../../until.js'
import { bench, clientOf, cluster, Load, opened, sameAt, transactionOf } from './reconfiguration-fixture.js'

test.after(async () => {
  for (const name of ['liar', 'replay']) await bench.musig(['cluster', 'rm', '--cluster', name])
  bench.remove()
})

test('after a Byzantine signer is evicted, the others continue without it', async () => {
  const { client, clusterId } = await opened('liar', '-n', '5', '--tolerance', '1/2', '--byzantine', '2:equivocate')
  const { epoch } = await cluster<SignerSetChange>('evict', '2', '--cluster', 'liar')
  assert.is(epoch, 1)
  const result = await client.submit(transactionOf(clusterId, transferPayload('a', 'b', 1)), {
    to: 0,
    timeoutMs: 60_000,
  })
  assert.is(result.status, 'executed')
  await sameAt(client, [0, 1, 3, 4], [result])
  client.close()
})

test('messages of the old epoch that a Byzantine signer replays in the new epoch change nothing and incriminate no honest signer', async () => {
  const { client, clusterId } = await opened('replay', '-n', '6', '--byzantine', '4:replay-any')
  // Use only the first four signers, because the Byzantine signer may drop its transactions.
  const load = new Load(client, clusterId, 4)
  await load.grows(15)
  const { epoch } = await cluster<SignerSetChange>('evict', '5', '--force', '--cluster', 'replay')
  assert.is(epoch, 1)
  await load.grows(25)
  await load.end()
  await sameAt(client, [0, 1, 2, 3], load.told)
  const { evidence } = (await bench.musig(['inspect', 'faults', '--cluster', 'replay', '--json']).then(jsonOf)) as {
    evidence: { signers: number[] }[]
  }
  assert.equal(
    evidence.flatMap(({ signers }) => signers).filter((signer) => signer !== 4),
    [],
  )
  client.close()
})

test('with pruning, a new signer, a signer that lost its store, and a peer start from snapshots', async () => {
  const { client, clusterId } = await opened('prunes', '-n', '3', '--snapshot-every', '5', '--pack', '1')
  const load = new Load(client, clusterId, 3, 50)
  const status = () => cluster<ClusterStatus>('status', '--cluster', 'prunes')
  const ready = (signer: number) => async () => (await status()).signers[signer]?.state === 'ready'
  await load.grows(40)
  assert.is((await cluster<SignerSetChange>('admit', '--cluster', 'prunes')).n, 4)
  await until('the new one signs', ready(3), 60_000)
  await load.grows(20)

  await cluster('kill', '1', '--cluster', 'prunes')
  rmSync(join(bench.home, 'clusters', 'prunes', 'signers', '1', 'store'), { recursive: true })
  await cluster('restart', '1', '--accept-lost-history', '--accept-fork-risk', '--cluster', 'prunes')
  await until('the one without a store signs again', ready(1), 60_000)
  await load.grows(20)
  await load.end()
  client.close()
  await sameAt(clientOf('prunes'), [0, 1, 2, 3], load.told, true)

  await cluster('up', '--peers', '1', '--cluster', 'prunes')
  const { signers, peers } = await status()
  assert.is(peers[0]?.orderDigest, signers[0]?.orderDigest)
  await cluster('rm', '--cluster', 'prunes')
})

test.run()
