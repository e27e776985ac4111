// runs in CI
/** No upgrade from euros to cents lets a pending timer store its amount in the old unit. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { TestKit } from '../../src/lib/tools/test-kit/test-kit.js'
import { bundleOfText, failureOf } from './notes-kit.js'

const CLAIMS_IN_CENTS = 'claims.migrate(2, (old) => ({ ...old, amount: 100 * old.amount }));'
const PAY_IN_CENTS = "pay.migrate(2, (id, euros) => (id === 'void' ? null : [id, 100 * euros]));"

function fileOf(dataVersion: number, migrations = '', exportsMigrateTimer = true): string {
  return bundleOfText(`import { anyKey, defineApp, table, timer } from '../../src/app.js'
    const claims = table('claim', ({ id }) => ['public', id]).index('size', ['id', 'amount'], (one) => [['public', one.amount, one.id]])
    const orders = table('order', ({ id }) => ['public', id])
    const pay = timer('pay', (_, id, amount) => claims.put({ id, amount }))
    const close = timer('close', (_, id) => claims.delete('public', id))
    // The trial finds no order, so the keys of this timer do not show that it writes a claim.
    const refund = timer('refund', (_, id, amount) => orders.get('public', id) && claims.put({ id, amount }))
    const offers = table('offer', ({ price }) => ['public', price])
    const offer = timer('offer', (_, price) => offers.put({ price }))
    const ship = timer('ship', (_, id) => orders.delete('public', id))
    const timers = { pay, close, refund, offer, ship }
    ${migrations}
    const operations = {
      set: anyKey((input) => input, ({ timeMs }, { kind, id }) => timers[kind].set(timeMs + 1000, ...id)),
      cancel: anyKey((input) => input, (_, { kind, id }) => timers[kind].cancel(...id)),
    }
    export const { apply, onTimer, keysOf, query, migrate, ${exportsMigrateTimer ? 'migrateTimer,' : ''} dataVersion } =
      defineApp({ dataVersion: ${dataVersion}, tables: [], operations })`)
}

const first = fileOf(1, '', false)

async function openWith(...timers: [kind: string, ...id: (string | number)[]][]) {
  const kit = await TestKit.open(first, { initialValues: { rows: {} } })
  for (const [kind, ...id] of timers) assert.ok(kit.submit({ op: 'set', kind, id }, { as: 'staff' }).ok)
  const upgrade = (file: string) => failureOf(() => kit.upgrade(file))
  const amountOf = (id: string) => kit.get<{ amount: number }>(`in:public:claim:${id}`)?.amount
  return { kit, upgrade, amountOf }
}

test('an upgrade that converts rows is refused while a pending timer has an amount that nothing converts', async () => {
  const files = [true, false].map((exportsMigrateTimer) => fileOf(2, CLAIMS_IN_CENTS, exportsMigrateTimer))
  for (const [kind, amount] of [
    ['pay', 600],
    ['refund', '6.50'],
  ] as const) {
    const { kit, upgrade } = await openWith([kind, 'rent', amount])
    for (const file of files) assert.match(await upgrade(file), new RegExp(`“${kind}”.* ${amount}.*\\.migrate\\(2`))
    assert.is(kit.timers.length, 1)
  }
})

test('a number in the key of a converted table may be an amount too', async () => {
  const offersInCents = 'offers.migrate(2, (old) => ({ price: 100 * old.price }));'
  const { kit, upgrade } = await openWith(['offer', 600])
  for (const exportsMigrateTimer of [true, false])
    assert.match(await upgrade(fileOf(2, offersInCents, exportsMigrateTimer)), /“offer”.* 600.*\.migrate\(2/)
  assert.is(await upgrade(fileOf(2, `${offersInCents} offer.migrate(2, (euros) => [100 * euros])`)), 'no error')
  kit.advance(10_000)
  assert.equal(kit.get(`in:public:offer:${'60000'.padStart(16, '0')}`), { price: 60_000 })
})

test('a converted timer fires in the new unit, is cancelled by its new arguments, and is converted only once', async () => {
  const { kit, upgrade, amountOf } = await openWith(['pay', 'rent', 600], ['pay', 'gas', 7], ['pay', 'void', 1])
  const migrations = CLAIMS_IN_CENTS + PAY_IN_CENTS
  assert.match(await upgrade(fileOf(2, migrations, false)), 'export migrateTimer')
  assert.match(await upgrade(fileOf(3, PAY_IN_CENTS)), 'the timer “pay” would miss its migration to version 2')
  for (const version of [2, 3]) assert.is(await upgrade(fileOf(version, migrations)), 'no error')
  assert.ok(kit.submit({ op: 'cancel', kind: 'pay', id: ['gas', 700] }, { as: 'staff' }).ok)
  kit.advance(10_000)
  assert.equal(['rent', 'gas', 'void'].map(amountOf), [60_000, undefined, undefined])
})

test('timers stay as they are if their numbers name rows, if their kind says so, or if no row is converted', async () => {
  const { kit, upgrade } = await openWith(['ship', 17], ['close', '007'], ['pay', 'rent', 600])
  const { timers } = kit
  assert.is(await upgrade(fileOf(2, `${CLAIMS_IN_CENTS} pay.migrate(2)`, false)), 'no error')
  assert.is(await upgrade(fileOf(3, CLAIMS_IN_CENTS)), 'no error')
  assert.is(await upgrade(fileOf(4, 'claims.migrate(4, (old) => old); pay.migrate(4)')), 'no error')
  assert.equal(kit.timers, timers)
  assert.match(await upgrade(fileOf(5, 'claims.migrate(5, (old) => old); pay.migrate(4)')), '.migrate(5')
})

test.run()
