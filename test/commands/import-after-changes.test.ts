// runs in CI
/** The records of imports follow the data through a migration, and into a cluster from an export. */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { nonceSuffixOf } from '../../src/lib/app/machine/caller-versions.js'
import { LiveCluster } from './live-cluster.js'

const application = (dataVersion: number) => `import 'musig:sandbox'
export const dataVersion = ${dataVersion}
export function apply({ payload, nonce }, state) {
  const { amount } = JSON.parse(new TextDecoder().decode(payload))
  state.set('total', (state.get('total') ?? 0) + amount)
  return { ok: true, result: [...nonce.slice(16)] }
}`
const cluster = new LiveCluster()
const up = (...more: string[]) => cluster.good(['cluster', 'up', '-n', '1', '--retention', '1d', ...more])
const total = async () => (await cluster.document(['query', 'total'])).value
const commandOf = (name: string, amounts: readonly number[]) => {
  const file = cluster.file(name, `amount\n${amounts.join('\n')}\n`)
  return ['tx', 'submit', '--batch', file, '--number', 'amount', '--deps', 'total']
}
const FIRST = [1, 2, 3, 4, 5]

test.before(() => up('--machine', cluster.file('first.mjs', application(1))).then(() => {}))
test.after(() => cluster.end())

test('each row names the version of the data, so that the library can refuse it after a migration', async () => {
  const { stdout } = await cluster.good([...commandOf('first.csv', FIRST), '--json'])
  const { receipt } = JSON.parse(stdout.split('\n')[0] ?? '')
  assert.equal(receipt.result, [...nonceSuffixOf({ versions: [1, 1], hasFixedKeys: true })])
})

test('a cluster from an export knows the rows up to the export, although the old one was removed', async () => {
  const state = join(cluster.folder, 'state.jsonl')
  await cluster.good(['state', 'export', state])
  const grown = commandOf('grown.csv', [...FIRST, 100])
  await cluster.good([...grown, '--only-new'])
  await cluster.good(['cluster', 'rm'])
  await up('--genesis', state, '--machine', join(cluster.folder, 'first.mjs'))
  await cluster.refused(grown, 2, 'ALREADY_EXISTS', /5 of its 6 rows were already imported, and 1 is new/)
  await cluster.good([...grown, '--only-new'])
  assert.is(await total(), 115)
})

test('git does not take the records of a removed cluster', () => {
  assert.ok(existsSync(join(cluster.home, 'kept-imports', '.gitignore')))
})

test('an import is not continued after a migration, and the advice imports the converted rows', async () => {
  await cluster.good(['machine', 'upgrade', cluster.file('second.mjs', application(2)), '--yes'])
  const grown = [...commandOf('grown.csv', [...FIRST, 100, 7]), '--only-new']
  await cluster.refused(grown, 2, 'BAD_INPUT', /dataVersion 1, .* version 2, .*\(row 8\).* add --again/)
  await cluster.good([...commandOf('grown.csv', [700]), '--again'])
  assert.is(await total(), 815)
})

test.run()
