// runs in CI
/** What the test kit says about hidden values, secrets and initial grants. */
import { rejects } from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { explainUnknownKeys } from '../../../src/lib/protocol/machines/initial-grants.js'
import { TestKit } from '../../../src/state-machine-compliance-tests.js'

const folder = mkdtempSync(join(tmpdir(), 'test-kit-'))
test.after(() => rmSync(folder, { recursive: true }))

function file(name: string, text: string): string {
  writeFileSync(join(folder, name), text)
  return join(folder, name)
}

const WITHOUT_KEYS_OF = `import 'musig:sandbox'
export function apply({ payload }, state) {
  const { first = [], ifRight = [], ifWrong = [] } = JSON.parse(new TextDecoder().decode(payload))
  for (const key of first) state.get(key)
  for (const key of state.get('pin') === 1 ? ifRight : ifWrong) state.set(key, true)
  return { ok: true, result: null }
}
export const query = (path, values) => values.get(path)?.title
`
const application = file(
  'a.mjs',
  `${WITHOUT_KEYS_OF}export const keysOf = (path) => (path === 'lot:vase' ? [path] : undefined)`,
)
const as = 'ann'

test('assertSameKeys finds keys that depend on a secret, and changes nothing', async () => {
  const kit = await TestKit.open(application, { initialValues: { pin: 7 } })
  const secrets = [{ pin: 1 }, { pin: 2 }]
  // A sender who leaves out both keys of the last guess sees in the receipt which came first.
  for (const guess of [{ ifRight: ['a'] }, { ifWrong: ['b'] }, { ifRight: ['a', 'b'], ifWrong: ['b', 'a'] }]) {
    assert.throws(() => kit.assertSameKeys(guess, { as, secrets }), /before branching/)
    kit.assertSameKeys({ ...guess, first: ['a', 'b'] }, { as, secrets })
  }
  for (const useless of [[{ pin: 1 }], [{ typo: 1 }, { typo: 2 }]])
    assert.throws(() => kit.assertSameKeys({}, { as, secrets: useless }), /nothing to compare/)
  assert.equal(kit.query('*'), { entries: [{ key: 'pin', value: 7 }], next: null })
})

test('initial values grant to a public key by name, and unknown reserved keys get a warning', async () => {
  const initialValues = file('values.yaml', 'a: 1\nb: 2\nmusig:reader:\n  !publicKey ann: [a]\n  all: [b]\n')
  const kit = await TestKit.open(application, { initialValues })
  assert.equal([kit.get('a', { as }), kit.get('b', { as: 'bob' })], [1, 2])
  assert.throws(() => kit.get('a', { as: 'bob' }), /not granted/)
  await rejects(TestKit.open(application, { initialValues: { 'musig:reader': { ann: ['a'] } } }), /public key/)
  const warningOf = (json: object) => explainUnknownKeys({ file: 'values', json })
  for (const key of ['musig:readers:all', 'musig:reader', 'Musig:reader:all', 'musig'])
    assert.match(String(warningOf({ [key]: ['a'] })), `“${key}”`)
  assert.is(warningOf({ 'musig:reader': { all: [] }, 'musig:timer:a': 1, musigs: 1 }), undefined)
})

test('a user gets no stored value that a query hides', async () => {
  const initialValues = { 'lot:vase': { title: 'Vase', reserve: 7 }, news: 1, 'musig:reader:all': ['lot:*', 'news*'] }
  const kit = await TestKit.open(application, { initialValues })
  assert.equal([kit.query('lot:vase', { as }), kit.get('news', { as })], ['Vase', 1])
  assert.equal(kit.query('news*', { as }), kit.query('news*'))
  assert.equal(kit.get('lot:vase'), initialValues['lot:vase'])
  assert.throws(() => kit.get('lot:vase', { as }), /its own query/)
  assert.throws(() => kit.query('lot:*', { as }), /its own query/)
  await kit.upgrade(file('b.mjs', WITHOUT_KEYS_OF))
  assert.throws(() => kit.get('news', { as }), /export a keysOf/)
})

test.run()
