// not a unit test: it fills large tables
/**
 * Compares the id table with a Map. Each id keeps its first number, whatever is added later, even
 * if ids share a prefix.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { toHex } from '../../../src/lib/base/bytes.js'
import { SeededRandom } from '../../../src/lib/base/prng.js'
import { IdTable } from '../../../src/lib/storage/indexes/id-table.js'
import { type SpillFile, SpillInMemory } from '../../../src/lib/storage/indexes/spill-file.js'
import { freshSeed } from '../../fresh-seed.js'
import { longTest } from '../../long-run.js'

const seed = String(freshSeed())
console.log(`id table: seed ${seed}`)

/**
 * `alike` is the length in bytes of the prefix that all ids share. `spill` is the file for older
 * ids.
 */
function compare(count: number, alike: number, spill?: SpillFile): void {
  const random = new SeededRandom(`${seed} ${alike}`)
  const [table, map] = [new IdTable({ spill }), new Map<string, number>()]
  const beginning = random.bytes(alike)
  const made = () => toHex(Uint8Array.from([...beginning, ...random.bytes(32 - alike)]))
  const ids: string[] = []
  for (let i = 0; i < count; i++) {
    const old = ids[random.upTo(ids.length + 1)]
    const id = random.fraction() < 0.3 && old !== undefined ? old : made()
    ids.push(id)
    assert.is(table.get(id), map.get(id))
    if (!map.has(id)) map.set(id, map.size)
    assert.is(table.add(id), map.get(id))
    assert.is(table.size, map.size)
    const other = made()
    assert.is(table.get(other), map.get(other))
  }
  for (const id of ids) assert.is(table.get(id), map.get(id))
  for (const [id, number] of map) assert.is(table.idOf(number), id)
  for (const digits of [0, 1, 6, 8, 9, 63, 64])
    for (const id of [ids[0] ?? '', ids.at(-1) ?? '', made()]) {
      const prefix = id.slice(0, digits)
      assert.equal(
        [...table.beginningWith(prefix)],
        [...map.keys()].filter((one) => one.startsWith(prefix)),
      )
    }
}

test('an id table gives the same numbers as a Map, across several chunks of memory', () => compare(5_000, 0))

for (const alike of [4, 8, 29])
  test(`an id table gives the same numbers as a Map if all ids begin with the same ${alike} bytes`, () =>
    compare(500, alike))

test('an id table gives the same numbers as a Map even if many ids share a fingerprint and are repeatedly spilled', () => {
  const spill = new SpillInMemory()
  let settled = 0
  const put = spill.put.bind(spill)
  spill.put = (bytes) => {
    settled++
    return put(bytes)
  }
  compare(3_500, 8, spill)
  assert.ok(settled >= 2, String(settled))
})

longTest(
  'with more than a million ids the older ids are spilled, and all ids are found, also after a bulk restore',
  () => {
    const random = new SeededRandom(seed)
    const lists = Array.from({ length: 2_600 }, () => random.bytes(32 * 500))
    const idAt = (number: number) =>
      toHex(
        (lists[Math.floor(number / 500)] ?? new Uint8Array()).subarray(32 * (number % 500), 32 * (number % 500) + 32),
      )
    for (const isStart of [false, true]) {
      const table = new IdTable({
        spill: new SpillInMemory(),
        secret: Uint32Array.of(random.upTo(2 ** 31), random.upTo(2 ** 31)),
      })
      if (isStart) table.open()
      for (const list of lists) table.addAll(list)
      table.close()
      for (let i = 0; i < 2_000; i++) {
        const number = random.upTo(table.size - 1)
        assert.is(table.get(idAt(number)), number)
        assert.is(table.get(toHex(random.bytes(32))), undefined)
      }
    }
  },
)

test('ids that are added together get the numbers that they would get one by one, in an empty table or not', () => {
  const random = new SeededRandom(seed)
  const [table, other] = [new IdTable(), new IdTable()]
  const batches = Array.from({ length: 40 }, () => random.bytes(32 * 25))
  const idsOf = (bytes: Uint8Array) => Array.from({ length: 25 }, (_, i) => toHex(bytes.slice(32 * i, 32 * i + 32)))
  for (let past = 0; past < 2; past++) {
    table.open()
    for (const bytes of batches) {
      const numbers = idsOf(bytes).map((id) => other.add(id))
      for (const asked of [bytes, bytes, bytes.slice()])
        if (past > 0 || asked === bytes) assert.equal([...table.addAll(asked)], numbers)
    }
    table.close()
    for (const id of batches.flatMap(idsOf)) assert.is(table.get(id), other.get(id))
    assert.is(table.get(toHex(random.bytes(32))), undefined)
    assert.is(table.size, other.size)
  }
})

test('an id table never grows all at once, which would block its caller for seconds', () => {
  const lengths: number[] = []
  const { Uint32Array: original } = globalThis
  globalThis.Uint32Array = new Proxy(original, {
    construct(target, args, made) {
      if (typeof args[0] === 'number') lengths.push(args[0])
      return Reflect.construct(target, args, made)
    },
  })
  try {
    const [table, random] = [new IdTable(), new SeededRandom(seed)]
    for (let i = 0; i < 50_000; i++) table.add(toHex(random.bytes(32)))
    assert.is(table.size, 50_000)
  } finally {
    globalThis.Uint32Array = original
  }
  // The largest allowed allocation is one chunk of ids.
  assert.ok(Math.max(...lengths) <= 2 ** 14, String(Math.max(...lengths)))
})

test('an empty id table has no ids', () => {
  assert.is(new IdTable().get('00'.repeat(32)), undefined)
  assert.equal([...new IdTable().beginningWith('')], [])
})

test.run()
