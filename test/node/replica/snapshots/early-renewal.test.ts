/** A request for a snapshot starts a renewal only if that drops much history, and only rarely. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { EarlyRenewal } from '../../../../src/lib/node/replica/snapshots/early-renewal.js'
import type { Journal } from '../../../../src/lib/protocol/core/journal/journal.js'
import { SmallCluster, START_MS } from '../../../protocol/core/small-cluster.js'

const MIB = 2 ** 20
const DAY_SECONDS = 86_400

/** Five signers in epoch 1. Only the first `upgraded` of them know early renewals. */
function setUp(historyMiB: number, keptMiB: number, upgraded = 5) {
  const time = () => Math.floor((START_MS + cluster.now) / 1000)
  const journalOf = (signer: number) => cluster.signers[signer]?.journal as Journal
  const newPolicy = (_: unknown, signer: number) =>
    new EarlyRenewal({
      signer: {
        get journal() {
          return journalOf(signer)
        },
        get timeMs() {
          return 1000 * time()
        },
      },
      now: () => cluster.now,
      historyBytes: (cutOff) => MIB * (cutOff === undefined ? historyMiB : keptMiB),
    })
  const policies: EarlyRenewal[] = Array.from({ length: upgraded }, newPolicy)
  const earlyRenewal = (signer: number) => policies[signer]
  const cluster: SmallCluster = new SmallCluster({
    n: 5,
    retentionSeconds: DAY_SECONDS,
    timeBoundMs: 5000,
    earlyRenewal,
  })
  const run = () => {
    cluster.run(3000)
    if (journalOf(0).closingReconfiguration) cluster.restartEach()
    cluster.run(1000)
  }
  const write = () => {
    const txId = cluster.submit(0, cluster.transaction(['k'], '', { expiry: time() + 60 }), time())
    run()
    return journalOf(0).hasExecuted(txId)
  }
  /** Whether signer 1 approves a cut-off time that a Byzantine signer requests. */
  const approves = (cutOff: number) => {
    cluster.inject(4, 1, { type: 'renewal-request', epoch: journalOf(1).manifest.epoch, time: cutOff })
    run()
    return cluster.sentOf('renewal-approval').some(({ to, message }) => to === 4 && message.time === cutOff)
  }
  write()
  assert.ok(write())
  const request = (signer: number) => policies[signer]?.onSnapshotRequest()
  return { request, run, write, approves, time, journal: () => journalOf(0) }
}

test('a history that is mostly expired is dropped by one renewal, which nobody can repeat soon', () => {
  const { request, run, write, approves, time, journal } = setUp(100, 10)
  assert.ok(request(0) && request(1))
  run()
  assert.is(journal().manifest.epoch, 2)
  assert.ok(journal().epochs.renewedAt > time() - 20)
  assert.ok(write())
  assert.equal([request(0), request(2), approves(time() - 6)], [false, false, false])
})

test('a small or mostly unexpired history causes no renewal', () => {
  for (const { request, approves, time } of [setUp(1, 0), setUp(100, 70)])
    assert.equal([request(0), approves(time() - 10)], [false, false])
})

test('an early cut-off time is recent, and not after the latest execution time', () => {
  const { approves, journal } = setUp(100, 10)
  const latest = Math.floor(journal().logs.latestTimeMs / 1000)
  assert.equal([latest + 1, latest - 3600, latest].map(approves), [false, false, true])
})

test('if older signers do not approve, commits go on and the snapshot is served', () => {
  const { request, write, journal } = setUp(100, 10, 3)
  assert.ok(request(0))
  for (let i = 0; i < 3; i++) assert.ok(write())
  assert.equal([request(0), journal().manifest.epoch], [false, 1])
})

test.run()
