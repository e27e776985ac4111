// runs in CI
/** Reads of a state machine whose `keysOf` takes some paths and leaves the others. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { sha256OfText } from '../../src/lib/base/hash.js'
import { keyedName } from '../../src/lib/protocol/machines/state-machine-versions.js'
import { type Lies, withDocument } from '../node/lying-proxy.js'
import { until } from '../until.js'
import { type ProxiedCluster, startProxiedCluster } from './proxied-cluster.js'

const CODE = `export function apply({ deps }, state) { state.set(deps[0], 'stored'); return { ok: true } }
export function keysOf(path) {
  if (path === 'doc:broken') throw new Error('no keys')
  return path === 'count' ? { prefix: 'doc:' } : path === 'doc:shaped' ? [path] : undefined
}
export const query = (_, values) => values.size`

let cluster: ProxiedCluster
test.before(async () => {
  const machine = keyedName(`sha256:${sha256OfText(CODE)}`)
  cluster = await startProxiedCluster('meanings', { machine }, ({ folder, configs }) => {
    writeFileSync(join(folder, 'machine.mjs'), CODE)
    for (const config of configs) Object.assign(config, { machineFile: join(folder, 'machine.mjs'), machineWorkers: 1 })
  })
  for (const id of ['plain', 'shaped', 'broken']) await cluster.put(id, 0)
})
test.after.each(() => cluster.reset())
test.after(() => cluster.stop())

const claiming = (isDefaultPath: boolean | undefined): Lies => ({
  respond: async (_, forward) => withDocument(await forward(), (found: object) => ({ ...found, isDefaultPath })),
})

test('a plain key has its proof again after custom queries and one read from a majority', async () => {
  const { client } = cluster.connect()
  await until('one signer proves the key', async () => {
    assert.equal(
      [await client.query('count', { fresh: false }), await client.query('doc:shaped', { fresh: false })],
      [3, 1],
    )
    assert.is((await client.read('doc:plain', { fresh: false })).verifiedBy, 'matching-replies')
    const { value, verifiedBy } = await client.read('doc:plain', { fresh: false })
    assert.is(value, 'stored')
    return verifiedBy === 'proof'
  })
  assert.match(await client.query('doc:broken', { fresh: false }).then(String, String), /no keys/)
})

test('one signer cannot pass a custom query off as a plain key', async () => {
  const { client } = cluster.connect()
  cluster.liar.lies = claiming(true)
  for (const from of [undefined, 0, undefined]) {
    assert.is(await client.query('doc:plain', { from }), 'stored')
    assert.equal([await client.query('count', { from }), await client.query('doc:shaped', { from })], [3, 1])
  }
})

test('a signer that is too old to say what a path means still counts towards a majority', async () => {
  const { client } = cluster.connect({ addresses: cluster.proxies.slice(0, 2).map(({ url }) => url) })
  cluster.liar.lies = claiming(undefined)
  assert.is(await client.query('doc:plain', { fresh: false }), 'stored')
})

test.run()
