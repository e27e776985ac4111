import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { ComputationQueue } from '../../../../src/lib/protocol/core/guard/time-sliced-task-queue.js'
import { Timers } from '../../../../src/lib/protocol/core/timers.js'

const STEPS = 600
const MESSAGE_MS = 1

/** Runs a computation on a signer that always has a message waiting. All times are virtual. */
function shareOfComputation(stepMs: number): number {
  const ctx = { timers: new Timers(), now: 0 }
  let [clock, done] = [0, 0]
  function* work() {
    for (; done < STEPS; done++) {
      clock += stepMs
      yield
    }
  }
  new ComputationQueue(ctx).start('work', work())
  for (; done < STEPS; clock += MESSAGE_MS) {
    ctx.now = clock
    ctx.timers.run(clock)
  }
  return (STEPS * stepMs) / clock
}

for (const stepMs of [0.5, 5, 50])
  test(`a computation with steps of ${stepMs} ms leaves most of the time to messages`, () => {
    const share = shareOfComputation(stepMs)
    assert.ok(share > 0.2 && share < 0.4, `the computation took ${share} of the time`)
  })

test.run()
