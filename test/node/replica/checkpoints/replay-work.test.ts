/** A node takes an early checkpoint when it is idle, but not between the batches of a slow cluster. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { ReplayWork } from '../../../../src/lib/node/replica/checkpoints/replay-work.js'
import type { Batch } from '../../../../src/lib/protocol/model/transaction.js'
import { POLL_MS } from '../../../../src/lib/protocol/pruning/pruning-policy.js'

const BATCH = { txIds: Array(1000), bytes: new Uint8Array() } as Batch

/** Returns the times of the checkpoints of a node that applies 30 batches at this interval. */
function checkpointTimes(intervalMs: number): number[] {
  const work = new ReplayWork()
  const times: number[] = []
  for (let now = 0; now < 30 * intervalMs + 10_000; now += POLL_MS) {
    if (now % intervalMs === 0 && now < 30 * intervalMs) work.onBatchApplied(BATCH)
    if (!work.isDue(now, 0, 0)) continue
    times.push(now)
    work.onCheckpoint(0)
  }
  return times
}

test('under load a checkpoint follows 20 batches, and another one follows the end of the load', () => {
  assert.equal(checkpointTimes(250), [19 * 250, 29 * 250 + 1000])
  assert.equal(checkpointTimes(2000), [19 * 2000, 29 * 2000 + 4000])
})

test('a node is idle between rare batches', () => {
  assert.equal(checkpointTimes(10_000).slice(0, 2), [11_000, 31_000])
})

test.run()
