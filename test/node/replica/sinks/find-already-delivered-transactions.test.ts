/** A sink that holds transactions in another order is compared with a log of any length. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import {
  advanceProgress,
  isNextHeld,
  progressFrom,
} from '../../../../src/lib/node/replica/sinks/delivered-transactions.js'

for (const collected of [0, 5, 2 ** 32 - 2, 2 ** 45])
  test(`the sink gets exactly what it lacks after ${collected} garbage-collected transactions`, () => {
    const held = [0, 4, 2].map((offset) => collected + offset)
    const delivered: number[] = []
    let progress = progressFrom(held, collected, collected + 6)
    for (; progress.prefixLength < collected + 6; progress = advanceProgress(progress))
      if (!isNextHeld(progress)) delivered.push(progress.prefixLength - collected)
    assert.equal(delivered, [1, 3, 5])
    assert.is(progress.later, 0)
  })

test.run()
