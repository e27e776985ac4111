import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { Following } from '../../../src/lib/node/replica/following.js'
import type { Message } from '../../../src/lib/protocol/model/message.js'
import { FAKE, SmallCluster } from '../../protocol/core/small-cluster.js'
import { batchOn, chained, manifest as genesis, NOT_THIS } from '../../protocol/following/lone-learner.js'

test('a peer that was left behind installs no snapshot with fewer batches than it has delivered', async () => {
  const { manifest } = new SmallCluster({ n: 5 })
  const installed: number[] = []
  const replica = {
    options: { config: { manifest, sinks: [] }, crypto: FAKE },
    hasState: true,
    pruningReports: { areCredible: true },
    executor: { executedBatches: 5 },
    store: { written: 0, installSnapshot: async (_: number, base: number) => installed.push(base) },
  }
  const role = new Following(replica as never, { confirm: 0 } as never)
  for (const executed of [4, 9]) await role.installSnapshot({ executed, makeBase: () => executed } as never)
  assert.equal(installed, [9])
})

test('a peer that follows the signers of a later epoch discards its log only if they exceed their own bound', () => {
  const replica = {
    options: { config: { manifest: genesis, sinks: [] }, crypto: FAKE, network: { ownLinks: () => {} } },
    laterEpoch: { ...new SmallCluster({ n: 7, tolerance: '1/3' }).manifest, epoch: 3 },
  }
  const role = new Following(replica as never, { confirm: 3 } as never)
  role.openEpoch()
  for (const learner of [role.learner, role.learner.successor()]) {
    const tell = (from: number, message: Message) => learner.step({ type: 'message', now: 0, from, message })
    for (const signer of [0, 4, 5, 6]) learner.step({ type: 'connected', now: 0, signer })
    for (const have of chained(batchOn('k'))) tell(0, have)
    for (const liar of [5, 6]) tell(liar, NOT_THIS)
    assert.ok(learner.journal.logs.count > 0)
    tell(4, NOT_THIS)
    assert.is(learner.journal.logs.count, 0)
  }
})

test.run()
