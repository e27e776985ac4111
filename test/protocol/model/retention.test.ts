/** The checks that a signer makes against its own clock when a transaction is submitted. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { clockMarginSeconds, validateRetentionOnSubmission } from '../../../src/lib/protocol/model/retention.js'
import { change } from '../core/membership/eviction.js'
import { SmallCluster } from '../core/small-cluster.js'

const NOW = 1_700_000_000
const PERIOD = 3600

test('under retention, a signer rejects a cut-off time in the future, which would stop the cluster', () => {
  const cluster = new SmallCluster({ n: 3 })
  const problemWith = (time: number, retention: { retentionSeconds?: number } = { retentionSeconds: PERIOD }) =>
    validateRetentionOnSubmission(retention, 0, change(cluster, { type: 'renew', time }).transaction, NOW)
  const latest = NOW + clockMarginSeconds(PERIOD)
  assert.is(problemWith(latest), undefined)
  assert.match(problemWith(latest + 1) ?? '', /ahead of this signer’s clock/)
  assert.is(problemWith(latest + 1, {}), undefined)
})

test.run()
