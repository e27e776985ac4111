/** Pages of stored entries miss nothing, and cost little however large the tables are. */
import fc from 'fast-check'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { compareText } from '../../../src/lib/base/bytes.js'
import { scanEntries } from '../../../src/lib/node/api/reads/scan-entries.js'
import type { EntrySelection } from '../../../src/lib/protocol/contract/entries.js'
import type { KeyRange } from '../../../src/lib/protocol/machines/keyed-state-machine.js'
import { StoredData } from '../../../src/lib/tools/explorer/stored-data.js'
import { freshSeed } from '../../fresh-seed.js'

const keysOf = (count: number, keyOf: (i: number) => string) => Array.from({ length: count }, (_, i) => keyOf(i))

function storeOf(given: string[], text = '{}') {
  const keys = [...new Set(given)].sort(compareText)
  const read = { entries: 0 }
  async function* range({ prefix, after = '', limit }: KeyRange = { prefix: '' }) {
    const first = keys.findIndex((key) => key.startsWith(prefix) && compareText(key, after) > 0)
    for (const key of first < 0 ? [] : keys.slice(first, limit && first + limit)) {
      if (!key.startsWith(prefix)) return
      read.entries++
      yield [[key, text] as const]
    }
  }
  const entries = (selection: EntrySelection = {}) => scanEntries({ entries: range }, selection, async () => {})
  // This is the layout that a bundle of 0.8.0 returns.
  const data = new StoredData({ entries, query: async () => ({ dataVersion: 1, indexes: {} }) })
  return { keys, read, entries, data }
}

test('the pages of a table have exactly its rows, whatever lies between them', async () => {
  const name = fc.constantFrom('a', 'a.b', 'a1', 'ab', 'é', '\u{10ffff}')
  const runs = fc.array(fc.tuple(name, name, fc.constantFrom(0, 1, 98, 99, 100, 230)), { maxLength: 8 })
  const property = fc.asyncProperty(runs, name, fc.integer({ min: 30, max: 150 }), async (tables, equals, limit) => {
    const { keys, entries } = storeOf(
      tables.flatMap(([scope, table, count]) => [
        `${scope}:${table}`,
        ...keysOf(count, (i) => `${scope}:${table}:${i}`),
      ]),
    )
    const tableOf = (key: string) => key.split(':')[1]
    const found: string[] = []
    for (let cursor: string | null = ''; cursor !== null; ) {
      const page = await entries({ part: 2, equals, limit, cursor })
      found.push(...page.entries.map(({ key }) => key))
      cursor = page.next
    }
    assert.equal(
      found,
      keys.filter((key) => tableOf(key) === equals),
    )
    assert.equal(
      (await entries({ part: 2 })).entries.map(({ key }) => tableOf(key)),
      [...new Set(keys.map(tableOf))],
    )
  })
  await fc.assert(property, { seed: freshSeed(), numRuns: 100 })
})

test('a read that ends at a row without further parts does not jump over that table’s index', async () => {
  const { entries } = storeOf([...keysOf(99, (i) => `a:${i}`), 'member', 'member.byName:ann'])
  assert.is((await entries({ part: 1, equals: 'member.byName' })).entries.length, 1)
})

test('finding and opening a table of 50,000 rows, and the table behind it, reads a few hundred entries', async () => {
  const { data, read } = storeOf([...keysOf(50_000, (i) => `in:public:item:${i}`), 'in:public:shop:north'])
  assert.equal(await data.tables(), { names: ['item', 'shop'], isComplete: true })
  assert.is((await data.rows({ table: 'item' })).entries.length, 50)
  assert.is((await data.rows({ table: 'shop' })).entries.length, 1)
  assert.ok(read.entries < 300, `${read.entries}`)
})

test('a search among very many scopes says that it has ended early, and can go on', async () => {
  const { data } = storeOf([...keysOf(10_100, (i) => `in:a${i}@north:member`), 'in:public:shop:north'])
  assert.equal(await data.tables(), { names: ['member', 'shop'], isComplete: false })
  const { entries, next } = await data.rows({ table: 'shop' })
  assert.equal(entries, [])
  assert.is((await data.rows({ table: 'shop', cursor: String(next) })).entries.length, 1)
})

test('large values end a page early, whether they are listed or passed over', async () => {
  const { entries } = storeOf(
    keysOf(50, (i) => `k${10 + i}`),
    'x'.repeat(1_000_000),
  )
  assert.is((await entries()).next, 'k11')
  assert.equal(await entries({ part: 1, equals: 'other' }), { entries: [], next: 'k26' })
})

test.run()
