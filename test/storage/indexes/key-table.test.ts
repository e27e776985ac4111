// not a unit test: it fills large tables and writes files
/** Keys whose data has moved to scratch files behave like keys in plain maps. */
import { mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { toHex } from '../../../src/lib/base/bytes.js'
import { finishSteps } from '../../../src/lib/base/interruptible-computation.js'
import { SeededRandom } from '../../../src/lib/base/prng.js'
import { KeyLogs } from '../../../src/lib/core/ordering/dependency-key-logs.js'
import { fingerprintOf } from '../../../src/lib/storage/indexes/fingerprint.js'
import { compactMemory } from '../../../src/lib/storage/indexes/indexes.js'
import { compactKeyLogsOf } from '../../../src/lib/storage/indexes/key-logs.js'
import { KeyTable } from '../../../src/lib/storage/indexes/key-table.js'
import { FileBackedRows } from '../../../src/lib/storage/indexes/rows.js'
import { ScratchSpace } from '../../../src/lib/storage/indexes/scratch-space.js'
import { SpillInMemory } from '../../../src/lib/storage/indexes/spill-file.js'
import { UnlinkedFile } from '../../../src/lib/storage/temporary-files.js'
import { freshSeed } from '../../fresh-seed.js'
import { heldMb } from '../../held-memory.js'
import { TinyScratch } from './tiny-disk.js'

const seed = freshSeed()
console.log(`scratch files: seed ${seed}`)
const CLUSTER = 'ab'.repeat(32)
/** Keys of odd and even lengths, some outside ASCII and some that differ only by a final NUL. */
const keyOf = (i: number) => `${['', 'é', '😀', 'x'.repeat(110)][(i >>> 1) % 4]}${i >>> 1}${i % 2 ? '\0' : ''}`

test('rows keep their numbers through evictions, loads and a full disk', () => {
  const random = new SeededRandom(seed)
  for (const width of [1, 2, 9, 128]) {
    const scratch = new TinyScratch(3)
    const [rows, expected] = [new FileBackedRows(width, scratch.space), new Map<number, number>()]
    const use = () => {
      for (let i = 0; i < 500; i++) {
        const [row, field] = [random.upTo(Math.ceil(4000 / width)), random.upTo(width - 1)]
        assert.is(rows.at(row, field), expected.get(width * row + field) ?? 0)
        if (i % 2 === 0) continue
        expected.set(width * row + field, random.uint32())
        rows.put(row, field, expected.get(width * row + field) ?? 0)
      }
    }
    for (let round = 0; round < 12; round++) {
      scratch.isDiskFull = round === 8 || round === 9
      if (round % 3 === 0) scratch.space.load(use)
      else use()
    }
    assert.ok(scratch.reads > 1000 && scratch.writes > 500)
    assert.is(rows.at(-1), 0)
  }
})

test('a key table numbers its keys in order, and finds each with a few reads', () => {
  const [random, scratch, expected] = [new SeededRandom(seed), new TinyScratch(), new Map<string, number>()]
  const table = new KeyTable(scratch.space)
  const use = () => {
    for (let i = 0; i < 5000; i++) {
      const key = keyOf(random.upTo(20_000))
      assert.is(table.get(key), expected.get(key))
      if (!expected.has(key)) expected.set(key, expected.size)
      assert.is(table.add(key), expected.get(key))
    }
  }
  use()
  table.load(use)
  use()
  for (const [key, number] of expected) {
    const before = scratch.reads
    assert.is(table.get(key), number)
    // One bucket, and a record that may lie on two pages.
    assert.ok(scratch.reads - before <= 4, key)
    assert.is(table.keyOf(number), key)
  }
})

test('keys with the same fingerprint stay apart, and do not collide under another secret', () => {
  const [secret, seen] = [Uint32Array.of(1, 2), new Map<number, string>()]
  let pair: string[] = []
  for (let i = 1e6; pair.length === 0; i++) {
    const other = seen.get(fingerprintOf(`${i}`, secret))
    if (other) pair = [other, `${i}`]
    seen.set(fingerprintOf(`${i}`, secret), `${i}`)
  }
  const table = new KeyTable(new TinyScratch(1, 1, secret).space)
  assert.equal([...table.of([...pair, 'other', ...pair])], [0, 1, 2, 0, 1])
  for (const another of [Uint32Array.of(0, 2), Uint32Array.of(1, 3)])
    assert.is(new Set(pair.map((key) => fingerprintOf(key, another))).size, 2)
})

test('key logs in scratch files equal plain ones, also after an export in steps and a restart', () => {
  const [random, scratch] = [new SeededRandom(seed), new TinyScratch(2, 16)]
  const fresh = () =>
    new KeyLogs(CLUSTER, compactMemory({ keys: new KeyTable(scratch.space), spill: new SpillInMemory() }).logs)
  const [plain, cold, restarted] = [new KeyLogs(CLUSTER), fresh(), fresh()]
  for (let i = 0; i < 100; i++) {
    const head = random.bytes(32)
    for (const logs of [plain, cold, restarted]) logs.beginAt(keyOf(7 * i), 1 + i, head)
  }
  const append = (...all: KeyLogs[]) => {
    const keys = [...new Set(Array.from({ length: 100 }, (_, i) => keyOf(random.upTo(i < 20 ? 30 : 4000))))]
    const batchId = toHex(random.bytes(32))
    for (const logs of all) logs.append(batchId, keys)
  }
  for (let i = 0; i < 50; i++) append(plain, cold, restarted)
  cold.hash(() => false)
  const store = compactKeyLogsOf(cold)
  const [marks, atOnce, steps] = [store.exportMarks(0), finishSteps(store.exportHeads()), store.exportHeads()]
  assert.not.ok(steps.next().done)
  for (let i = 0; i < 20; i++) append(plain, cold, restarted)
  cold.hash(() => false)
  assert.equal(finishSteps(steps), atOnce)
  scratch.space.load(() => compactKeyLogsOf(restarted).restoreHeads(atOnce, [marks]))
  const describe = (logs: KeyLogs) =>
    logs.keys().map((key) => {
      const [height, earlier] = [logs.heightOf(key), logs.heightAfter(key, 60)]
      return [key, height, earlier, logs.batchAt(key, height), toHex(logs.headOf(key, earlier))].join()
    })
  for (const logs of [cold, restarted]) {
    assert.equal(describe(logs), describe(plain))
    assert.is(logs.orderDigest, plain.orderDigest)
  }
  assert.ok(scratch.reads > 10_000)
})

test('with real files, memory grows by a few bytes per key, and the folder stays empty', () => {
  const folder = mkdtempSync(join(tmpdir(), 'musig-scratch-'))
  const newFile = () => new UnlinkedFile(join(folder, 'spill'))
  const table = new KeyTable(
    new ScratchSpace({ newFile, secret: Uint32Array.of(1, 2), cachedPages: 64, cachedKeys: 64 }),
  )
  const fill = (from: number, to: number) => {
    for (let i = from; i < to; i++) table.add(`account:${i}`)
  }
  fill(0, 10_000)
  const before = heldMb()
  table.load(() => fill(10_000, 110_000))
  heldMb()
  // Plain maps would take 7 MB.
  assert.ok(heldMb() - before < 1)
  for (let i = 0; i < 110_000; i += 997) assert.is(table.get(`account:${i}`), i)
  assert.equal(readdirSync(folder), [])
  rmSync(folder, { recursive: true })
  assert.is(newFile().write(0, Uint8Array.of(1)), false)
})

test.run()
