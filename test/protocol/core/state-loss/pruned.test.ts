// runs in CI
/**
 * A signer that lost its disk uses state sync if the other signers have pruned. It signs nothing
 * until they have returned the statements that they hold from it, and it contradicts none of its
 * statements about pruned batches.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { Rules } from '../../../../src/lib/protocol/core/rules-that-tests-can-disable.js'
import { findCombinedEvidence } from '../../../../src/lib/simulator/find-provable-misbehaviour.js'
import { FAKE, SmallCluster } from '../small-cluster.js'

const N = 5
const LOST = N - 1

/**
 * When the signer loses its disk, every signer has pruned some batches, including batches that this
 * signer proposed.
 */
function pruned(deltaMs: number, rules: Partial<Rules> = {}): SmallCluster {
  const cluster = new SmallCluster({ n: N, deltaMs, rules, snapshotEvery: () => 4 })
  for (let i = 0; i < 30; i++) assert.ok(cluster.settle(cluster.propose(i % N, [`k${i % 3}`]).id))
  cluster.run(60_000)
  const own = (cluster.executed[0] ?? []).filter(({ batch }) => batch.initiator === LOST)
  assert.ok(own.slice(0, 4).every(({ batch }) => cluster.signers[0]?.journal.prunedBatchOf(batch.id)))
  lose(cluster, LOST)
  return cluster
}

function lose(cluster: SmallCluster, signer: number): void {
  cluster.crash(signer)
  const records = cluster.records[signer] ?? []
  records.length = 0
  cluster.bases[signer] = undefined
  cluster.executed[signer] = []
}

/**
 * Returns the accusations that follow from all records ever written, pruned or not. There should be
 * none.
 */
function accused(cluster: SmallCluster): string[] {
  const records = cluster.records.flatMap((own, signer) => own.map((record) => ({ signer, record })))
  return findCombinedEvidence(FAKE, cluster.manifest, records).map(({ type }) => type)
}

function returns(cluster: SmallCluster): boolean {
  return cluster.runUntil(() => cluster.signers[LOST]?.hasLostRecords === false, 30_000)
}

for (const deltaMs of [0, 50])
  test(`a signer that starts from a snapshot recovers and signs, with Δ = ${deltaMs}`, () => {
    const cluster = pruned(deltaMs)
    cluster.records[LOST]?.push({ type: 'loss' }, { type: 'risk' })
    cluster.restart(LOST)
    cluster.run(10_000)
    assert.ok(cluster.signers[LOST]?.unobtainableBatch, 'the others have pruned what it lacks')
    assert.ok(cluster.signers[LOST]?.hasLostRecords, 'so it does not sign')

    cluster.crash(LOST)
    cluster.beginFrom(LOST, 0)
    cluster.records[LOST]?.push({ type: 'loss' }, { type: 'risk' })
    cluster.restart(LOST)
    assert.ok(returns(cluster))
    for (let i = 0; i < 8; i++) assert.ok(cluster.settle(cluster.propose(LOST, [`k${i % 3}`]).id))
    const votes = cluster.recordsOf(LOST, 'vote').length
    assert.ok(votes >= 8, `${votes} votes`)
    assert.is(new Set(cluster.signers.map((signer) => signer?.journal.logs.orderDigest)).size, 1)
    assert.equal(accused(cluster), [])
    cluster.crash(LOST)
    cluster.restart(LOST)
    assert.ok(returns(cluster), 'it stays so')
  })

test('a signer that has completed state sync and one that cannot yet do so keep no other signer from signing after all restart', () => {
  const cluster = pruned(50)
  lose(cluster, 0)
  cluster.beginFrom(0, 1)
  for (const signer of [0, LOST]) cluster.records[signer]?.push({ type: 'loss' }, { type: 'risk' })
  for (const signer of [1, 2, 3]) cluster.crash(signer)
  for (const signer of cluster.signers.keys()) cluster.restart(signer)
  const isSure = (signer: number) => cluster.signers[signer]?.isVerifyingLog === false
  assert.ok(cluster.runUntil(() => [1, 2, 3].every(isSure), 30_000))
})

test('after state sync a signer follows without signing unless its operator accepts the loss, even though nothing reveals a loss', () => {
  const cluster = pruned(0)
  cluster.beginFrom(LOST, 0)
  cluster.restart(LOST)
  for (let i = 0; i < 4; i++) assert.ok(cluster.settle(cluster.propose(i % 3, [`k${i % 3}`]).id))
  assert.ok(cluster.signers[LOST]?.hasLostRecords)
  assert.equal(
    cluster.records[LOST]?.filter(({ type }) => type !== 'batch' && type !== 'certificate'),
    [],
  )
})

/**
 * The signer recovers and proposes batches. Returns the faults that all records together then
 * prove.
 */
function proposes(rules: Partial<Rules>): string[] {
  const cluster = pruned(0, rules)
  cluster.beginFrom(LOST, 0)
  cluster.records[LOST]?.push({ type: 'loss' }, { type: 'risk' })
  cluster.restart(LOST)
  assert.ok(returns(cluster))
  for (let i = 0; i < 4; i++) assert.ok(cluster.settle(cluster.propose(LOST, ['k0']).id))
  return accused(cluster)
}

test('a recovered signer uses sequence numbers that its pruned batches cannot have had', () => {
  assert.equal(proposes({}), [])
  // The signer skips one window of sequence numbers even without the rule.
  assert.ok(proposes({ numbersSkipped: false }).includes('double-batch'), 'without the rule it uses numbers again')
})

test.run()
