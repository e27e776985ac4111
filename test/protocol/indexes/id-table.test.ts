/** Tables of ids on a disk behave like maps and sets. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { bytesOfIds, toHex } from '../../../src/lib/base/bytes.js'
import { SeededRandom } from '../../../src/lib/base/prng.js'
import { SetDigest } from '../../../src/lib/base/set-digest.js'
import { HashIndex } from '../../../src/lib/protocol/indexes/hash-index.js'
import { Indexes } from '../../../src/lib/protocol/indexes/indexes.js'
import { freshSeed } from '../../fresh-seed.js'
import { TinyDisk } from './tiny-disk.js'

const seed = freshSeed()
console.log(`id table: seed ${seed}`)
const random = new SeededRandom(seed)
const randomIds = (length: number) => Array.from({ length }, () => toHex(random.bytes(32)))

test('ids are numbered in order of arrival, and an absent id rarely needs the disk', () => {
  const disk = new TinyDisk(32)
  const { ids } = new Indexes(disk).newGroup().generation
  const similar = Array.from({ length: 1000 }, (_, i) => i.toString(16).padStart(64, '0'))
  const all = [...similar, ...randomIds(30_000)]
  ids.addAll(bytesOfIds(all.slice(0, 5000)))
  assert.ok(ids.of(all).every((number, i) => number === i))
  assert.ok(all.every((id, i) => ids.get(id) === i && ids.idOf(i) === id))
  for (const text of ['', 'z'.repeat(64), `${all[0]}0`]) assert.is(ids.get(text), undefined)
  for (const digits of [0, 1, 3, 8, 9, 64]) {
    const prefix = all[2000]?.slice(0, digits) ?? ''
    assert.equal(
      [...ids.beginningWith(prefix)],
      all.filter((id) => id.startsWith(prefix)),
    )
  }
  disk.reads = 0
  assert.ok(randomIds(2000).every((id) => ids.get(id) === undefined))
  assert.ok(disk.reads < 300, `${disk.reads} reads`)
})

test('a deferred index finds every id, even if one is repeated more often than a bucket holds', () => {
  const { ids } = new Indexes(new TinyDisk(32)).newGroup().generation
  const [all, repeated] = [randomIds(3000), Array<string>(500).fill('ab'.repeat(32))]
  ids.deferIndex()
  for (const some of [all.slice(0, 1000), all.slice(1000), repeated]) ids.addAll(bytesOfIds(some))
  assert.ok(all.every((id, i) => ids.get(id) === i))
  assert.equal([ids.add('ab'.repeat(32)), ids.add('cd'.repeat(32))], [3000, 3500])
})

test('the filters of nearly full buckets pass fewer than 3 % of the absent entries', () => {
  const disk = new TinyDisk(64)
  const index = new HashIndex(new Indexes(disk).newGroup(), 1 / 16)
  for (let i = 1; i <= 48_000; i++) index.add(random.uint32(), i)
  disk.reads = 0
  for (let i = 0; i < 10_000; i++) index.find(random.uint32(), () => false)
  assert.ok(disk.reads < 300, `${disk.reads} reads`)
})

test('entries stay findable when the second filters are abandoned', () => {
  const tables = new Indexes(new TinyDisk(64)).newGroup()
  const index = new HashIndex(tables, 1 / 16)
  const fingerprints = Array.from({ length: 20_000 }, () => random.uint32())
  for (const [i, fingerprint] of fingerprints.entries()) {
    if (i === 5000) tables.rows('old').length = 32_760
    index.add(fingerprint, i + 1)
  }
  assert.ok(fingerprints.every((fingerprint, i) => index.find(fingerprint, (number) => number === i + 1) > 0))
})

test('entries with the same fingerprint stay apart on both levels', () => {
  const index = new HashIndex(new Indexes(new TinyDisk(16)).newGroup(), 1 / 8)
  const fingerprints = [0, 2 ** 32 - 1, ...Array.from({ length: 998 }, () => random.uint32())]
  for (let i = 1; i <= 5000; i++) index.add(fingerprints[i % 1000] ?? 0, i)
  for (let i = 1; i <= 6000; i++)
    assert.is(
      index.find(fingerprints[i % 1000] ?? 0, (number) => number === i),
      i <= 5000 ? i : 0,
    )
})

test('a set has the same digest on a disk, also with large leaves', () => {
  const [plain, stored] = [new SetDigest(), new SetDigest(new Indexes(new TinyDisk(8)).newGroup().leaves())]
  for (const [i, id] of randomIds(1200).entries()) {
    for (const set of [plain, stored]) set.add(i % 2 === 0 ? id : `ab${i % 4}${id.slice(3)}`)
    if (i % 11 === 0) assert.is(stored.digest, plain.digest)
  }
})

test.run()
