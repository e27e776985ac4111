/** Byzantine signers announce a loss of records, which lowers the threshold of log verification. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { present } from '../../../../src/lib/base/errors.js'
import { change } from '../membership/eviction.js'
import { SmallCluster } from '../small-cluster.js'

const DELTA_MS = 50
const LIARS = [3, 4]

for (const claimsLoss of [false, true])
  test(`RESTART-14: two false reports roll nothing back ${claimsLoss ? 'after' : 'without'} RECALL`, () => {
    const cluster = new SmallCluster({ n: 5, tolerance: '2/3', deltaMs: DELTA_MS, entersEpochs: true })
    assert.is(cluster.manifest.syncByzantineBound, 3)
    cluster.submit(2, change(cluster, { type: 'renew', time: 1 }, cluster.manifest, 2).transaction)
    assert.ok(cluster.runUntil(() => cluster.signers.every((signer) => signer?.journal.manifest.epoch === 1)))
    cluster.run(10 * DELTA_MS)
    const batchId = present(cluster.orderAt(0).at(-1), 'the fence')
    cluster.delay = ({ from, to }) => (LIARS.includes(from) || LIARS.includes(to) ? undefined : DELTA_MS - 1)
    cluster.crash(0)
    cluster.cut(0, 1)
    cluster.restart(0)
    for (const liar of LIARS) {
      if (claimsLoss) cluster.inject(liar, 0, { type: 'recall', epoch: 1, question: 0, from: 0, about: [] })
      cluster.inject(liar, 0, { type: 'finals', items: [{ batchId, valueDigest: 'ab'.repeat(32) }] })
    }
    cluster.run(DELTA_MS)
    cluster.cut(0, 1)
    cluster.join(0, 1)
    cluster.run(10 * DELTA_MS)
    assert.equal(cluster.recordsOf(0, 'forget'), [])
  })

test.run()
