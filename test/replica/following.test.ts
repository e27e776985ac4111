import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { Following } from '../../src/lib/replica/following.js'
import { FAKE, SmallCluster } from '../core/small-cluster.js'

test('a peer that was left behind installs no snapshot with fewer batches than it has delivered', async () => {
  const { manifest } = new SmallCluster({ n: 5 })
  const installed: number[] = []
  const replica = {
    options: { config: { manifest }, crypto: FAKE },
    hasState: true,
    pruningReports: { areCredible: true },
    executor: { executedBatches: 5 },
    store: { written: 0, installSnapshot: async (_: number, base: number) => installed.push(base) },
  }
  const role = new Following(replica as never, { confirm: 0 } as never)
  for (const executed of [4, 9]) await role.installSnapshot({ executed, makeBase: () => executed } as never)
  assert.equal(installed, [9])
})

test.run()
