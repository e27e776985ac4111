/** Pauses double up to their maximum, however long an outage lasts. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { backoffMs, withJitter } from '../../src/lib/base/backoff.js'

test('a pause doubles from the first one up to the maximum', () => {
  const pausesMs = [-1, 0, 1, 2, 3, 4, 5_000].map((doublings) => backoffMs({ first: 250, max: 1_500 }, doublings))
  assert.equal(pausesMs, [250, 250, 500, 1_000, 1_500, 1_500, 1_500])
})

test('a first pause of 0 stays 0', () => {
  assert.is(backoffMs({ first: 0, max: 100 }, 5_000), 0)
})

test('jitter shortens a pause by at most half', () => {
  const pausesMs = [0, 0.5, 1].map((fraction) => withJitter(1_000, () => fraction))
  assert.equal(pausesMs, [500, 750, 1_000])
})

test.run()
