// runs in CI
/** Ordinary habits lose no timer, index entry or failure, or else they fail loudly. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { AppTestKit } from '../../src/app-testing.js'
import type { Json } from '../../src/lib/base/canonical-json.js'
import type { Habits } from './habits.js'
import { bundleOf, codeOf, failureOf } from './notes-kit.js'

const file = bundleOf('habits')
const HOUR_MS = 3_600_000

async function open(rows: Record<string, Json[]> = {}) {
  const app = await AppTestKit.open<Habits>(file, { initialValues: { rows } })
  const keysIn = (prefix: string) =>
    app.kit.query<{ entries: { key: string }[] }>(`${prefix}*`)?.entries.map(({ key }) => key) ?? []
  return { kit: app.kit, staff: app.service('staff'), keysIn }
}

async function billMembers(count: number, delayMs: number) {
  const { kit, staff } = await open()
  const dueMs = kit.timeMs + 1000
  for (let member = 0; member < count; member++) staff.submit('bill', { member })
  const firings = kit.advance(delayMs).length
  const { rows } = staff.list('invoice', ['private'], { limit: 200 })
  assert.is(new Set(rows.map(({ member }) => member)).size, count)
  assert.equal(staff.get('counter', ['private', 'invoices']), { name: 'invoices', value: count })
  assert.equal([...new Set(rows.map(({ atMs }) => atMs))], [dueMs])
  return firings
}

test('timers that compete for the next number all take effect once, with linear work', async () => {
  assert.ok((await billMembers(120, HOUR_MS)) < 15 * 120)
})

test('a few timers that compete, and one that follows many rows, do not pause', async () => {
  await billMembers(8, 1000)
  const { kit, staff } = await open({
    link: Array.from({ length: 20 }, (_, id) => ({ id, next: id < 19 ? id + 1 : null })),
  })
  staff.submit('walk', {})
  kit.advance(1000)
  assert.is(staff.get('counter', ['private', 'length'])?.value, 20)
})

test('a timer with large rows has enough steps to lose a race', async () => {
  const draft = Array.from({ length: 10 }, (_, id) => ({ id, text: 'x'.repeat(20_000) }))
  for (const action of ['get', 'delete'] as const) {
    const { kit, staff } = await open({ draft })
    staff.submit('tidy', { action })
    staff.submit('invoice', {})
    kit.advance(1000)
    assert.is(staff.get('counter', ['private', 'invoices'])?.value, 2)
    assert.is(staff.get('draft', ['private', 9]) === undefined, action === 'delete')
  }
})

test('an index has enough steps for a field with 480 objects, wherever it changes', async () => {
  const { kit, staff } = await open()
  const lines = Array.from({ length: 480 }, (_, i) => ({ sku: `s${i}`, count: 1, cents: 100 }))
  const other = { sku: 'other', count: 2, cents: 100 }
  for (const changed of [lines, lines, lines.with(-1, other), lines.with(0, other)])
    assert.is(codeOf(staff.submit('putOrder', { id: 1, lines: changed })), 'ok')
  await kit.upgrade(file)
})

test('an index notices every change within a field, and uses no key without one', async () => {
  const { kit, staff } = await open()
  const forms = [
    '{}',
    '[]',
    '{"a":{}}',
    '{"__proto__":{}}',
    '{"a":null}',
    '{"a":[1]}',
    '{"a":{"0":1}}',
    '{"a":[1],"b":2}',
  ]
  const orderOf = (form: string) => ({ id: 1, lines: [JSON.parse(form)] })
  for (const before of forms)
    for (const after of forms) {
      staff.submit('putOrder', orderOf(before))
      assert.is(kit.findKeys({ op: 'putOrder', ...orderOf(after) }, { as: 'staff' }).length, before === after ? 1 : 2)
      staff.submit('putOrder', orderOf(after))
      assert.is(JSON.stringify(kit.get('in:private:order.bySku:')), `{"lines":[${after}]}`)
    }
})

test('a timer that an earlier bundle has nearly given up still takes effect', async () => {
  const initialValues = { 'musig:timer:bill:0000000000000007': { atMs: 0, value: { id: [7], attempts: 100 } } }
  const app = await AppTestKit.open<Habits>(file, { initialValues })
  app.kit.advance(1)
  assert.is(app.service('staff').get('invoice', ['private', 1])?.member, 7)
})

test('no trial run of a timer changes a default row that a result or the real run uses', async () => {
  const { kit, staff } = await open()
  assert.equal(staff.submit('visit', {}), { ok: true, result: { name: 'visits', value: 0 } })
  kit.advance(1000)
  assert.is(staff.get('counter', ['private', 'visits'])?.value, 1)
})

test('a timer cannot store what an operation cannot', async () => {
  const { kit, staff } = await open()
  staff.submit('spoil', {})
  assert.throws(() => kit.advance(1000), /cannot contain NaN/)
})

test('an index that reads a table or the clock fails, and says so', async () => {
  const { staff, keysIn } = await open()
  assert.throws(() => staff.submit('offer', { reads: 'table' }), /index cannot use tables/)
  for (const reads of ['now', 'date', 'text'] as const)
    assert.throws(() => staff.submit('offer', { reads }), /index cannot read the clock/)
  assert.equal(keysIn('in:public:offer'), [])
})

test('a put whose error is caught changes neither the row nor an index', async () => {
  const { kit, staff, keysIn } = await open()
  const item = { id: 'a', stock: 1, tags: ['x'] }
  assert.equal(staff.submit('putItem', item), { ok: true, result: kit.timeMs })
  const before = keysIn('in:public:item')
  for (const change of [{ stock: -1, tags: ['y'] }, { id: 'b', stock: -1 }, { id: 'dated' }])
    assert.equal(staff.submit('putItem', { ...item, ...change }), { ok: true, result: 'skipped' })
  assert.is(codeOf(staff.submit('putItem', { ...item, stock: 100 })), 'TOO_MANY')
  assert.equal([keysIn('in:public:item'), staff.get('item', ['public', 'a'])], [before, item])
})

test('a deleted row leaves no entry, despite a getter, unsorted fields, or an index that changes a list', async () => {
  const { staff, keysIn } = await open({ item: [{ id: 'b', stock: 1, tags: ['x', 'y'] }] })
  staff.submit('putInstance', {})
  staff.submit('putSizes', {})
  for (const stock of [1, 2]) staff.submit('putItem', { id: 'c', stock, tags: ['x', 'y'] })
  for (const id of ['b', 'c']) assert.equal(staff.get('item', ['public', id])?.tags, ['x', 'y'])
  for (const id of ['a', 'b', 'c', 'd']) staff.submit('deleteItem', { id })
  assert.equal(keysIn('in:public:item'), [])
})

test('a schema refuses initial rows with their place, and checks puts unless told not to', async () => {
  for (const table of ['fee', 'tip']) {
    const refusal = await failureOf(() => open({ [table]: [{ id: 'a', cents: '150' }] }))
    assert.match(refusal, new RegExp(`row 1 of the table “${table}”.*the field “cents”`))
  }
  const { kit, staff } = await open({ fee: [{ id: 'a', cents: 150 }] })
  assert.is(staff.get('fee', ['public', 'a'])?.currency, 'EUR')
  const wrong = { id: 'b', cents: 0.5, currency: 'EUR' }
  assert.throws(() => staff.submit('putFee', wrong), /table “fee” refuses the field “cents”/)
  assert.is(codeOf(staff.submit('putTip', wrong)), 'ok')
  // A stored row that the schema would refuse does not stop an upgrade.
  await kit.upgrade(file)
})

test('fail keeps its code in a refinement, and an async validator is an error', async () => {
  const { staff } = await open()
  assert.equal(staff.submit('refined', { id: 'taken' }), { ok: false, code: 'TAKEN', message: 'in use', field: 'id' })
  assert.is(codeOf(staff.submit('refined', { id: 'free' })), 'ok')
  assert.throws(() => staff.submit('asyncValidator', {} as never), /validator must not be async/)
})

test.run()
