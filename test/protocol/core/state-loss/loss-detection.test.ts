// runs in CI
/**
 * A signer that lost some of its records detects the loss from other signers' certificates, final
 * or not, and then signs nothing.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { HOP_MS, SmallCluster } from '../small-cluster.js'

const LOSER = 2

for (const deltaMs of [0, 50]) {
  test(`a signer that lost its last records, with Δ = ${deltaMs}, learns its earlier statements from other signers, and contradicts none of them`, () => {
    for (const [lost, headsMs] of [1, 2, 3].flatMap((count) => [HOP_MS, 150, 200].map((ms) => [count, ms] as const))) {
      const cluster = new SmallCluster({ n: 4, deltaMs })
      const batches = [0, 1, 3, 0].map((signer) => {
        const { id } = cluster.propose(signer, ['a'])
        // The next batch arrives before this batch is executed.
        cluster.run(15)
        return id
      })
      assert.ok(cluster.settle(...batches))
      cluster.crash(LOSER)
      const gone = new Set(batches.slice(-lost))
      const records = cluster.records[LOSER] ?? []
      records.length = records.findIndex((record) => record.type === 'batch' && gone.has(record.batch.id))
      // The signer receives certificates before its logs are verified, and may sign again after the
      // verification.
      cluster.delay = ({ from, message }) => (from === 3 && message.type === 'heads' ? headsMs : HOP_MS)
      cluster.restart(LOSER)
      cluster.run(10_000)
      assert.ok(cluster.signers[LOSER]?.hasLostRecords, `${lost} lost`)
      for (const { batchId } of cluster.recordsOf(LOSER, 'vote'))
        assert.not.ok(gone.has(batchId), `a second vote on ${batchId}`)
    }
  })
}

test.run()
