// time limit: 400 s
/**
 * Reconfigurations with real processes: signers are evicted and admitted under load while one is
 * killed. No acknowledged transaction is lost, all signers give the same receipts, and the
 * certificates of every epoch verify. `epochs.long` covers Byzantine signers and pruning.
 */
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { toHex } from '../../../src/lib/base/bytes.js'
import { openBenchTarget } from '../../../src/lib/tools/bench/benchmark.js'
import type { SignerSetChange } from '../../../src/lib/tools/cluster/reconfiguration/reconfigure-local-cluster.js'
import type { ClusterStatus } from '../../../src/lib/tools/cluster/status/collect-status.js'
import { until } from '../../until.js'
import { bench, clientOf, cluster, Load, opened, sameAt } from './reconfiguration-fixture.js'

test.after(async () => {
  await bench.musig(['cluster', 'rm', '--cluster', 'change'])
  bench.remove()
})

test('signers are evicted and admitted under load, while one is killed during a reconfiguration and restarted', async () => {
  const { client, clusterId } = await opened('change', '-n', '5', '--tolerance', '1/2', '--pack', '1')
  const load = new Load(client, clusterId, 5, 50)
  await load.grows(10)
  const [old] = load.told
  assert.ok(old)

  const evicted = await cluster<SignerSetChange>('evict', '3', '--cluster', 'change')
  assert.equal([evicted.epoch, evicted.n, evicted.quorum], [1, 4, 4])
  await load.grows(10)
  const admitted = await cluster<SignerSetChange>('admit', '--force', '--name', 'eve', '--cluster', 'change')
  assert.equal([admitted.epoch, admitted.signer, admitted.n], [2, 5, 5])
  await load.grows(10)

  const { signers } = await cluster<ClusterStatus>('status', '--cluster', 'change')
  const victim = signers[1]?.pid
  assert.ok(victim)
  // The client contacts the first signer first, which is the signer that is evicted.
  const watching = clientOf('change')
  const heard = new Set<string>()
  await watching.subscribe(({ txId }) => heard.add(txId))
  const change = bench.process(['cluster', 'evict', '0', '--force', '--cluster', 'change', '--json'])
  process.kill(victim, 'SIGKILL')
  const changed = await change
  assert.is(changed.code, 0, changed.stderr)
  await cluster('restart', '1', '--cluster', 'change')
  await load.grows(10)
  await load.end()
  const latest = load.told.at(-1)?.txId ?? ''
  await until('a reader who names no signer sees the present', async () =>
    (await watching.list({ limit: 50 })).some(({ txId }) => txId === latest),
  )
  await until('the subscription has gone on at another signer', async () => heard.has(latest))
  assert.match(
    await watching.list({ from: 0 }).then(() => 'no error', String),
    /was evicted, and executes nothing more; use another signer/,
  )
  watching.close()

  client.close()
  await sameAt(clientOf('change'), [1, 2, 4, 5], load.told)
  const status = await cluster<ClusterStatus>('status', '--cluster', 'change')
  assert.equal([status.epoch, status.n, status.ready], [3, 4, true])
  assert.equal(
    status.signers.map(({ state }) => state),
    ['evicted', 'ready', 'ready', 'evicted', 'ready', 'ready'],
  )
  assert.equal(
    status.signers.map(({ evictedIn }) => evictedIn),
    [3, null, null, 1, null, null],
  )
  const measured = openBenchTarget(bench.home, 'change')
  assert.equal(
    measured.addresses,
    measured.manifest.signers.map(
      ({ publicKey }) => status.signers.find((signer) => signer.publicKey === toHex(publicKey))?.url,
    ),
  )

  // A decision of the first epoch verifies with the first manifest, and a decision of the last
  // epoch with the latest manifest.
  const last = load.told.at(-1)
  for (const [name, txId] of [
    ['old', old.txId],
    ['new', last?.txId ?? ''],
  ] as const) {
    const file = join(bench.folder, `${name}.json`)
    const shown = await bench.musig(['tx', 'show', txId, '--certificate', file, '--cluster', 'change'])
    assert.is(shown.code, 0, shown.stderr)
    const verified = await bench.musig(['verify', 'cert', file, '--cluster', 'change'])
    assert.is(verified.code, 0, verified.stdout + verified.stderr)
  }

  // All signers return to the last epoch from their records alone.
  await cluster('down', '--cluster', 'change')
  await cluster('up', '-n', '4', '--tolerance', '1/2', '--cluster', 'change')
  await sameAt(clientOf('change'), [1, 2, 4, 5], load.told.slice(-5))
})

test('an impossible reconfiguration is rejected with a one-line error', async () => {
  const again = await bench.musig(['cluster', 'evict', '3', '--cluster', 'change'])
  assert.is(again.code, 2)
  assert.match(again.stderr, /signer 3 was already evicted in epoch 1/)
  const unknown = await bench.musig(['cluster', 'evict', '9', '--cluster', 'change'])
  assert.is(unknown.code, 2)
  assert.match(unknown.stderr, /there is no signer 9/)
  for (const [name, reason] of [
    ['', /“” is not a valid signer name: give 1 to 64/],
    ['é'.repeat(33), /is not a valid signer name/],
    ['a\u001b[31m', /is not a valid signer name/],
    ['eve', /signer 5 is already called “eve”; give another --name/],
  ] as const) {
    const refused = await bench.musig(['cluster', 'admit', '--name', name, '--cluster', 'change'])
    assert.is(refused.code, 2, refused.stderr)
    assert.match(refused.stderr, reason)
  }
})

test.run()
