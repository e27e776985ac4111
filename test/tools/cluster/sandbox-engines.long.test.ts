// runs in CI
// time limit: 300 s
/** A cluster passes through several engines, and a replay gives each transaction its own rules again. */
import { readFileSync, rmSync } from 'node:fs'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { installMachineFile } from '../../../src/lib/node/execution/machine-files.js'
import { engineIn } from '../../../src/lib/protocol/machines/state-machine-versions.js'
import type { MachineChange } from '../../../src/lib/tools/cluster/reconfiguration/change-local-state-machine.js'
import { withReconfiguration } from '../../../src/lib/tools/cluster/reconfiguration/local-reconfiguration.js'
import type { ClusterStatus } from '../../../src/lib/tools/cluster/status/collect-status.js'
import { type StoredCluster, unpackStoredCluster } from '../../stored-clusters.js'
import { until } from '../../until.js'
import { withCounters } from './reconfiguration/counter-cluster.js'
import { bench } from './reconfiguration-fixture.js'

const SOURCE = `export function apply({ deps: [key], payload }, state) {
  state.set(key, (state.get(key) ?? 0) + 1)
  if (payload.length > 0) Promise.resolve().then(() => state.set(key, 0))
  return { ok: true, result: -100n < -5e9 }
}`

test.after(() => bench.remove())

test('an application in quickjs1 is told to upgrade, and its history keeps its results', () =>
  withCounters('engines', async (cluster) => {
    /** Returns the result of the comparison, and whether a call with unfinished work succeeds. */
    async function behaviour(): Promise<unknown[]> {
      const { receipt } = await cluster.count('a')
      return [receipt?.ok && receipt.result, (await cluster.count('a', 'late')).receipt?.ok]
    }
    const status = () => cluster.musig<ClusterStatus & { health: { warnings: string[] } }>('cluster', 'status')
    await cluster.musig('cluster', 'up', '-n', '1', '--allow-unsandboxed', '--machine', bench.file('first.mjs', SOURCE))
    // Clients of release 0.3.0 cannot read an export with a later name.
    assert.match(
      (await cluster.musig<{ machine: string }>('state', 'export', `${bench.home}/state`)).machine,
      /\/5\/keyed$/,
    )
    await cluster.musig('machine', 'upgrade', '--allow-unsandboxed', bench.file('second.mjs', `${SOURCE}\n`))
    assert.equal(await behaviour(), [false, false])

    // This is the step that release 0.3.0 submits.
    const [file, store] = [
      bench.file('third.mjs', `import 'musig:sandbox'\n${SOURCE}`),
      cluster.path('signers/0/store'),
    ]
    const { digest } = await installMachineFile(store, file)
    await withReconfiguration(bench.home, cluster.name, { signal: new AbortController().signal }, (local) =>
      local.apply({ type: 'upgrade', machine: `${digest}/quickjs1-200000000-32-1024/keyed` }),
    )
    assert.equal(await behaviour(), [true, true])
    assert.match((await status()).health.warnings.join(), /engine quickjs1.*musig machine upgrade FILE/)

    await cluster.musig('machine', 'upgrade', file)
    assert.equal(await behaviour(), [false, false])
    await cluster.refused(['machine', 'upgrade', file], 2, 'BAD_INPUT', /nothing would change/)
    const before = await status()
    assert.not.match(before.health.warnings.join(), 'quickjs1')

    await cluster.musig('cluster', 'down')
    rmSync(`${store}/values`, { recursive: true })
    await cluster.musig('cluster', 'up')
    cluster.reconnect()
    await cluster.checkReceipts([0])
    assert.is((await status()).signers[0]?.machineDigest, before.signers[0]?.machineDigest)
  }))

for (const [format, name, engine] of [
  [4, 'sandboxed', 'quickjs1'],
  [5, 'sandboxed', 'quickjs2'],
  [5, 'third', 'quickjs2'],
] as const) {
  test(`the stored cluster ${name} of format ${format} replays to the same digests, and moves to quickjs4`, () =>
    withCounters(name, async (cluster) => {
      rmSync(`${bench.home}/clusters/${name}`, { recursive: true, force: true })
      const stored = unpackStoredCluster(format, name, `${bench.home}/clusters`)
      const signers = stored.signers.map(({ index }) => index)
      const digestsOf = (status: ClusterStatus | StoredCluster) =>
        status.signers.map(({ executed, orderDigest, machineDigest }) => [executed, orderDigest, machineDigest])
      // Without its values, a signer executes every transaction again.
      for (const index of signers) rmSync(cluster.path(`signers/${index}/store/values`), { recursive: true })
      await cluster.musig('cluster', 'up')
      const replayed = await cluster.awaitOneState(signers)
      assert.equal([engineIn(replayed.machine.name), digestsOf(replayed)], [engine, digestsOf(stored)])

      await cluster.musig('machine', 'upgrade', cluster.path('machine/metered.mjs'))
      assert.equal((await cluster.count('tally:new', '10')).receipt, { ok: true, result: 1 })
      const peers = stored.peers.map(({ index }) => ({ peer: index }))
      assert.is(engineIn((await cluster.awaitOneState([...signers, ...peers])).machine.name), 'quickjs4')
    }))
}

test('a stored cluster in quickjs3 takes its pending timer along, and a migration can make it due', () =>
  withCounters('timed', async (cluster) => {
    unpackStoredCluster(6, 'timed', `${bench.home}/clusters`)
    const file = cluster.path('machine/timed.mjs')
    await cluster.musig('cluster', 'up')
    const { machine, rehearsal } = await cluster.musig<MachineChange>('machine', 'upgrade', file)
    assert.equal([engineIn(machine), rehearsal?.timers?.tried, rehearsal?.timers?.failed.count], ['quickjs4', 1, 0])
    await cluster.count('tally:new')
    await cluster.musig('cluster', 'kill', '0')
    await cluster.musig('cluster', 'restart', '0')
    const migration = 'export const dataVersion = 2, migrateTimer = (timer) => ({ ...timer, atMs: 0 })'
    await cluster.musig('machine', 'upgrade', bench.file('due.mjs', `${readFileSync(file, 'utf8')}\n${migration}`))
    const hasFired = async () => JSON.stringify(await cluster.client.query('tally:3000000000000')) === '{"count":101}'
    await until('the timer fires', hasFired, 120_000, 300)
    await cluster.awaitOneState([0, 1, 2, 3])
  }))

test.run()
