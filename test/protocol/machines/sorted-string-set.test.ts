import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { SeededRandom } from '../../../src/lib/base/prng.js'
import { SortedKeys } from '../../../src/lib/protocol/machines/sorted-string-set.js'

test('keys are found by prefix in sorted order, regardless of insertion order', () => {
  const random = new SeededRandom('sorted keys')
  const letters = (least: number, most: number) =>
    Array.from({ length: least + random.upTo(most) }, () => random.pick(['a', 'b', 'c', '1'])).join('')
  const [sorted, all] = [new SortedKeys(), new Set<string>()]
  for (let i = 0; i < 5000; i++) {
    const key = letters(1, 12)
    if (!all.has(key)) sorted.add(key)
    all.add(key)
    if (i % 50 !== 0) continue
    const [prefix, after] = [letters(0, 4), random.pick([undefined, letters(0, 6), random.pick([...all])])]
    const expected = [...all].filter((one) => one.startsWith(prefix) && one > (after ?? '')).sort()
    assert.equal([...sorted.beginningWith(prefix, after)], expected, JSON.stringify({ prefix, after }))
  }
  sorted.clear()
  assert.equal([...sorted.beginningWith('')], [])
})

test.run()
