/** Arrays whose first part is in a spill file hold the same numbers as plain arrays. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { SeededRandom } from '../../src/lib/base/prng.js'
import { PagedNumbers } from '../../src/lib/storage/indexes/paged-numbers.js'
import { SpillInMemory } from '../../src/lib/storage/indexes/spill-file.js'
import { freshSeed } from '../fresh-seed.js'

const seed = `${freshSeed()}`

class Counting extends SpillInMemory {
  puts = 0
  gets = 0
  override put(bytes: Uint8Array): number {
    this.puts++
    return super.put(bytes)
  }
  override get(place: number): Uint8Array {
    this.gets++
    return super.get(place)
  }
}

test(`numbers in the spill file are read and changed like all others, seed ${seed}`, () => {
  const random = new SeededRandom(seed)
  const spill = new Counting()
  const numbers = new PagedNumbers({ spill, pieces: 2 })
  const plain: number[] = []
  for (let i = 0; i < 200_000; i++) {
    const number = random.upTo(2 ** 32 - 1)
    numbers.push(number)
    plain.push(number)
    if (i % 1000 !== 0) continue
    const place = random.upTo(i)
    numbers.put(place, i)
    plain[place] = i
  }
  assert.ok(spill.puts >= 8, `${spill.puts} pieces put aside`)
  assert.is(numbers.length, plain.length)
  for (let i = 0; i < plain.length; i++)
    if (numbers.at(i) !== plain[i]) assert.unreachable(`${i}: ${numbers.at(i)}, not ${plain[i]}`)
  assert.ok(spill.gets > 0)
  assert.is(numbers.at(plain.length), 0)
})

test('numbers before an index can be dropped, and the other numbers stay, also when more are added', () => {
  const numbers = new PagedNumbers()
  for (let i = 1; i <= 100_000; i++) numbers.push(i)
  for (const place of [0, 50_000, 40_000]) numbers.releaseBefore(place)
  assert.is(numbers.at(0), 0)
  for (let i = 50_000; i < 100_000; i++) if (numbers.at(i) !== i + 1) assert.unreachable(`${i}: ${numbers.at(i)}`)
  numbers.put(7, 8)
  assert.equal([numbers.at(7), numbers.at(8), numbers.length], [8, 0, 100_000])
})

test('groups and ascending numbers are found wherever they are', () => {
  const numbers = new PagedNumbers({ spill: new SpillInMemory(), pieces: 1 })
  for (let i = 0; i < 50_000; i++) numbers.pushGroup(Uint32Array.of(2 * i, 2 * i))
  for (const i of [0, 1, 8191, 8192, 20_000, 49_999]) {
    assert.ok(numbers.isGroupAt(2 * i, Uint32Array.of(2 * i, 2 * i)))
    assert.not.ok(numbers.isGroupAt(2 * i, Uint32Array.of(2 * i, 1)))
    assert.is(numbers.lastUpTo(2 * i), 2 * i + 1)
  }
})

test.run()
