/** A signer whose arrival times are persistently far off is suspected. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { assertNamed, EARLY, fairCluster, falsify, LATE, runFor, SECOND_US, shifted } from './outlier-fixture.js'

test('a signer that shifts its times is suspected by all in the 15th sample, and never accused', () => {
  for (const [us, reason] of [
    [-1.2 * SECOND_US, EARLY],
    [1.2 * SECOND_US, LATE],
  ] as const) {
    const cluster = fairCluster()
    falsify(cluster, (report) => shifted(report, us))
    assert.equal(runFor(cluster, 14), [])
    runFor(cluster, 1)
    assertNamed(cluster, reason)
  }
})

test('a signer with a queue of transactions that the others lack is not suspected for being early', () => {
  const cluster = fairCluster()
  const queued = ['aa', 'bb', 'cc'].map((byte) => byte.repeat(32))
  falsify(cluster, (report) => ({
    txIds: [...report.txIds, ...queued],
    timesUs: [...shifted(report, -5 * SECOND_US).timesUs, ...queued.map((_, i) => report.upToUs - 9 + i)],
  }))
  assert.equal(runFor(cluster, 17), [])
})

test.run()
