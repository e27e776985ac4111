// runs in CI
/** On a real cluster, a versioned migration runs once, and an upgrade compares its results. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { MachineChange } from '../../../../src/lib/tools/cluster/reconfiguration/change-local-state-machine.js'
import { bench } from '../reconfiguration-fixture.js'
import { withCounters } from './counter-cluster.js'

const fileOf = (name: string, dataVersion: number, migrated: string) =>
  bench.file(
    `${name}.mjs`,
    `export const apply = ({ deps: [key] }, state) => (state.set(key, 25), { ok: true, result: '${name}' })
    export const dataVersion = ${dataVersion}
    export const migrate = (key, value) => [[key, ${migrated}]]`,
  )

test.after(() => bench.remove())

test('a migration runs once, also across a restart, and different results are an error', () =>
  withCounters('safe', async (cluster) => {
    const upgrade = async (file: string) =>
      (await cluster.musig<MachineChange>('machine', 'upgrade', '--allow-unsandboxed', file)).rehearsal
    await cluster.musig('cluster', 'up', '-n', '2', '--allow-unsandboxed', '--machine', fileOf('euros', 1, 'value'))
    await cluster.count('counter:0')
    assert.is((await upgrade(fileOf('cents', 2, '100 * value')))?.migration?.changes?.changed, 1)
    await cluster.musig('cluster', 'restart', '1')
    assert.is((await upgrade(fileOf('reworded', 2, '100 * value')))?.migration, null)
    assert.is((await cluster.musig('query', 'counter:0'))['value'], 2500)

    const random = ['machine', 'upgrade', '--allow-unsandboxed', fileOf('random', 3, 'Math.random()')]
    await cluster.refused(random, 1, 'CHECK_FAILED', /nothing was ordered: the migration is not deterministic/)
    await cluster.refused([...random, '--skip-rehearsal'], 1, 'CHECK_FAILED', /report different states/)
  }))

test.run()
