// runs in CI
/** Between distant signers, users hardly notice one that fails. Time is virtual. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { FAILURES, measureBadDay } from '../../../scripts/benchmarks/figures/bad-days.js'

test('with one signer down, a lone write takes six hops and its client’s round trip', async () => {
  const { median } = await measureBadDay(4, 1, FAILURES['Another signer is killed'])
  assert.ok(median <= 7, `${median} delays`)
})

test('when their signer falls silent, the clients leave it soon, and then lose about two hops', async () => {
  const { median, longest } = await measureBadDay(4, 8, FAILURES['The clients’ signer falls silent'])
  assert.ok(median <= 8.5 && longest <= 60, `the median is ${median} delays, and the longest ${longest}`)
})

test.run()
