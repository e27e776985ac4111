// time limit: 400 s
/** Garbage-collection epochs under load, with real processes. One signer is killed during each. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { openPayload } from '../../../src/lib/protocol/machines/ledger.js'
import { isFree } from '../../../src/lib/tools/cluster/local/find-free-ports.js'
import { startGcEpoch } from '../../../src/lib/tools/cluster/reconfiguration/reconfigure-local-cluster.js'
import type { ClusterStatus } from '../../../src/lib/tools/cluster/status/collect-status.js'
import { until } from '../../until.js'
import { bench, cluster, Load, opened, sameAt, transactionOf } from './reconfiguration-fixture.js'

const NAME = 'renew'
const COUNT = 4

test.after(async () => {
  await bench.musig(['cluster', 'rm', '--cluster', NAME])
  bench.remove()
})

test('with a signer killed during each garbage collection under load, no acknowledged transaction is lost and none is executed twice', async () => {
  const { client, clusterId } = await opened(NAME, '-n', String(COUNT), '--pack', '1', '--snapshot-every', '3')
  const expiry = Math.floor(Date.now() / 1000) + 60
  const { txId } = await client.submit(transactionOf(clusterId, openPayload('short', 1), expiry))
  const load = new Load(client, clusterId, COUNT)
  for (let i = 0; i < COUNT; i++) {
    await load.grows(20)
    await startGcEpoch(bench.home, NAME, new AbortController().signal, expiry + 1)
    await load.grows(5 * i)
    const { signers } = await cluster<ClusterStatus>('status', '--cluster', NAME)
    const { pid, url } = signers[i] ?? {}
    assert.ok(pid && url)
    process.kill(pid, 'SIGKILL')
    await until('the killed process has closed its port', () => isFree(Number(new URL(url).port)))
    await cluster('restart', String(i), '--cluster', NAME)
  }
  await load.grows(20)
  await load.end()
  const all = Array.from({ length: COUNT }, (_, i) => i)
  await sameAt(client, all, load.told, true)
  const known = await Promise.all(all.map((from) => client.show(txId, { from }).catch(() => undefined)))
  assert.ok(known.includes(undefined), 'somebody has forgotten what expired')
  client.close()
})

test.run()
