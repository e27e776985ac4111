// runs in CI
/**
 * A quorum resumes service although one of its signers is far behind and another signer is dead
 * (protocol/waiting.md). Signer 0 is behind, and signer 4 dies.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { change } from './membership/eviction.js'
import { HOP_MS, type Sent, SmallCluster } from './small-cluster.js'

const CURRENT = [1, 2, 3]
const LONG_MS = 12_000

function withoutSignerZero(batches = 2, deltaMs = 50): SmallCluster {
  const cluster = new SmallCluster({ n: 5, deltaMs })
  cluster.crash(0)
  for (let i = 0; i < batches; i++) assert.ok(cluster.settle(cluster.propose(1, ['k']).id))
  return cluster
}

function dropping(isLost: (sent: Sent) => boolean): SmallCluster['delay'] {
  return (sent) => (isLost(sent) ? undefined : HOP_MS)
}

function endEpoch(cluster: SmallCluster, version: 1 | 2 = 2): void {
  cluster.submit(1, change(cluster, { type: 'renew', time: 1 }, cluster.manifest, version).transaction)
}

function inNextEpoch(cluster: SmallCluster): number[] {
  return CURRENT.filter((signer) => cluster.recordsOf(signer, 'epoch').length > 0)
}

function verifying(cluster: SmallCluster): number[] {
  return CURRENT.filter((signer) => cluster.signers[signer]?.isVerifyingLog)
}

/** Ends the epoch. The `dead` signers die before they report that they have executed its end. */
function dieAtEpochEnd(dead: number[], version: 1 | 2): SmallCluster {
  const cluster = withoutSignerZero()
  cluster.delay = dropping(({ from, message }) => dead.includes(from) && message.type === 'finals')
  endEpoch(cluster, version)
  assert.ok(cluster.runUntil(() => CURRENT.every((signer) => cluster.signers[signer]?.journal.closingReconfiguration)))
  for (const signer of dead) cluster.crash(signer)
  cluster.run(LONG_MS)
  return cluster
}

test('more than f_s signers that have executed a fence enter the next epoch without a quorum', () => {
  assert.equal(inNextEpoch(dieAtEpochEnd([4], 2)), CURRENT)
})

test('f_s signers do not enter the next epoch', () => {
  assert.equal(inNextEpoch(dieAtEpochEnd([3, 4], 2)), [])
  assert.equal(inNextEpoch(dieAtEpochEnd([3, 4], 1)), [])
})

test('without a fence, the epoch ends without a dead signer, but waits for a connected one', () => {
  const cluster = withoutSignerZero()
  cluster.delay = dropping(({ from, to, message }) => to === 0 || (from === 4 && message.type === 'finals'))
  cluster.restart(0)
  endEpoch(cluster, 1)
  cluster.run(LONG_MS)
  assert.equal(inNextEpoch(cluster), [])
  cluster.crash(4)
  cluster.run(LONG_MS)
  assert.equal(inNextEpoch(cluster), CURRENT)
})

test('an evicted signer stays in its epoch until a quorum has executed the fence', () => {
  const cluster = withoutSignerZero()
  cluster.delay = dropping(({ from, message }) => from === 4 && message.type === 'finals')
  const publicKey = cluster.manifest.signers[3]?.publicKey ?? new Uint8Array()
  cluster.submit(1, change(cluster, { type: 'evict', publicKey }, cluster.manifest, 2).transaction)
  cluster.run(LONG_MS)
  assert.equal(inNextEpoch(cluster), [1, 2])
})

test('without the guard, an evicted signer stays too, and leaves once a quorum has reported', () => {
  for (const isReported of [false, true]) {
    const cluster = withoutSignerZero(2, 0)
    cluster.delay = dropping(({ from, message }) => from === 4 && message.type === 'finals' && !isReported)
    const publicKey = cluster.manifest.signers[3]?.publicKey ?? new Uint8Array()
    cluster.submit(1, change(cluster, { type: 'evict', publicKey }, cluster.manifest, 2).transaction)
    cluster.run(LONG_MS)
    assert.equal(inNextEpoch(cluster), isReported ? CURRENT : [1, 2])
  }
})

