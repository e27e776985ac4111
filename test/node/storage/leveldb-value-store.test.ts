// runs in CI
/** Tests the durable value store against a model in memory, and with damaged files. */
import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { ClassicLevel } from 'classic-level'
import fc from 'fast-check'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { compareText, utf8 } from '../../../src/lib/base/bytes.js'
import type { MusigError } from '../../../src/lib/base/errors.js'
import { sha256Id } from '../../../src/lib/base/hash.js'
import { finishSteps } from '../../../src/lib/base/interruptible-computation.js'
import { LevelValueStore } from '../../../src/lib/node/storage/leveldb-value-store.js'
import type { ValuePoint, ValueView } from '../../../src/lib/node/storage/value-store.js'
import { digestOfEntries } from '../../../src/lib/protocol/machines/keyed-state-digest.js'
import type { KeyRange, StoredEntry, StoredValue } from '../../../src/lib/protocol/machines/keyed-state-machine.js'
import { encodeEntries } from '../../../src/lib/protocol/machines/keyed-state-snapshot.js'
import { freshSeed } from '../../fresh-seed.js'
import { until } from '../../until.js'

const root = mkdtempSync(join(tmpdir(), 'musig-values-'))
test.after(() => rmSync(root, { recursive: true, force: true }))
const newFolder = () => mkdtempSync(join(root, 'store-'))
const idOf = (name: string | number) => sha256Id(utf8(String(name)))
const receiptsOf = (batchId: string) => [{ ok: true as const, result: batchId }]
const sorted = (values: Iterable<StoredEntry>) => [...values].sort(([a], [b]) => compareText(a, b))

async function open(folder: string, failures: MusigError[] = []): Promise<LevelValueStore> {
  const store = await LevelValueStore.open(folder, { failed: (error) => failures.push(error) })
  await store.startFrom()
  return store
}

function commit(store: LevelValueStore, number: number, writes: Record<string, StoredValue>): void {
  store.commit({ number, batchId: idOf(number), receipts: [], writes: new Map(Object.entries(writes)) })
}

async function read(view: ValueView, range?: KeyRange): Promise<StoredEntry[]> {
  const entries: StoredEntry[] = []
  for await (const group of view.entries(range)) entries.push(...group)
  return entries
}

async function errorOf(work: () => unknown): Promise<string> {
  try {
    await work()
  } catch (error) {
    return `${(error as MusigError).code} ${(error as MusigError).message}`
  }
  return 'no error'
}

const KEYS = ['a', 'a/1', 'a/2', 'a\0', 'b', '\uffff', '😀']
const key = fc.constantFrom(...KEYS)
const value = fc.constantFrom('1', '"é\\n"', `"${'x'.repeat(300)}"`)
const writes = fc.array(fc.tuple(key, fc.option(value, { nil: undefined, freq: 3 })))
const step = fc.oneof(
  {
    weight: 6,
    arbitrary: fc.record({ writes, pieces: fc.constantFrom(0, 0, 2, 9) }),
  },
  fc.record({ replacement: fc.uniqueArray(fc.tuple(key, value), { selector: ([name]) => name }) }),
  fc.record({ checkpoint: fc.boolean() }),
  fc.record({ rolledBack: fc.nat(3), uncommitted: writes }),
  fc.record({
    range: fc.record({ prefix: fc.constantFrom('', 'a', 'a/'), after: key, limit: fc.integer({ min: 1, max: 4 }) }),
  }),
)

