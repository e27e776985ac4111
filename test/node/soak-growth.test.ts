/** The soak test tells steady growth from a single increase. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { Growth, type Measurement } from '../../scripts/benchmarks/soak/growth.js'

/** Takes two values for each third. */
function isLevel(values: number[], rule: Partial<Measurement> = {}) {
  const growth = new Growth(2)
  for (const [at, value] of values.entries()) growth.add(at, 0, [{ name: 'size', value, noise: 1, ...rule }])
  return growth.rows()[0]?.isLevel
}

test('a quantity fails if it rises twice, exceeds its limit, or is not measured for a third', () => {
  assert.is(isLevel([10, 20, 30, 40, 50, 60]), false)
  assert.is(isLevel([10, 20, 40, Number.NaN, 40, 41]), true)
  assert.is(isLevel([10, 90, 20, 90, 30, 90], { isLowest: true }), false)
  assert.is(isLevel([10, 20, 30, 40, 50, 60], { limit: 60 }), true)
  assert.is(isLevel([10, 20, 30, 40, 50, 60], { limit: 59 }), false)
  assert.is(isLevel([10, 10, 10, 10, Number.NaN, Number.NaN]), false)
})

test.run()
