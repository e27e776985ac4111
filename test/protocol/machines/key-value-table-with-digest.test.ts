/**
 * Both digests of a table equal their definitions, however the work on them is interleaved with
 * changes, and a change costs the hash tree only one path.
 */

import { encode as encodeCbor } from 'cborg'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { concat, toHex, utf8 } from '../../../src/lib/base/bytes.js'
import { object, text, uint } from '../../../src/lib/base/codec.js'
import { sha256 } from '../../../src/lib/base/hash.js'
import { finishSteps } from '../../../src/lib/base/interruptible-computation.js'
import { SeededRandom } from '../../../src/lib/base/prng.js'
import { machineByName } from '../../../src/lib/protocol/machines/built-in-machines.js'
import { Table } from '../../../src/lib/protocol/machines/table.js'

type Entries = [key: string, count: number][]

const newTable = (isIncremental: boolean) =>
  new Table('counts', text(128), object({ count: uint() }), { isIncremental })
const hashOfEntries = (entries: Entries) =>
  sha256(encodeCbor(new Map(entries.map(([key, count]) => [key, new Map([['count', count]])]))))
const bitsOf = (key: string) => [...sha256(utf8(key))].map((byte) => byte.toString(2).padStart(8, '0')).join('')

function treeDigest(all: Entries): string {
  const bits = new Map(all.map(([key]) => [key, bitsOf(key)]))
  const node = (path: string, above: Entries): Uint8Array => {
    const entries = above.filter(([key]) => bits.get(key)?.startsWith(path))
    if (entries.length <= 16) return hashOfEntries(entries)
    return sha256(concat(Uint8Array.of(0), ...['00', '01', '10', '11'].map((next) => node(path + next, entries))))
  }
  return toHex(sha256(concat(utf8('counts\0'), node('', all))))
}

function bucketsDigest(all: Entries): string {
  const buckets = Array.from({ length: 256 }, (): Entries => [])
  for (const entry of all) buckets[sha256(utf8(entry[0]))[0] ?? 0]?.push(entry)
  return toHex(sha256(encodeCbor(['counts', ...buckets.map(hashOfEntries)])))
}

for (const [kind, isIncremental, expected] of [
  ['hash tree', true, treeDigest],
  ['fixed buckets', false, bucketsDigest],
] as const)
  test(`${kind}: a captured digest is that of the state at the capture, whatever changes later`, () => {
    const random = new SeededRandom(kind)
    const table = newTable(isIncremental)
    const model = new Map<string, number>()
    const change = () => {
      const key = `${random.pick(['k', 'é', '😀'])}${random.upTo(400)}`
      const count = (model.get(key) ?? 0) + 1
      model.set(key, count)
      const value = random.fraction() < 0.5 ? table.change(key) : undefined
      if (value) value.count = count
      else table.set(key, { count })
    }
    const deleteSome = (upTo: number) => {
      table.deleteWhere(({ count }) => count <= upTo)
      for (const [key, count] of model) if (count <= upTo) model.delete(key)
    }
    for (let round = 0; round < 12; round++) {
      if (round % 2 === 0) for (let i = 0; i < 300; i++) change()
      const atCapture = expected([...model])
      const steps = table.slicedDigest.capture()
      for (let i = 0; i < 10 * round; i++) {
        change()
        if (i < 1 || !isIncremental) steps.next()
        if (i % 40 === 30) deleteSome(round % 3 === 0 ? 9 : 1)
        if (i % 7 === 0) table.slicedDigest.hash(() => random.fraction() < 0.25)
        if (i === 50) assert.is(toHex(table.digest()), expected([...model]))
      }
      assert.is(toHex(finishSteps(steps)), atCapture, `round ${round}`)
      for (let i = 0; i < 9; i++) change()
    }
    assert.is(table.slicedDigest.hash(() => false) && table.slicedDigest.unhashed, 0)
    const restored = newTable(isIncremental)
    restored.set('replaced', { count: 1 })
    restored.restore(table.snapshot())
    assert.is(toHex(restored.digest()), expected([...model]))
  })

test('a change leaves one short path of the hash tree to hash, also among keys with a common path', () => {
  const table = newTable(true)
  const keys = Array.from({ length: 20_000 }, (_, i) => `k${i}`).filter((key) => sha256(utf8(key))[0] === 0)
  for (const key of keys) table.set(key, { count: 1 })
  let slices = 1
  while (!table.slicedDigest.hash(() => true)) slices++
  assert.ok(slices > keys.length, 'the work can be interrupted')
  assert.is(table.slicedDigest.unhashed, 0)
  assert.is(toHex(table.digest()), treeDigest(keys.map((key) => [key, 1])))
  table.set(keys[0] ?? '', { count: 2 })
  // The root, four levels for the common byte, and one or two levels that separate the keys.
  assert.ok([6, 7].includes(table.slicedDigest.unhashed), String(table.slicedDigest.unhashed))
})

test('only the newest version of each built-in state machine uses the hash tree', () => {
  const empty = (name: string) => toHex(machineByName(name).digest())
  const tree = (table: string) => toHex(sha256(concat(utf8(`${table}\0`), hashOfEntries([]))))
  assert.equal(['ledger/3', 'documents/4', 'append/3'].map(empty), ['ledger', 'documents/2', 'append'].map(tree))
  assert.equal(['ledger/2', 'documents/3', 'append/2'].map(empty), ['ledger', 'documents/2', 'append'].map(empty))
})

test('a snapshot that is encoded in steps equals the snapshot at its start, although the table changes', () => {
  for (const size of [0, 1, 3000]) {
    const table = newTable(true)
    for (let i = 0; i < size; i++) table.set(`${['', 'é', '😀'][i % 3]}${(i * 7919) % size}`, { count: i })
    const [expected, steps] = [table.snapshot(), table.captureSnapshot()]
    const changed = table.change('0')
    if (changed) changed.count++
    table.set('new', { count: 1 })
    assert.equal(finishSteps(steps), expected)
  }
})

test('parts show the table at their capture, and only changed parts are encoded again', () => {
  const random = new SeededRandom('parts')
  const codec = object({ count: uint() })
  let encoded = 0
  const counting: typeof codec = {
    ...codec,
    write(value, to) {
      encoded++
      codec.write(value, to)
    },
  }
  const table = new Table('counts', text(128), counting)
  const restored = (parts: Iterable<Uint8Array>) => {
    const copy = newTable(false)
    copy.restoreParts(parts)
    return toHex(sha256(copy.snapshot()))
  }
  for (let i = 0; i < 2500; i++) table.set(`k${i}`, { count: 1 })
  const changes = [
    () => table.set(`k${random.upTo(2500)}`, { count: random.upTo(500) }),
    () => table.set(`new${random.upTo(2500)}`, { count: 1 }),
    () => Object.assign(table.change(`k${random.upTo(2500)}`) ?? {}, { count: random.upTo(500) }),
    () => table.deleteWhere(({ count }) => count > 1),
    () => table.restore(table.snapshot()),
  ]
  let earlier = { parts: table.parts(), expected: toHex(sha256(table.snapshot())) }
  for (const change of [...changes, ...changes]) {
    change()
    const parts = table.parts()
    assert.is(restored(earlier.parts), earlier.expected)
    earlier = { parts, expected: toHex(sha256(table.snapshot())) }
  }
  assert.is(restored(earlier.parts), earlier.expected)
  table.set('one more', { count: 1 })
  encoded = 0
  restored(table.parts())
  assert.is(encoded, table.size % 1024)
})

test.run()
