// runs in CI
/** `query --proof` with a user's state machine proves keys, and refuses all other paths. */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { LiveCluster } from './live-cluster.js'

const MACHINE = `
export function apply({ deps }, state) { for (const key of deps) state.set(key, 7); return { ok: true } }
export const keysOf = (path) => (path === 'count' ? { prefix: 'debt:' } : undefined)
export const query = (path, values) => values.size`
const cluster = new LiveCluster()
const proof = join(cluster.folder, 'proof.json')

test.before(async () => {
  await cluster.good([
    'cluster',
    'up',
    '-n',
    '1',
    '--allow-unsandboxed',
    '--machine',
    cluster.file('machine.mjs', MACHINE),
  ])
  await cluster.tx(['submit', 'add', '--deps', 'debt:1,debt:2'])
})
test.after(() => cluster.end())

test('a listing or a custom query gets no proof of absence', async () => {
  for (const path of ['debt:*', '*', 'debt:*,debt:1', 'none:*', 'count'])
    await cluster.refused(['query', path, '--proof', proof], 2, 'BAD_INPUT', /only named keys/)
  assert.not.ok(existsSync(proof))
})

test('the value of a key and its absence are proved', async () => {
  assert.is((await cluster.document(['query', 'debt:1', '--proof', '-']))['value'], 7)
  await cluster.refused(['query', 'debt:3', '--proof', proof], 2, 'NOT_FOUND', /nothing at/)
  assert.ok(existsSync(proof))
})

test.run()
