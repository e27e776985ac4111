/** WAIT-9: the status says when messages take longer than the guard assumes, and only then. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { SLOW_ROUND_TRIPS_KEPT_MS } from '../../../../src/lib/protocol/core/sync/slow-round-trips.js'
import { findSlowMessages, slowMessagesText } from '../../../../src/lib/tools/cluster/status/slow-messages.js'
import { HOP_MS, type Sent, SmallCluster } from '../small-cluster.js'

const DELTA_MS = 50

/** Returns a cluster that has been busy for long enough to probe every signer. */
function busyCluster(delay: (sent: Sent) => number, deltaMs = DELTA_MS): SmallCluster {
  const cluster = new SmallCluster({ n: 5, deltaMs, timeBoundMs: 10_000 })
  cluster.delay = delay
  cluster.clockErrorsMs.set(3, 5000)
  for (let i = 0; i < 8; i++) {
    cluster.submit(0, cluster.transaction([`k${i}`]))
    cluster.run(300)
  }
  return cluster
}

const reportsOf = ({ signers, now }: SmallCluster) =>
  signers.map((signer, index) => ({
    index,
    slowRoundTripMs: signer?.components.adaptiveTimeouts.slowRoundTrips.recentMs(now),
  }))

test('slow messages are reported, until a minute has passed without one', () => {
  const cluster = busyCluster(() => 80)
  assert.equal(findSlowMessages(reportsOf(cluster), DELTA_MS), { roundTripMs: 160, by: [0, 1, 2, 3, 4] })
  cluster.run(SLOW_ROUND_TRIPS_KEPT_MS + 2000)
  assert.is(findSlowMessages(reportsOf(cluster), DELTA_MS), null)
})

test('messages within the bound are not reported despite a wrong clock, and none is without the guard', () => {
  for (const cluster of [busyCluster(() => DELTA_MS), busyCluster(() => 80, 0)])
    assert.ok(reportsOf(cluster).every(({ slowRoundTripMs }) => slowRoundTripMs === null))
})

test('one signer that responds late and reports slow round trips raises no alarm', () => {
  const reports = reportsOf(busyCluster(({ from }) => (from === 4 ? 200 : HOP_MS)))
  assert.equal(
    reports.map(({ slowRoundTripMs }) => slowRoundTripMs),
    [null, null, null, null, 200 + HOP_MS],
  )
  assert.is(findSlowMessages(reports, DELTA_MS), null)
})

test('one signer cannot inflate the time, and malformed reports do not count', () => {
  const merge = (...times: unknown[]) =>
    findSlowMessages(
      times.map((slowRoundTripMs, index) => ({ index, slowRoundTripMs })),
      DELTA_MS,
    )
  assert.equal(merge(1e12, 300, undefined), { roundTripMs: 300, by: [0, 1] })
  assert.is(merge(300, '300', Number.POSITIVE_INFINITY, 2 * DELTA_MS, {}), null)
})

test('the text names the delay, the bound that remains and the way out', () => {
  const status = { deltaMs: DELTA_MS, asyncByzantineBound: 4, syncByzantineBound: 15 }
  const text = slowMessagesText({ ...status, slowMessages: { roundTripMs: 560, by: [1, 2] } })
  assert.match(text ?? '', /longer than 50 ms.* 560 ms.* only 4 may be Byzantine.*--delta well above 280/)
  assert.is(slowMessagesText({ ...status, slowMessages: null }), undefined)
})

test.run()