for (const deltaMs of [0, 50])
  test(`with Δ = ${deltaMs}, an evicted signer without reports leaves once more than f_s signers have moved on`, () => {
    const cluster = withoutSignerZero(2, deltaMs)
    cluster.delay = dropping(({ to, message }) => to === 3 && message.type === 'finals')
    const publicKey = cluster.manifest.signers[3]?.publicKey ?? new Uint8Array()
    cluster.submit(1, change(cluster, { type: 'evict', publicKey }, cluster.manifest, 2).transaction)
    assert.ok(cluster.runUntil(() => cluster.signers[3]?.journal.closingReconfiguration !== undefined))
    const certificate = cluster.recordsOf(1, 'certificate')[0]?.certificate
    assert.ok(certificate)
    const hasLeftAfter = [1, 2, 4].map((from) => {
      cluster.inject(from, 3, { type: 'certificate', certificate: { ...certificate, epoch: 1 } })
      cluster.run(LONG_MS)
      return inNextEpoch(cluster).includes(3)
    })
    assert.equal(hasLeftAfter, [false, false, true])
  })

for (const keys of [['k'], []])
  test(`a signer that has executed a batch on ${keys.length} keys without a vote completes the ballot of the others`, () => {
    const cluster = new SmallCluster({ n: 5, deltaMs: 50, signingMs: (signer) => (signer === 0 ? 60_000 : 0) })
    cluster.run(1000)
    cluster.delay = dropping(({ from, message }) => from === 0 || message.type === 'certificate')
    const { id } = cluster.propose(4, keys)
    assert.ok(cluster.runUntil(() => cluster.orderAt(4).includes(id)))
    for (const certificate of cluster.recordsOf(4, 'certificate')) cluster.inject(4, 0, certificate)
    assert.ok(cluster.runUntil(() => cluster.orderAt(0).includes(id)))
    cluster.crash(4)
    cluster.delay = dropping(({ from, to }) => from === 0 || to === 0)
    assert.ok(cluster.runUntil(() => CURRENT.every((signer) => cluster.recordsOf(signer, 'promise').length > 0)))
    assert.equal(cluster.recordsOf(0, 'vote'), [])
    cluster.delay = () => HOP_MS
    assert.ok(cluster.runUntil(() => CURRENT.every((signer) => cluster.orderAt(signer).includes(id)), 200_000))
    assert.is(cluster.recordsOf(0, 'vote').length, 1)
    assert.equal(
      cluster.done.filter(({ effect }) => effect.type === 'accuse'),
      [],
    )
  })

test('a signer that was away while a fence was decided completes its closing certificate', () => {
  // Without the guard, no NOTICE mentions the fence.
  const cluster = withoutSignerZero(2, 0)
  cluster.delay = dropping(
    ({ from, to, message }) => (from === 4 || to === 4) && message.type === 'executed' && message.fence !== null,
  )
  endEpoch(cluster)
  cluster.run(LONG_MS)
  cluster.crash(4)
  assert.equal(inNextEpoch(cluster), [])
  cluster.restart(0)
  assert.ok(cluster.runUntil(() => inNextEpoch(cluster).length === CURRENT.length))
})

/** Crashes all signers, and starts these. */
function outage(cluster: SmallCluster, returning: number[]): void {
  for (const signer of [1, 2, 3, 4]) cluster.crash(signer)
  for (const signer of returning) cluster.restart(signer)
}

test('after an outage, logs are verified without a signer that waits for a snapshot', () => {
  const cluster = withoutSignerZero()
  outage(cluster, CURRENT)
  assert.equal(verifying(cluster), CURRENT)
  assert.ok(cluster.runUntil(() => verifying(cluster).length === 0))
})

test('a signer that is far behind does not make the others check their whole history again', () => {
  // With this many missing batches, a comparison is abandoned.
  const batches = 256
  const cluster = withoutSignerZero(batches)
  // The certificates of unsettled batches are always compared (RESTART-19).
  cluster.run(LONG_MS)
  cluster.delay = dropping(({ to, message }) => to === 0 && ['page', 'have'].includes(message.type))
  outage(cluster, [0, ...CURRENT])
  cluster.reads = 0
  assert.ok(cluster.runUntil(() => verifying(cluster).length === 0))
  assert.ok(cluster.reads < batches, `${cluster.reads} records were read`)
})

test('fewer than f_s other signers never verify a log', () => {
  const cluster = withoutSignerZero()
  outage(cluster, [1, 2])
  cluster.run(LONG_MS)
  assert.equal(verifying(cluster), [1, 2])
})

test('f_s other signers verify a log only if at most n − q signers contradict it', () => {
  for (const contradicting of [[4], [0, 4]]) {
    const cluster = withoutSignerZero()
    outage(cluster, CURRENT)
    for (const from of contradicting) {
      cluster.join(1, from)
      cluster.inject(from, 1, { type: 'logs', whole: null })
      cluster.inject(from, 1, { type: 'heads', heads: new Map([['k', { height: 2, head: 'f'.repeat(64) }]]) })
    }
    cluster.run(LONG_MS)
    assert.equal(verifying(cluster), contradicting.length > 1 ? [1] : [])
  }
})

test.run()
