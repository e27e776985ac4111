/** Signer 0 holds a contested lock, and hears nothing but the reports that a test hands it. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { valueDigest } from '../../../../src/lib/protocol/model/signed-statement-digests.js'
import { HOP_MS, SmallCluster } from '../small-cluster.js'

const sendSync = (cluster: SmallCluster, executed: number) =>
  cluster.inject(3, 0, { type: 'sync', from: 0, executed, digest: '0'.repeat(64) })

/** Five signers tolerate two faults. `during` runs after the reports, while the poll is open. */
function isFinalWith(down: number[], reporters: number[], during?: (cluster: SmallCluster) => void, digest?: string) {
  const cluster = new SmallCluster({ n: 5, deltaMs: 50, rules: { shortWaits: false, measuredWaits: false } })
  assert.ok(cluster.settle(cluster.propose(1, ['pruned']).id))
  cluster.signers[0]?.journal.prune(1)
  cluster.delay = ({ to, message }) =>
    to === 0 && ['certificate', 'finals', 'page', 'have', 'promise', 'order'].includes(message.type)
      ? undefined
      : HOP_MS
  const { id: batchId } = cluster.propose(1, ['k'])
  assert.ok(cluster.runUntil(() => cluster.sentOf('notice', batchId).some(({ from }) => from === 0)))
  cluster.delay = () => undefined
  const executed = cluster.executed[1]?.[1]
  assert.ok(executed)
  cluster.inject(1, 0, { type: 'certificate', certificate: executed.certificate })
  for (const signer of down) cluster.crash(signer)
  if (!down.includes(3)) sendSync(cluster, 0)
  cluster.forget()
  assert.ok(cluster.runUntil(() => cluster.sentOf('timeout').some(({ from }) => from === 0)))
  const items = [{ batchId, valueDigest: digest ?? valueDigest(cluster.manifest.clusterId, executed.value) }]
  for (const from of reporters) cluster.inject(from, 0, { type: 'finals', items })
  during?.(cluster)
  return cluster.runUntil(() => cluster.orderAt(0).includes(batchId), 2 * cluster.manifest.timing.recoveryTimeoutMs)
}

test('a signer that is down stands in for one report', () => {
  assert.equal([isFinalWith([4], [1, 2]), isFinalWith([4], [1]), isFinalWith([], [1, 2])], [true, false, false])
})

test('reports of another value do not count', () => {
  assert.not.ok(isFinalWith([4], [1, 2], undefined, 'f'.repeat(64)))
})

test('a signer that is cut off from a quorum counts only one signer as down', () => {
  assert.equal(
    [isFinalWith([3, 4], [1]), isFinalWith([2, 3, 4], [1]), isFinalWith([3, 4], [1, 2])],
    [false, false, true],
  )
})

test('a signer that returns, crashes or restarts during the poll does not count', () => {
  const restart = (cluster: SmallCluster): void => {
    cluster.crash(2)
    cluster.restart(2)
  }
  assert.not.ok(isFinalWith([4], [1, 2], (cluster) => cluster.restart(4)))
  assert.not.ok(isFinalWith([4], [1, 2], (cluster) => cluster.crash(2)))
  assert.not.ok(isFinalWith([4], [1, 2], restart))
})

test('a signer that still lacks pruned batches late in the poll stands in for one report', () => {
  const whenAsked = (executed: number) => (cluster: SmallCluster) => {
    cluster.run(cluster.manifest.timing.recoveryTimeoutMs / 2 - 1)
    cluster.forget()
    assert.ok(cluster.runUntil(() => cluster.sentOf('sync').some(({ from, to }) => from === 0 && to === 3), 2))
    sendSync(cluster, executed)
  }
  assert.ok(isFinalWith([4], [1], whenAsked(0)))
  assert.not.ok(isFinalWith([4], [3], whenAsked(0)), 'it does not count twice')
  assert.not.ok(isFinalWith([4], [1], whenAsked(1)), 'it has caught up')
  assert.not.ok(
    isFinalWith([4], [1], (cluster) => sendSync(cluster, 0)),
    'it lagged only at first',
  )
  const thenAlso = (next: (cluster: SmallCluster) => void) => (cluster: SmallCluster) => {
    whenAsked(0)(cluster)
    next(cluster)
  }
  const reconnect = (cluster: SmallCluster) => {
    cluster.cut(0, 3)
    cluster.join(0, 3)
  }
  const lagAgain = (cluster: SmallCluster) => {
    reconnect(cluster)
    sendSync(cluster, 0)
  }
  const endings = [reconnect, (cluster: SmallCluster) => sendSync(cluster, 1), lagAgain]
  assert.equal(
    endings.map((next) => isFinalWith([4], [1], thenAlso(next))),
    [false, false, true],
    'only the latest SYNC on the latest connection counts',
  )
})

test('a report begins a poll while the recovery timer has backed off', () => {
  const reportLate = (cluster: SmallCluster): void => {
    const { clusterId, timing } = cluster.manifest
    const executed = cluster.executed[1]?.[1]
    assert.ok(executed)
    for (let attempt = 0; attempt < 4; attempt++) {
      cluster.forget()
      assert.ok(cluster.runUntil(() => cluster.sentOf('timeout').some(({ from }) => from === 0), 600_000))
    }
    // The poll of the last timeout ends without reports.
    cluster.run(2 * timing.recoveryTimeoutMs)
    const items = [{ batchId: executed.batch.id, valueDigest: valueDigest(clusterId, executed.value) }]
    for (const from of [1, 2]) cluster.inject(from, 0, { type: 'finals', items })
  }
  assert.ok(isFinalWith([4], [], reportLate))
})

test.run()
