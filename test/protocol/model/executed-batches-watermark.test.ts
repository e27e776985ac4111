/**
 * Compares executed watermarks, which encode sets of executed batches compactly, with plain sets.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { SeededRandom } from '../../../src/lib/base/prng.js'
import { API_LIMITS } from '../../../src/lib/protocol/contract/api-constants.js'
import { readCursor } from '../../../src/lib/protocol/contract/cursor.js'
import { formatWatermark, parseWatermark } from '../../../src/lib/protocol/contract/session-token.js'
import { ExecutedWatermark, MAX_GAPS } from '../../../src/lib/protocol/model/executed-batches-watermark.js'
import { freshSeed } from '../../fresh-seed.js'

const seed = freshSeed(1_000_000)
const random = new SeededRandom(`reached/${seed}`)
console.log(`reached: seed ${seed}`)

const batchOf = (name: string) => {
  const [initiator = 0, sequence = 0] = name.split('/').map(Number)
  return { epoch: 2, initiator, sequence }
}
const some = (count: number) => new Set(Array.from({ length: count }, () => `${random.upTo(3)}/${random.upTo(30)}`))
const reachedBy = (names: Iterable<string>) =>
  [...names].reduce((all, name) => all.with(batchOf(name)), new ExecutedWatermark(2))

test('a watermark contains exactly the batches that were added, in any order, also after encoding and decoding', () => {
  for (let turn = 0; turn < 200; turn++) {
    const [a, b] = [some(random.upTo(80)), some(random.upTo(80))]
    const [reachedA, reachedB] = [reachedBy(a), reachedBy(b)]
    const read = parseWatermark(formatWatermark(reachedA))
    for (let initiator = 0; initiator < 5; initiator++)
      for (let sequence = 0; sequence < 33; sequence++) {
        const name = `${initiator}/${sequence}`
        assert.is(read.has(batchOf(name)), a.has(name), `${formatWatermark(reachedA)} ${name}`)
        assert.is(reachedA.union(reachedB).has(batchOf(name)), a.has(name) || b.has(name))
      }
    assert.is(
      reachedA.includes(reachedB),
      [...b].every((name) => a.has(name)),
    )
    assert.is(formatWatermark(reachedBy([...a].reverse())), formatWatermark(reachedA))
  }
})

test('the watermark of a later epoch contains all earlier epochs', () => {
  const [earlier, later] = [reachedBy(['0/1']), new ExecutedWatermark(3)]
  assert.ok(later.includes(earlier) && !earlier.includes(later))
  assert.ok(later.has(batchOf('9/9')))
  assert.is(earlier.union(later), later)
})

test('a signer that keeps skipping sequence numbers adds only a few entries to other nodes’ watermarks', () => {
  const odd = reachedBy(Array.from({ length: 500 }, (_, i) => `0/${2 * i + 1}`))
  assert.ok(formatWatermark(odd).length < 700)
  assert.not(odd.has(batchOf('0/998')))
  assert.ok(odd.has(batchOf('0/0')), 'taken for executed')
})

test('the gaps of 42 Byzantine signers of 127 do not make the text too long for a header or a cursor', () => {
  const longest = Array.from({ length: 2 * MAX_GAPS + 1 }, (_, i) => 2 ** 51 + i)
  const honest = [70_000, 70_002, 70_003]
  const bounds = Array.from({ length: 127 }, (_, signer) => (signer < 42 ? longest : honest))
  const text = formatWatermark(new ExecutedWatermark(2, bounds))
  assert.ok(text.length <= API_LIMITS.reachedBytes)
  const read = parseWatermark(readCursor(text).reached)
  assert.ok(read.includes(new ExecutedWatermark(2, bounds)))
  assert.equal(read.bounds.slice(42), bounds.slice(42))
  assert.is(formatWatermark(read), text)
})

test('malformed text is rejected', () => {
  for (const text of ['', '1', 'x-1', '1-2.1.3', '1-1.2', '1-1.2.3.', `1-${'0_'.repeat(5000)}`])
    assert.throws(() => parseWatermark(text), /is not a valid session token/, text)
})

test.run()
