// runs in CI
/** Keys whose data has moved to a disk behave like keys in plain maps. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { toHex } from '../../../src/lib/base/bytes.js'
import { SeededRandom } from '../../../src/lib/base/prng.js'
import { KeyLogs } from '../../../src/lib/protocol/core/ordering/dependency-key-logs.js'
import { fingerprintOf } from '../../../src/lib/protocol/indexes/fingerprint.js'
import { compactMemory, Indexes } from '../../../src/lib/protocol/indexes/indexes.js'
import { freshSeed } from '../../fresh-seed.js'
import { TinyDisk } from './tiny-disk.js'

const seed = freshSeed()
console.log(`key table: seed ${seed}`)
const CLUSTER = 'ab'.repeat(32)
/** Keys of odd and even lengths, some outside ASCII and some that differ only by a final NUL. */
const keyOf = (i: number) => `${['', 'é', '😀', 'x'.repeat(110)][(i >>> 1) % 4]}${i >>> 1}${i % 2 ? '\0' : ''}`

test('a key table numbers its keys in order, and finds each with a few reads', () => {
  const [random, disk, expected] = [new SeededRandom(seed), new TinyDisk(8), new Map<string, number>()]
  const table = new Indexes(disk).newGroup().generation.keys
  const use = () => {
    for (let i = 0; i < 5000; i++) {
      const key = keyOf(random.upTo(20_000))
      assert.is(table.get(key), expected.get(key))
      if (!expected.has(key)) expected.set(key, expected.size)
      assert.is(table.add(key), expected.get(key))
    }
  }
  use()
  use()
  for (const [key, number] of expected) {
    const before = disk.reads
    assert.is(table.get(key), number)
    // A directory and a bucket on each level, a filter, and a record that may lie on two pages.
    assert.ok(disk.reads - before <= 7, key)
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
  const table = new Indexes(new TinyDisk(), secret).newGroup().generation.keys
  assert.equal([...table.of([...pair, 'other', ...pair])], [0, 1, 2, 0, 1])
  for (const another of [Uint32Array.of(0, 2), Uint32Array.of(1, 3)])
    assert.is(new Set(pair.map((key) => fingerprintOf(key, another))).size, 2)
})

test('keys are found after their records have outgrown 32-bit offsets', () => {
  const { keys: table, shared } = new Indexes(new TinyDisk(8)).newGroup().generation
  const keys = Array.from({ length: 600 }, (_, i) => keyOf(i))
  table.of(keys.slice(0, 300))
  // The record of the next key ends at 2^32 − 1.
  shared.group('keys').hotRows('records').length = 2 ** 32 - 3 - Math.ceil(keyOf(300).length / 2)
  table.of(keys.slice(300))
  for (const [number, key] of keys.entries())
    assert.equal([table.get(key), table.keyOf(599 - number)], [number, keys[599 - number]])
})

test('key logs on a disk equal plain ones', () => {
  const [random, disk] = [new SeededRandom(seed), new TinyDisk(16)]
  const [plain, cold] = [new KeyLogs(CLUSTER), new KeyLogs(CLUSTER, compactMemory({ indexes: new Indexes(disk) }).logs)]
  for (let i = 0; i < 100; i++) {
    const head = random.bytes(32)
    for (const logs of [plain, cold]) logs.beginAt(keyOf(7 * i), 1 + i, head)
  }
  const append = (...all: KeyLogs[]) => {
    const keys = [...new Set(Array.from({ length: 100 }, (_, i) => keyOf(random.upTo(i < 20 ? 30 : 4000))))]
    const batchId = toHex(random.bytes(32))
    for (const logs of all) logs.append(batchId, keys)
  }
  for (let i = 0; i < 50; i++) append(plain, cold)
  cold.hash(() => false)
  for (let i = 0; i < 20; i++) append(plain, cold)
  cold.hash(() => false)
  const describe = (logs: KeyLogs) =>
    logs.keys().map((key) => {
      const [height, earlier] = [logs.heightOf(key), logs.heightAfter(key, 60)]
      return [key, height, earlier, logs.batchAt(key, height), toHex(logs.headOf(key, earlier))].join()
    })
  assert.equal(describe(cold), describe(plain))
  assert.is(cold.orderDigest, plain.orderDigest)
  assert.ok(disk.reads > 10_000)
})

test.run()
