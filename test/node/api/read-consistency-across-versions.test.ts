/** A linearizable read whose barrier reveals an upgrade, after which its path reads other keys. */

import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { ReadConsistency } from '../../../src/lib/node/api/reads/read-consistency.js'
import type { Executor } from '../../../src/lib/node/execution/executor.js'
import { controllerFor, LOCAL_CALLER } from '../../../src/lib/system/caller.js'

async function barriersOfRead(duringBarrier: { name?: string; pendingSteps?: number }) {
  const runtime = { name: 'old', pendingSteps: 0, keysOf: async () => ['a'] }
  const queue = { orderedBatches: 0, startedBatches: 0, until: async () => true }
  const barriers: unknown[] = []
  const reads = new ReadConsistency({ runtime, queue } as unknown as Executor, async (keys) => {
    barriers.push(keys)
    Object.assign(runtime, duringBarrier)
    return true
  })
  await reads.awaitLinearizable('path', 1000, controllerFor(LOCAL_CALLER))
  return barriers
}

test('a second barrier covers all keys if the version has changed or is about to', async () => {
  assert.equal(await barriersOfRead({}), [['a']])
  assert.equal(await barriersOfRead({ name: 'new' }), [['a'], null])
  assert.equal(await barriersOfRead({ pendingSteps: 1 }), [['a'], null])
})

test.run()
