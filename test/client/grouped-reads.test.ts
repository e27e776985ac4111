// runs in CI
/** Concurrent reads of one client, against real signers of which one may lie. */
import { existsSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { sha256OfText } from '../../src/lib/base/hash.js'
import type { Client } from '../../src/lib/client/client.js'
import { awaitConsistentKeys } from '../../src/lib/node/api/reads/partial-reads.js'
import type { RequestContext } from '../../src/lib/node/api/route-handlers.js'
import type { ValuesResponse } from '../../src/lib/protocol/contract/proofs.js'
import { keyedName } from '../../src/lib/protocol/machines/state-machine-versions.js'
import { withDocument } from '../node/lying-proxy.js'
import { until } from '../until.js'
import { type ProxiedCluster, startProxiedCluster } from './proxied-cluster.js'

/** A transaction on `doc:slow` runs until the test creates a file. */
const CODE = `import { existsSync, writeFileSync } from 'node:fs'
export function apply({ deps: [key], payload }, state) {
  if (key === 'doc:slow') {
    const [, folder] = new TextDecoder().decode(payload).match(/"folder":"(.*?)"/)
    writeFileSync(folder + '/started', '')
    while (!existsSync(folder + '/finish')) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 10)
  }
  state.set(key, key)
  return { ok: true }
}
export const keysOf = (path) => (path === 'custom' ? ['doc:a'] : undefined)
export const query = () => 'computed'`
const KEYS = ['doc:a', 'doc:b', 'doc:c']

let cluster: ProxiedCluster
test.before(async () => {
  const machine = keyedName(`sha256:${sha256OfText(CODE)}`)
  cluster = await startProxiedCluster('grouped', { machine }, ({ folder, configs }) => {
    writeFileSync(join(folder, 'machine.mjs'), CODE)
    for (const config of configs) Object.assign(config, { machineFile: join(folder, 'machine.mjs'), machineWorkers: 3 })
  })
  for (const id of ['a', 'b', 'c']) await cluster.put(id, 0)
})
test.after.each(() => cluster.reset())
test.after(() => cluster.stop())

const query = (client: Client, paths: string[], fresh = false) =>
  Promise.all(paths.map((path) => client.query(path, { fresh, timeoutMs: 60_000 })))

test('one request with one link proof serves concurrent reads', async () => {
  const { client } = cluster.connect()
  await until('one signer proves all keys', async () => {
    cluster.liar.requests.length = 0
    const reads = await Promise.all(KEYS.map((key) => client.read(key, { from: 0 })))
    assert.equal(
      reads.map(({ value }) => value),
      KEYS,
    )
    return reads.every(({ verifiedBy }) => verifiedBy === 'proof') && cluster.liar.requests.length === 1
  })
  const response = await fetch(`${cluster.liar.url}${cluster.liar.requests[0]}`)
  assert.is(((await response.json()) as ValuesResponse).proof?.keys, 'link')
})

test('each path of a group keeps its own meaning', async () => {
  const { client } = cluster.connect()
  for (const fresh of [true, false])
    assert.equal(await query(client, ['doc:a', 'custom', 'doc:b'], fresh), ['doc:a', 'computed', 'doc:b'])
})

const LIES: Record<string, (values: ValuesResponse['values']) => unknown[]> = {
  'changes the last value': (values) => [...values.slice(0, -1), { ...values.at(-1), text: '"forged"' }],
  'exchanges the values': (values) => values.map((value, i) => ({ ...value, text: values.at(i - 1)?.text })),
  'repeats a key': (values) => [...values, { ...values[0], text: '"forged"' }],
}
for (const [name, lie] of Object.entries(LIES))
  test(`a signer that ${name} is reported`, async () => {
    const { client, culprits } = cluster.connect()
    await query(client, KEYS)
    cluster.liar.lies = {
      respond: async (url, forward) =>
        withDocument(await forward(), (found: ValuesResponse) =>
          url.searchParams.has('partial') ? { ...found, values: lie(found.values) } : found,
        ),
    }
    await until('the signer is reported', async () => {
      const values = await Promise.all(KEYS.map((key) => client.query(key, { from: 0 }).catch(() => key)))
      assert.equal(values, KEYS)
      return culprits.length > 0
    })
    assert.equal(await query(client, KEYS), KEYS)
  })

test('a key that the signers leave out does not count as absent', async () => {
  for (const proxy of cluster.proxies)
    proxy.lies = {
      respond: async (url, forward) =>
        withDocument(await forward(), (found: ValuesResponse) =>
          url.searchParams.has('partial') ? { ...found, values: [], proof: undefined } : found,
        ),
    }
  assert.equal(await query(cluster.connect().client, KEYS), KEYS)
})

test('the other reads of a group end while a transaction on one key still runs', async () => {
  const { client } = cluster.connect()
  const { folder } = cluster.files
  const written = cluster.put('slow', { folder })
  await until('the transaction runs', () => existsSync(join(folder, 'started')))
  const slow = query(client, ['doc:slow'], true)
  try {
    assert.equal(await query(client, KEYS, true), KEYS)
    assert.ok(cluster.liar.requests.some((url) => url.includes('key=doc%3Aslow&key=doc%3Aa')))
  } finally {
    writeFileSync(join(folder, 'finish'), '')
  }
  assert.equal(await slow, ['doc:slow'])
  await written
})

test('a key whose read barrier does not end is left out', async () => {
  const awaitLinearizable = async (keys: string[]) => keys.includes('undecided') && new Promise(() => {})
  const context = { url: new URL('http://localhost/?fresh'), reads: { awaitLinearizable }, caller: () => undefined }
  const { keys } = await awaitConsistentKeys(context as unknown as RequestContext, ['a', 'undecided', 'b'])
  assert.equal(keys, ['a', 'b'])
})

test.run()
