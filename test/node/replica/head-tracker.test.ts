/** A node must not report a head against which its own history fails. */
import assert from 'node:assert/strict'
import { rmSync } from 'node:fs'
import { test } from 'uvu'
import type { PastSource } from '../../../src/lib/node/replica/history/epoch-past.js'
import { HeadTracker } from '../../../src/lib/node/replica/history/head-tracker.js'
import type { ReplicaOptions } from '../../../src/lib/node/replica/options.js'
import { KeyLogs } from '../../../src/lib/protocol/core/ordering/dependency-key-logs.js'
import { systemClock } from '../../../src/lib/system/clock.js'
import { makeTemporaryFolder } from '../../../src/lib/system/temporary-folder.js'

const DIGEST = '1'.repeat(64)
const store = makeTemporaryFolder('musig-test-')
test.after(() => rmSync(store, { recursive: true }))

test('a whole-state machine has a head while it is busy, but none before a pending repair', async () => {
  const runtime = { canCapture: false, pendingSteps: 0 }
  const executor = { runtime, machine: {}, queue: { onCommit: () => {} }, executedBatches: 0, reportedDigest: DIGEST }
  const heads = new HeadTracker(
    { executor, journal: { logs: new KeyLogs(DIGEST) } } as unknown as PastSource,
    { config: { store }, clock: systemClock } as ReplicaOptions,
  )
  assert.equal((await heads.capture(0))?.stateDigest, DIGEST)
  runtime.pendingSteps = 1
  assert.equal(await heads.capture(1), undefined)
})

test.run()
