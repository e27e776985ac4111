// time limit: 300 s
/** Omissions raise a suspicion, but small shifts, distance, restarts and a backlog do not. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { ArrivalReport } from '../../../../src/lib/protocol/model/arrival-report.js'
import { HOP_MS } from '../small-cluster.js'
import {
  assertNamed,
  fairCluster,
  falsify,
  LATE,
  ODD,
  outliersOf,
  runFor,
  SECOND_US,
  shifted,
} from './outlier-fixture.js'

test('a signer is suspected if it omits what the majority had long before the end of its report', () => {
  const cluster = fairCluster({ batchSize: 1 })
  falsify(cluster, () => ({ txIds: [], timesUs: [] }), 100)
  cluster.submitAll(
    1,
    Array.from({ length: 60 }, () => cluster.transaction(['k'])),
  )
  cluster.runUntil(() => outliersOf(cluster).length >= 8)
  assertNamed(cluster, LATE)
})

test('shifts within the tolerance, or in only two of three reports, raise no suspicion', () => {
  const shifts = [() => -0.9, () => 0.9, ({ sequence }: ArrivalReport) => (sequence % 3 === 0 ? 0 : -5)]
  for (const seconds of shifts) {
    const cluster = fairCluster()
    let second = 0
    falsify(cluster, (report) => shifted(report, seconds({ ...report, sequence: second }) * SECOND_US))
    assert.equal(
      runFor(cluster, 24, (now) => {
        second = now
      }),
      [],
    )
  }
})

test('a distant signer, and a signer that restarts again and again, are not suspected', () => {
  const distant = fairCluster({ delay: ({ from, to }) => (from === ODD || to === ODD ? 300 : HOP_MS) })
  assert.equal(runFor(distant, 22), [])
  const restarting = fairCluster()
  const restart = (second: number) => {
    if (second % 3 === 1) restarting.crash(ODD)
    if (second % 3 === 2) restarting.restart(ODD)
  }
  assert.equal(runFor(restarting, 24, restart), [])
})

test('the only signer that clients reach is not suspected, although it is early by seconds', () => {
  const cluster = fairCluster({ delay: () => 100 })
  // Only four of these transactions fit into the relay window.
  const payload = 'x'.repeat(128 * 1024)
  cluster.submitAll(
    1,
    Array.from({ length: 160 }, () => cluster.transaction(['k'], payload)),
  )
  cluster.run(30_000)
  assert.ok(cluster.orderAt(0).length >= 20)
  assert.equal(cluster.suspicions, [])
})

test.run()
