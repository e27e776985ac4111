// runs in CI
/** What a node and the rehearsal do to the keys of grants at an upgrade. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { MachineChange } from '../../../src/lib/tools/cluster/reconfiguration/change-local-state-machine.js'
import { withCounters } from './reconfiguration/counter-cluster.js'
import { bench } from './reconfiguration-fixture.js'

const STORE = `export function apply({ payload }, state) {
  const [key, value] = JSON.parse(new TextDecoder().decode(payload))
  state.set(key, value)
  state.grant?.('all', key)
  return { ok: true, result: null }
}`
const MIGRATION = `export const dataVersion = 2
export function migrate(key, value, { grant }) {
  grant('all', 'v2:' + key)
  return [['v2:' + key, value]]
}
export const migrateTimer = () => null`
const ALL = 'musig:reader:all'

test.after(() => bench.remove())

test('a forged grant is removed with a warning, and real ones survive a crash and a migration', () =>
  withCounters('grants', async (cluster) => {
    const store = (...entry: unknown[]) => cluster.client.submitJson(entry, { deps: 'auto', timeoutMs: 60_000 })
    async function upgrade(name: string, source: string): Promise<string> {
      const file = bench.file(name, `import 'musig:sandbox'\n${source}`)
      const { rehearsal, stderr } = await cluster.musig<MachineChange>(
        'machine',
        'upgrade',
        '--allow-unsandboxed',
        file,
      )
      assert.is((await cluster.client.status()).machineDigest, rehearsal?.after?.digest)
      return stderr
    }
    await cluster.musig('cluster', 'up', '-n', '1', '--allow-unsandboxed', '--machine', bench.file('1.mjs', STORE))
    await store('a', 1)
    await store('musig:timer:renewal', { atMs: 4e12, deps: [], value: null })
    assert.ok((await store(ALL, ['*'])).receipt.ok)
    assert.match(await upgrade('2.mjs', STORE), /removes.*musig:reader:/s)
    await store('b', 2)
    await cluster.musig('cluster', 'kill', '0')
    await cluster.musig('cluster', 'up')
    cluster.reconnect()
    assert.equal(await cluster.client.query(ALL), ['b'])
    const warnings = await upgrade('3.mjs', `${STORE}\n${MIGRATION}`)
    assert.not.match(warnings, 'musig:reader:')
    assert.match(warnings, 'the migration leaves 0 of 1 pending timer')
    assert.equal(await cluster.client.query(ALL), ['b', 'v2:a', 'v2:b'])
  }))

test.run()
