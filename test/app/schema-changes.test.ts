// runs in CI
/** No upgrade skips a migration, or leaves the rows of a table behind. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { upgradeProblem } from '../../src/lib/app/machine/layout-changes.js'
import { TestKit } from '../../src/lib/tools/test-kit/test-kit.js'
import { bankFile, openBank } from './bank-kit.js'
import { bundleOfText, failureOf } from './notes-kit.js'

function fileOf(dataVersion: number, tables: string, dropped = {}): string {
  return bundleOfText(`import { anyKey, defineApp, eventLog, table } from '../../src/app.js'
    const all = {}
    const define = (name) => (all[name] = table(name, () => ['public', 'a']))
    const inCents = ({ amount }) => ({ amount: 100 * amount })
    ${tables}
    const operations = { put: anyKey((input) => input, (_, { name }) => all[name].put({ amount: 1 })) }
    export const { apply, onTimer, keysOf, query, migrate, dataVersion } =
      defineApp({ ...${JSON.stringify({ dataVersion, dropped })}, tables: [], operations })`)
}

async function open(rows = [{ amount: 3 }]) {
  const kit = await TestKit.open(fileOf(1, "define('fee')"), { initialValues: { rows: { fee: rows } } })
  const upgrade = (...version: Parameters<typeof fileOf>) => failureOf(() => kit.upgrade(fileOf(...version)))
  return { kit, upgrade, stored: () => kit.query<{ entries: unknown[] }>('in:*')?.entries }
}

test('a migration whose version has passed is refused until it gets a new number', async () => {
  const { upgrade, stored } = await open()
  await upgrade(2, "define('fee')")
  for (const version of [2, 3])
    assert.match(await upgrade(version, "define('fee').migrate(2, inCents)"), /converts the table “fee”.* the number 3/)
  assert.is(await upgrade(3, "define('fee').migrate(3, inCents)"), 'no error')
  assert.is(await upgrade(4, "define('fee')"), 'no error')
  assert.is(await upgrade(4, "define('fee').migrate(3, inCents)"), 'no error')
  assert.equal(stored(), [{ key: 'in:public:fee:a', value: { amount: 300 } }])
})

test('a migration stays until the version rises, because it keeps outdated programs from writing', async () => {
  const { upgrade } = await open()
  await upgrade(2, "define('fee').migrate(2, inCents)")
  assert.match(await upgrade(2, "define('fee')"), /the table “fee”.* restore it, or raise dataVersion to 3/)
  assert.is(await upgrade(3, "define('fee')"), 'no error')
})

test('data without a record of its migrations accepts a file that keeps an old one', () => {
  const stored = { dataVersion: 2, indexes: {} }
  const migrations = [{ type: 'convert', table: 'fee', version: 2 } as const]
  assert.is(upgradeProblem(stored, { ...stored, tables: ['fee'], migrations }), undefined)
})

test('a renamed table keeps its rows and its past migrations', async () => {
  const { kit, upgrade, stored } = await open()
  await upgrade(2, "define('fee').migrate(2, inCents)")
  assert.match(await upgrade(2, "define('cost').renamedFrom(2, 'fee')"), 'renames the table “fee”')
  const renamed = "define('cost').migrate(2, inCents).renamedFrom(3, 'fee').migrate(3, inCents)"
  assert.match(await upgrade(4, renamed), 'would miss its migration to version 3')
  for (const version of [3, 3, 4]) assert.is(await upgrade(version, renamed), 'no error')
  assert.equal(stored(), [{ key: 'in:public:cost:a', value: { amount: 30_000 } }])
  assert.is(kit.query('in:public:fee:*10'), undefined)
})

test('a table cannot just vanish, even if it is empty or was added without a version', async () => {
  const { kit, upgrade, stored } = await open([])
  for (const version of [1, 2]) assert.match(await upgrade(version, "define('cost')"), ".renamedFrom(2, 'fee')")
  await upgrade(1, "define('fee'); define('tip')")
  kit.submit({ op: 'put', name: 'tip' }, { as: 'staff' })
  for (const version of [1, 2]) assert.match(await upgrade(version, "define('fee')"), 'dropped: { tip: 2 }')
  assert.is(await upgrade(2, '', { fee: 2, tip: 2 }), 'no error')
  assert.equal(stored(), [])
  await upgrade(2, "define('tip')", { tip: 2 })
  kit.submit({ op: 'put', name: 'tip' }, { as: 'staff' })
  assert.is(await upgrade(3, "define('tip')", { tip: 2 }), 'no error')
  assert.is(stored()?.length, 1, 'a new table of the same name is not dropped again')
})

test('contradicting definitions do not load', async () => {
  const { upgrade } = await open()
  assert.match(await upgrade(1, "define('fee'); define('fee')"), 'defined twice')
  assert.match(await upgrade(2, "define('cost').renamedFrom(2, 'fee')", { fee: 2 }), 'renamed or dropped twice')
  assert.match(await upgrade(2, '', { fee: true }), 'needs a dataVersion, not true')
})

test('a log cannot begin again under its name, because a reader would skip the new events', async () => {
  const { upgrade } = await open()
  const withLog = "define('fee'); eventLog('paid', () => 'public')"
  assert.is(await upgrade(1, withLog), 'no error')
  assert.match(await upgrade(2, withLog, { paid: 2 }), 'give the log another name')
  assert.is(await upgrade(2, "define('fee')", { paid: 2 }), 'no error')
  for (const version of [2, 3]) assert.match(await upgrade(version, withLog), 'give the log another name')
  assert.is(await upgrade(3, withLog.replace('paid', 'settled')), 'no error')
})

test('a merge of two migrations of one table is not told to combine them, which would skip one', async () => {
  const { upgrade, stored } = await open()
  const installed = "define('fee').migrate(2, inCents)"
  await upgrade(2, installed)
  assert.match(await upgrade(2, `${installed}.migrate(2, inCents)`), 'not installed yet a new dataVersion')
  await upgrade(3, `${installed}.migrate(3, inCents)`)
  assert.equal(stored(), [{ key: 'in:public:fee:a', value: { amount: 30_000 } }])
})

test('a rename and a later drop of one name are not told to keep only the drop, which would delete the rows', async () => {
  const { upgrade, stored } = await open()
  const renamed = "define('cost').renamedFrom(2, 'fee')"
  assert.match(await upgrade(3, renamed, { fee: 3 }), 'only after it is installed')
  assert.is(await upgrade(2, renamed), 'no error')
  assert.is(await upgrade(3, "define('cost')", { fee: 3 }), 'no error')
  assert.equal(stored(), [{ key: 'in:public:cost:a', value: { amount: 3 } }])
})

test('a removed index is an error, and not an empty list', async () => {
  const { kit, ann } = await openBank()
  assert.equal(ann.list('payment.byDay', [ann.account]).rows, [])
  await kit.upgrade(bankFile(2))
  assert.throws(() => ann.list('payment.byDay', [ann.account]), /no list “payment.byDay”/)
})

test.run()
