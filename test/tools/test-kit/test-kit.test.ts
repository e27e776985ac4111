// runs in CI
/** The test kit, on the real sandbox. */
import { rejects } from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { Json } from '../../../src/lib/base/canonical-json.js'
import { openMachine, publicKeyOf, TestKit } from '../../../src/state-machine-compliance-tests.js'
import { countSteps } from '../../count-steps.js'

const folder = mkdtempSync(join(tmpdir(), 'test-kit-'))
test.after(() => rmSync(folder, { recursive: true }))

function file(name: string, text: string): string {
  writeFileSync(join(folder, name), text)
  return join(folder, name)
}

const SOURCE = `import 'musig:sandbox'
const parse = ({ payload }) => JSON.parse(new TextDecoder().decode(payload))
export const check = (transaction) => (parse(transaction).op ? undefined : 'no op')
export function apply(transaction, state, { timeMs, txId }) {
  const { op, name, inMs, value } = parse(transaction)
  if (op === 'time') return { ok: true, result: timeMs }
  if (op === 'isAdmin') return { ok: true, result: transaction.client?.toHex() === state.get('admin') }
  if (op === 'byId') state.set(txId, 1)
  state.setTimer(name, { atMs: timeMs + inMs, deps: ['log', 'musig:timer:victim'], value })
  return { ok: true, result: null }
}
export function onTimer(timer, state, { timeMs }) {
  state.set('log', [...(state.get('log') ?? []).slice(-9), timer.name + ' ' + timeMs])
  if (timer.value === 'throw') throw new Error('broken')
  if (timer.value === 'cancel') state.deleteTimer('victim')
  if (typeof timer.value === 'number') state.setTimer(timer.name, { ...timer, atMs: timeMs + timer.value })
  return { ok: true, result: null }
}
`
const first = file('first.mjs', SOURCE)
const set = (kit: TestKit, name: string, inMs: number, value?: unknown) => kit.submit({ op: 'set', name, inMs, value })

test('named users match the public keys of the initial values', async () => {
  const files = ['admin', 'keys/admin.pub.json'].map((key, i) => file(`${i}.yaml`, `admin: !publicKey ${key}`))
  for (const initialValues of [...files, { admin: publicKeyOf('admin') }]) {
    const kit = await TestKit.open(first, { initialValues })
    for (const as of ['admin', 'ann', undefined])
      assert.equal(kit.submit({ op: 'isAdmin' }, { as }), { ok: true, result: as === 'admin' })
    assert.is((await openMachine(first, { initialValues })).query('admin'), kit.get('admin'))
  }
})

test('a transaction that uses no key sees the clock', async () => {
  const kit = await TestKit.open(first, { timeMs: 5000 })
  kit.advance(7)
  assert.equal(kit.submit({ op: 'time' }), { ok: true, result: 5007 })
})

test('what a cluster refuses fails in the kit too', async () => {
  const kit = await TestKit.open(first)
  assert.equal(kit.submit({}), { ok: false, reason: 'no op' })
  assert.not.ok(kit.submit({ op: 'isAdmin' }, { deps: ['other'] }).ok)
  set(kit, 'a', 0)
  assert.not.ok(kit.submit({ 'musig:timer': 'a' }, { deps: ['log', 'musig:timer:a', 'musig:timer:victim'] }).ok)
  assert.throws(() => kit.submit({ op: 'byId' }), /64/)
  assert.throws(() => kit.submit(new Uint8Array(2 ** 20)), /the payload has 1048576 bytes/)
  assert.throws(() => kit.advance(-1), /not -1/)
  await rejects(TestKit.open(first, { initialValues: { a: Number.NaN } }), /initialValues: “a”/)
  await rejects(TestKit.open(first, { initialValues: { 'musig:timer:a': { at: 1 } } }), /the timer “a” is invalid/)
})

test('timers fire in order at their own times, including those that handlers set or cancel', async () => {
  const kit = await TestKit.open(first, { timeMs: 1000 })
  set(kit, 'tick', 10, 10)
  set(kit, 'victim', 15)
  set(kit, 'killer', 15, 'cancel')
  assert.is(kit.advance(25).length, 3)
  assert.equal(kit.get('log'), ['tick 1010', 'killer 1015', 'tick 1020'])
  assert.equal([kit.timeMs, kit.timers.map(({ atMs }) => atMs)], [1025, [1030]])
})

test('a handler that throws loses its timer, and an endless chain is reported', async () => {
  const kit = await TestKit.open(first)
  set(kit, 'bad', 1, 'throw')
  assert.throws(() => kit.advance(1), /broken, at onTimer/)
  assert.equal([kit.timers, kit.get('log')], [[], undefined])
  set(kit, 'loop', 1, 0)
  assert.throws(() => kit.advance(1), /“loop” is due after 1000 rounds/)
})

test('an upgrade migrates once and keeps the timers, and a failed one changes nothing', async () => {
  const version = (number: number, value: string) =>
    file(`v${number}.mjs`, `${SOURCE}export const dataVersion = ${number}, migrate = (key, old) => [[key, ${value}]]`)
  const kit = await TestKit.open(first, { initialValues: { price: 3 } })
  set(kit, 'a', 5)
  for (let i = 0; i < 2; i++) await kit.upgrade(version(2, '100 * old'))
  await rejects(kit.upgrade(version(3, 'old.no.field')), /failed in migrate of the key “price”/)
  await rejects(kit.upgrade(first), /the data has version 2/)
  assert.equal([kit.query('price'), kit.advance(5).length], [300, 1])
  kit.close()
})

