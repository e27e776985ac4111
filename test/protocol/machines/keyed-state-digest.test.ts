/** Tests the value hash, the digest and the snapshot encoding of keyed state. */
import { createCipheriv, createHash } from 'node:crypto'
import fc from 'fast-check'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { toHex } from '../../../src/lib/base/bytes.js'
import { chachaStream } from '../../../src/lib/base/lattice-hash.js'
import { digestOfEntries, KeyedStateDigest, valueHash } from '../../../src/lib/protocol/machines/keyed-state-digest.js'
import type { StoredEntry } from '../../../src/lib/protocol/machines/keyed-state-machine.js'
import { decodeEntries, encodeEntries } from '../../../src/lib/protocol/machines/keyed-state-snapshot.js'
import { freshSeed } from '../../fresh-seed.js'

const sha256 = (...parts: (string | Uint8Array)[]) =>
  parts.reduce((hash, part) => hash.update(part), createHash('sha256')).digest('hex')

function streamOf(key: string, rounds: number): Buffer {
  const words = new Int32Array(512)
  chachaStream(key, rounds, words)
  return Buffer.from(words.buffer)
}

test('the expansion is ChaCha', () => {
  const key = sha256('key')
  const cipher = createCipheriv('chacha20', Buffer.from(key, 'hex'), Buffer.alloc(16))
  assert.is(streamOf(key, 20).toString('hex'), cipher.update(Buffer.alloc(2048)).toString('hex'))
  assert.is(streamOf('00'.repeat(32), 8).toString('hex', 0, 16), '3e00ef2f895f40d67f5bb8e81f09a5a1')
})

test('the hash and the digest follow their definitions', () => {
  const hashes = [sha256('musig/v1/entry\0["a\\"é",{"x":1}]'), sha256('musig/v1/entry\0["b",2]')]
  assert.equal([valueHash('a"é', '{"x":1}'), valueHash('b', '2'), valueHash('c', undefined)], [...hashes, undefined])
  const sum = Buffer.alloc(2048)
  for (const stream of hashes.map((hash) => streamOf(hash, 8))) {
    for (let at = 0; at < 2048; at += 2) sum.writeUInt16LE((sum.readUInt16LE(at) + stream.readUInt16LE(at)) % 65536, at)
  }
  const entries = Object.entries({ 'a"é': '{"x":1}', b: '2' })
  assert.is(toHex(digestOfEntries(entries)), sha256('musig/v1/entries\0', sum))
})

test('the digest depends only on the entries, whenever it is folded or continued', () => {
  const write = fc.tuple(fc.constantFrom('a', 'b', 'c'), fc.constantFrom('1', '2', undefined), fc.boolean())
  fc.assert(
    fc.property(fc.array(write, { maxLength: 20 }), (writes) => {
      const values = new Map<string, string>()
      let digest = new KeyedStateDigest()
      for (const [key, value, restarts] of writes) {
        digest.change(key, valueHash(key, values.get(key)), valueHash(key, value))
        if (value === undefined) values.delete(key)
        else values.set(key, value)
        if (restarts) digest = new KeyedStateDigest(digest.encode())
      }
      assert.equal(digest.digest(), digestOfEntries(values))
    }),
    { seed: freshSeed() },
  )
})

test('a snapshot is the concatenation of its parts, and has one valid form', () => {
  const entries: StoredEntry[] = Object.entries({ a: '1', '\uffff': '"é"', '😀': '[]' })
  const parts = [encodeEntries(entries.slice(0, 1)), encodeEntries(entries.slice(1))]
  const whole = encodeEntries(entries)
  assert.is(toHex(Buffer.concat(parts)), toHex(whole))
  assert.equal([...decodeEntries(parts)], entries)
  assert.throws(() => [...decodeEntries([...parts].reverse())], /out of order/)
  assert.throws(() => [...decodeEntries([whole.subarray(0, 10), whole])], /out of order/)
  for (const length of [2, 5, 9]) assert.throws(() => [...decodeEntries([whole.subarray(0, length)])], /cut off/)
})

test.run()
