/** A result is reused until it is too old. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { reuseResult } from '../../src/lib/system/reuse-result.js'

test('frequent calls share a measurement, and do not keep it from ageing', () => {
  let now = 0
  const read = reuseResult(
    100,
    () => now,
    () => now,
  )
  const results: number[] = []
  for (now = 0; now <= 240; now += 60) results.push(read())
  assert.equal(results, [0, 0, 120, 120, 240])
})

test.run()