test('the timers behind a handler that throws stay pending', async () => {
  const kit = await TestKit.open(first, { timeMs: 1000 })
  set(kit, 'a', 1, 'throw')
  set(kit, 'b', 1)
  assert.throws(() => kit.advance(1), /broken/)
  kit.advance(0)
  assert.equal(kit.get('log'), ['b 1001'])
})

test('the cost of advancing grows with the firings, and not with the pending timers', async () => {
  const costWith = async (count: number) => {
    const timers = Array.from({ length: count }, (_, atMs) => [`musig:timer:${atMs}`, { atMs, deps: ['log'] }])
    const kit = await TestKit.open(first, { timeMs: 0, initialValues: Object.fromEntries(timers) })
    return countSteps(() => {
      for (let i = 0; i < 10; i++) kit.advance(2)
    })
  }
  const [few, many] = [await costWith(30), await costWith(1000)]
  assert.ok(many < 2 * few, `${few} and ${many} steps`)
})

const NOTES = `export function apply({ client, payload }, state) {
  const { key, value } = JSON.parse(new TextDecoder().decode(payload))
  state.set(key, value)
  if (value === null) state.revoke(client, key)
  else state.grant?.(client, key)
  return { ok: true, result: null }
}`
const notes = (name: string, more = '') => file(name, `import 'musig:sandbox'\n${NOTES}\n${more}`)
const grantsOf = (kit: TestKit, as: string) => kit.get(`musig:reader:${publicKeyOf(as)}`, { as })

test('a named user reads only what the application or the initial values have granted', async () => {
  const open = (initialValues: Record<string, Json>) => TestKit.open(notes('notes.mjs'), { initialValues })
  const kit = await open({ 'news:1': 1, 'musig:reader:all': ['news:*'] })
  kit.submit({ key: 'a', value: 7 }, { as: 'ann' })
  assert.equal([kit.get('a', { as: 'ann' }), kit.query('a', { as: 'ann' })], [7, 7])
  assert.equal(kit.query('news:*', { as: 'bob' }), { entries: [{ key: 'news:1', value: 1 }], next: null })
  for (const path of ['a', '*', 'absent']) assert.throws(() => kit.query(path, { as: 'bob' }), /not granted/)
  kit.submit({ key: 'a', value: null }, { as: 'ann' })
  assert.throws(() => kit.get('a', { as: 'ann' }), /not granted “a” to the user “ann”/)
  await rejects(open({ 'musig:reader:ann': ['a'] }), /must end in/)
  for (const grants of ['a', ['a*b'], [null]]) await rejects(open({ 'musig:reader:all': grants }), /a list of grants/)
})

test('a migration keeps grants, and any of its calls can change them', async () => {
  const kit = await TestKit.open(notes('notes.mjs'))
  for (const key of ['a', 'b']) kit.submit({ key, value: publicKeyOf('ann') }, { as: 'ann' })
  kit.submit({ key: 'c', value: publicKeyOf('cy') }, { as: 'bob' })
  const version = (body: string) =>
    notes(
      'next.mjs',
      `export const dataVersion = 2\nexport function migrate(key, owner, { grant, revoke }) { ${body} }`,
    )
  await rejects(kit.upgrade(version(`for (let i = 0; i < 99; i++) grant('all', key + i); return []`)), /297 grants/)
  await kit.upgrade(version(`revoke(owner, key); grant(owner, 'v2:' + key); return [['v2:' + key, owner]]`))
  assert.equal(
    ['ann', 'bob', 'cy'].map((user) => grantsOf(kit, user)),
    [['v2:a', 'v2:b'], ['c'], ['v2:c']],
  )
})

test('what a client has stored under an application without grants never becomes a grant', async () => {
  for (const more of ['', 'export const dataVersion = 2, migrate = (key, value) => [[key, value]]']) {
    const kit = await TestKit.open(file('outside.mjs', NOTES), { initialValues: { secret: 1 } })
    assert.ok(kit.submit({ key: 'musig:reader:all', value: ['*'] }).ok)
    assert.throws(() => kit.get('secret', { as: 'eve' }), /not granted/)
    await kit.upgrade(notes('next.mjs', more))
    assert.equal([kit.get('secret'), kit.get('musig:reader:all')], [1, undefined])
  }
})

test('a query that cannot afford its values names them, and says what to change', async () => {
  const source = `import 'musig:sandbox?steps=20000000'
export const apply = () => ({ ok: true, result: null })
export const keysOf = (path) => ({ prefix: 'item:', limit: Number(path) })
export const query = (path, values) => values.size`
  const item = (i: number) => [`item:${i}`, { shop: 'north', title: `Ladder ${i}`, deposit: 1000, fee: 150, taken: [] }]
  const initialValues = Object.fromEntries(Array.from({ length: 1500 }, (_, i) => item(i)))
  const kit = await TestKit.open(file('items.mjs', source), { initialValues })
  assert.is(kit.query('1000'), 1000)
  assert.throws(() => kit.query('1500'), /20000000 steps with the 1500 values .*“limit”.*musig:sandbox\?steps=…'$/)
})

test.run()
