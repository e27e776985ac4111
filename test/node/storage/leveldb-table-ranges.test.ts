/** A table that the search left out would not be verified, so its damage could hide a record. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { SeededRandom } from '../../../src/lib/base/prng.js'
import { TableRanges } from '../../../src/lib/node/storage/leveldb-table-ranges.js'
import { freshSeed } from '../../fresh-seed.js'

test('the search finds exactly the tables that overlap a range, also where tables share a key', () => {
  const random = new SeededRandom(freshSeed(2 ** 31))
  const below = (end: number) => Math.floor(random.fraction() * end)
  const range = () => {
    const first = below(40)
    return [Buffer.of(first), Buffer.of(first + below(random.fraction() < 0.9 ? 3 : 30))] as const
  }
  for (let round = 0; round < 200; round++) {
    const tables = Array.from({ length: below(50) }, (_, number) => {
      const [smallest, largest] = range()
      return { number, level: 0, size: 1, smallest, largest }
    })
    const ranges = new TableRanges(tables)
    for (let search = 0; search < 20; search++) {
      const [first, last] = range()
      assert.equal(
        ranges.between(first, last).sort((a, b) => a.number - b.number),
        tables.filter(({ smallest, largest }) => first.compare(largest) <= 0 && last.compare(smallest) >= 0),
      )
    }
  }
})

test.run()