test('commits, replacements, checkpoints, restarts and rollbacks agree with a model', async () => {
  const property = fc.asyncProperty(
    fc.array(step, { minLength: 25, maxLength: 40 }),
    fc.nat(5),
    async (steps, first) => {
      const folder = newFolder()
      const genesis: StoredEntry[] = [['b', '7']]
      const start = () => LevelValueStore.open(folder, { failed: () => {} })
      let store = await start()
      await store.startFrom(idOf('genesis'), () => [genesis])
      const batches: { batchId: string; receipts: unknown; values: Map<string, string> }[] = []
      let checkpoint: { point: ValuePoint; batches: number } | undefined
      const current = () => batches.at(-1)?.values ?? new Map(genesis)
      let earlier = { view: store.view(), digest: store.slicedDigest.capture(), values: current() }
      for (const [i, step] of steps.entries()) {
        const batch = { number: first + batches.length, batchId: idOf(i), receipts: receiptsOf(idOf(i)) }
        if ('writes' in step) {
          const values = new Map(current())
          for (const [key, value] of step.writes) value === undefined ? values.delete(key) : values.set(key, value)
          assert.is(store.replay(batch.number, batch.batchId), undefined)
          const [pieces, rest] = [step.writes.slice(0, step.pieces), step.writes.slice(step.pieces)]
          for (const write of pieces) store.addPiece({ ...batch, receipts: [], writes: new Map([write]) })
          for (const key of KEYS) assert.is(store.get(key), current().get(key))
          assert.equal(await read(store.view()), sorted(current()))
          const changed = store.commit({ ...batch, writes: new Map(rest) }).map(([key]) => key)
          assert.equal(changed.sort(), KEYS.filter((key) => values.get(key) !== current().get(key)).sort())
          batches.push({ ...batch, values })
        } else if ('replacement' in step) {
          await store.replace([step.replacement], batch)
          batches.push({ ...batch, receipts: [], values: new Map(step.replacement) })
        } else if ('checkpoint' in step) {
          checkpoint = { point: finishSteps(store.capturePoint(first + batches.length)), batches: batches.length }
          await store.flush()
          if (step.checkpoint) store.trim(checkpoint.point)
        } else if ('range' in step) {
          const { prefix, after, limit } = step.range
          const inRange = sorted(earlier.values).filter(
            ([key]) => key.startsWith(prefix) && compareText(key, after) > 0,
          )
          assert.equal(await read(earlier.view, step.range), inRange.slice(0, limit))
          assert.equal(await read(earlier.view), sorted(earlier.values))
          assert.equal(finishSteps(earlier.digest), digestOfEntries(earlier.values))
          earlier = { view: store.view(), digest: store.slicedDigest.capture(), values: current() }
        } else {
          for (const write of step.uncommitted) store.addPiece({ ...batch, writes: new Map([write]) })
          await store.close()
          store = await start()
          if (checkpoint) assert.ok(store.resume(checkpoint.point))
          else
            await store.startFrom(
              idOf('genesis'),
              () => assert.unreachable('the genesis state is imported again') ?? [],
            )
          batches.length = Math.max(checkpoint?.batches ?? 0, batches.length - step.rolledBack)
          for (const [at, { batchId, receipts, values }] of batches.entries()) {
            if (at < (checkpoint?.batches ?? 0)) continue
            assert.ok(store.contains(first + at, batchId))
            assert.equal(store.replay(first + at, batchId), receipts)
            assert.equal(store.digest(), digestOfEntries(values))
          }
          earlier = { view: store.view(), digest: store.slicedDigest.capture(), values: current() }
        }
        for (const key of KEYS) assert.is(store.get(key), current().get(key))
        assert.is(store.snapshotBytes, encodeEntries(current()).length)
      }
      assert.equal(store.digest(), digestOfEntries(current()))
      await store.close()
    },
  )
  await fc.assert(property, { seed: freshSeed(), numRuns: 10, endOnFailure: true })
})

test('a checkpoint is refused by a store that is older, trimmed further or of another order', async () => {
  const [store, other] = [await open(newFolder()), await open(newFolder())]
  const points = [0, 1, 2].map((number) => {
    commit(store, number, { a: `${number}` })
    return finishSteps(store.capturePoint(number + 1))
  })
  other.commit({ number: 0, batchId: idOf('other'), receipts: [], writes: new Map() })
  commit(other, 1, {})
  assert.equal(
    points.map((point) => other.resume(point)),
    [false, false, false],
  )
  store.trim(points[1] as ValuePoint)
  assert.equal(
    points.map((point) => store.resume(point)),
    [false, true, true],
  )
  await store.startFrom()
  assert.is(store.replay(0, idOf(0)), undefined)
  assert.is(store.get('a'), undefined)
  for (const each of [store, other]) await each.close()
})

test('a point is the same if later batches have been replayed before it is captured', async () => {
  const folder = newFolder()
  let store = await open(folder)
  const points = [{ a: '1' }, { a: '22', b: '3' }, { a: undefined }, {}].map((writes, number) => {
    const point = finishSteps(store.capturePoint(number))
    commit(store, number, writes)
    return point
  })
  await store.close()
  store = await open(folder)
  for (const number of points.keys()) store.replay(number, idOf(number))
  for (const [number, point] of points.entries()) assert.equal(finishSteps(store.capturePoint(number)), point)
  await store.close()
})

test('a replacement that fails changes nothing, and old values and batches leave the disk', async () => {
  const folder = newFolder()
  const store = await open(folder)
  commit(store, 0, { a: '1' })
  const batch = { number: 1, batchId: idOf(1) }
  assert.match(await errorOf(() => store.replace([[['b', '1']], [['b', '2']]], batch)), /BAD_INPUT .*“b” twice/)
  assert.equal(await read(store.view()), [['a', '1']])
  await store.replace([[['c', '3']]], batch)
  store.trim(finishSteps(store.capturePoint(2)))
  let keys: string[] = []
  await until('the deletion', async () => {
    await store.flush()
    const copy = newFolder()
    cpSync(join(folder, 'values'), copy, { recursive: true })
    const level = new ClassicLevel(copy)
    keys = await level.keys({ lt: 'h' }).all()
    await level.close()
    return keys.length === 1
  })
  assert.match(keys[0] ?? '', /vc$/)
  await store.close()
})

test('large values fill the buffer, are read in groups, and are restored by a rollback', async () => {
  const folder = newFolder()
  let store = await open(folder)
  const large = (letter: string) =>
    Object.fromEntries(Array.from({ length: 20 }, (_, i) => [`k${i}`, `"${letter.repeat(150_000)}${i}"`]))
  commit(store, 0, large('a'))
  assert.not.ok(store.isFull)
  commit(store, 1, large('b'))
  commit(store, 2, large('c'))
  assert.ok(store.isFull)
  await store.flush()
  assert.not.ok(store.isFull)
  await store.close()
  store = await open(folder)
  assert.equal(store.replay(0, idOf(0)), [])
  assert.is(store.replay(1, idOf('another')), undefined)
  assert.ok(JSON.stringify(await read(store.view())) === JSON.stringify(sorted(Object.entries(large('a')))))
  await store.close()
})

test('the receipts of pieces are replayed in order, and leave the disk with their batch', async () => {
  const folder = newFolder()
  let store = await open(folder)
  const receipts = ['a\n', 'b'.repeat(500), 'c', 'd'].flatMap(receiptsOf)
  const batch = { number: 0, batchId: idOf(0), writes: new Map() }
  for (const start of [0, 2]) store.addPiece({ ...batch, receipts: receipts.slice(start, 2 + start / 2) })
  store.commit({ ...batch, receipts: receipts.slice(3) })
  await store.close()
  store = await open(folder)
  assert.equal(store.replay(0, idOf(0)), receipts)
  await store.close()
  store = await open(folder)
  store.rewind()
  await store.close()
  const level = new ClassicLevel(join(folder, 'values'))
  assert.match((await level.keys().all()).join(), /^h\w+$/)
  await level.close()
})

test('only the latest overwritten values are kept, and a deeper rollback changes nothing', async () => {
  const folder = newFolder()
  const writer = await LevelValueStore.open(folder, { failed: () => {}, undoLength: 80 })
  await writer.startFrom()
  for (let number = 0; number < 30; number++) commit(writer, number, { a: `"value ${100 + number}"` })
  await writer.close()
  const valueAfter = async (batches: number) => {
    const store = await open(folder)
    try {
      for (let number = 0; number < batches; number++) assert.ok(store.replay(number, idOf(number)))
      return store.get('a')
    } finally {
      await store.close()
    }
  }
  assert.match(await errorOf(() => valueAfter(20)), /STORE_FAILED .* to batch 20, but .* from batch 21 on$/)
  assert.is(await valueAfter(30), '"value 129"')
  assert.is(await valueAfter(21), '"value 120"')
})

/** Changes one byte of a text in the database file that has it. */
function damage(folder: string, text: string): void {
  const paths = readdirSync(join(folder, 'values')).map((name) => join(folder, 'values', name))
  const path = paths.find((path) => readFileSync(path).includes(text)) ?? assert.unreachable(text) ?? ''
  const bytes = readFileSync(path)
  bytes.write('#', bytes.indexOf(text))
  writeFileSync(path, bytes, { flag: 'r+' })
}

test('a damaged value is never served, whether the store is open or closed', async () => {
  const folder = newFolder()
  let store = await open(folder)
  commit(store, 0, { a: '"precious"' })
  await store.close()
  const failures: MusigError[] = []
  store = await open(folder, failures)
  store.replay(0, idOf(0))
  const view = store.view()
  damage(folder, 'precious')
  assert.match(await errorOf(() => store.get('a')), /STORE_FAILED .*values is damaged: .* has a wrong checksum/)
  assert.match(await errorOf(() => read(view)), /is damaged/)
  assert.match(await errorOf(() => commit(store, 1, {})), /is damaged/)
  assert.is(failures.length, 1)
  await store.close()
  assert.match(await errorOf(() => open(folder)), /STORE_FAILED .*is damaged: \d+\.ldb has a wrong checksum/)
})

test('no changed bit in a table of an open store hides a value or brings back an older one', async () => {
  const original = newFolder()
  const keys = Array.from({ length: 120 }, (_, i) => `key ${String(i).padStart(3, '0')}`)
  // Each opening moves the previous writes into a table of their own.
  for (const [number, value] of ['"old"', '"new"', undefined].entries()) {
    const store = await open(original)
    for (let replayed = 0; replayed < number; replayed++) store.replay(replayed, idOf(replayed))
    if (value) commit(store, number, Object.fromEntries(keys.map((key) => [key, value])))
    await store.close()
  }
  const name = readdirSync(join(original, 'values')).findLast(
    (name) => name.endsWith('.ldb') && readFileSync(join(original, 'values', name)).includes('"new"'),
  )
  const bytes = readFileSync(join(original, 'values', name ?? ''))
  // A key, and places in the filter and the index at the end of the table.
  const places = [bytes.indexOf('key 000', bytes.indexOf('"new"') - 100) + 6, bytes.length - 300, bytes.length - 90]
  const expected = keys.map((key) => [key, '"new"'])
  const reads: Record<string, (store: LevelValueStore) => unknown> = {
    client: (store) => keys.map((key) => [key, store.get(key)]),
    transaction: (store) => keys.map((key) => [key, store.getLatest(key)]),
    range: (store) => read(store.view()),
  }
  for (const at of places)
    for (const [kind, readAll] of Object.entries(reads)) {
      const folder = newFolder()
      cpSync(original, folder, { recursive: true })
      const store = await open(folder)
      for (const number of [0, 1]) store.replay(number, idOf(number))
      // The store trusts a table's index for a moment, and rations the checks for transactions.
      await sleep(kind === 'transaction' ? 250 : 20)
      const altered = bytes.map((byte, i) => (i === at ? byte ^ 64 : byte))
      writeFileSync(join(folder, 'values', name ?? ''), altered, { flag: 'r+' })
      const error = await errorOf(async () => assert.equal(await readAll(store), expected))
      assert.match(error, /^STORE_FAILED .* has a wrong checksum/, `a ${kind} read after damage at ${at}: ${error}`)
      await store.close()
    }
})

test('a write that LevelDB skips in its log is noticed, and a lost last write is harmless', async () => {
  for (const damaged of [0, 1, 2]) {
    const folder = newFolder()
    const store = await open(folder)
    for (const number of [0, 1, 2]) {
      commit(store, number, { [`k${number}`]: `"${'x'.repeat(40_000)}value ${number}${'x'.repeat(40_000)}"` })
      await store.flush()
    }
    await store.close()
    damage(folder, `value ${damaged}`)
    if (damaged < 2) {
      for (const _ of [1, 2]) assert.match(await errorOf(() => open(folder)), /a write is missing/)
      continue
    }
    const shorter = await open(folder)
    assert.equal(
      [0, 1, 2].map((number) => shorter.replay(number, idOf(number))),
      [[], [], undefined],
    )
    await shorter.close()
  }
})

test.run()
