// runs in CI
/** Missing numbers count against a root signer's window, and hold up no honest signer (protocol/shares.md). */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { mergeMultiSignatures, singleSignature } from '../../../../src/lib/base/bls/multi-signature.js'
import { toHex } from '../../../../src/lib/base/bytes.js'
import { present } from '../../../../src/lib/base/errors.js'
import { decodeSnapshot, encodeSnapshot } from '../../../../src/lib/protocol/core/journal/snapshot.js'
import { RootShares } from '../../../../src/lib/protocol/core/shares/root-shares.js'
import { maxUnexecutedPerRoot } from '../../../../src/lib/protocol/model/cluster-size-limits.js'
import { voteDigest } from '../../../../src/lib/protocol/model/signed-statement-digests.js'
import { type Batch, makeBatch } from '../../../../src/lib/protocol/model/transaction.js'
import { voteSetOf } from '../../../../src/lib/protocol/model/vote-set.js'
import { FAKE, HOP_MS, SmallCluster, type SmallClusterOptions } from '../small-cluster.js'

const range = (from: number, to: number): number[] => Array.from({ length: to - from }, (_, i) => from + i)

function withShares(n: number, options: Partial<SmallClusterOptions> = {}): SmallCluster {
  const rootShares = range(0, n).map(() => new RootShares())
  return new SmallCluster({ n, tolerance: '1/3', fanout: n - 1, rootShares, ...options })
}

function forgeIn(cluster: SmallCluster, initiator: number, sequence: number, key = `${initiator} ${sequence}`): Batch {
  return makeBatch(FAKE.ed25519, cluster.manifest.clusterId, present(cluster.keys[initiator], 'keys').link, {
    ...{ epoch: 0, initiator, sequence, time: 0 },
    transactions: [cluster.transaction([key])],
  })
}

/** Returns a cluster whose signers pass on nothing, so that every batch stays private. */
function isolated(n: number, options: Partial<SmallClusterOptions> = {}) {
  const cluster = withShares(n, options)
  const { manifest, keys } = cluster
  // Unanswered probes would lengthen the wait for lower numbers.
  cluster.delay = ({ message }) => (message.type === 'heads-request' || message.type === 'heads' ? HOP_MS : undefined)
  const forge = (initiator: number, sequence: number, key?: string): Batch => forgeIn(cluster, initiator, sequence, key)
  /** Returns whether the signer admits the batch. */
  const offer = (batch: Batch, to = 0): boolean => {
    cluster.inject(batch.initiator, to, { type: 'have', batch, certificate: null })
    if (!cluster.signers[to]?.journal.hasArrived(batch.id)) cluster.run(manifest.timing.sequenceWaitMs)
    return cluster.signers[to]?.journal.hasArrived(batch.id) === true
  }
  /** Gives signer 0 a fast certificate that agrees with its own vote. */
  const certify = ({ id: batchId }: Batch): void => {
    const { view } = present(cluster.signers[0]?.journal.get(batchId)?.vote, 'a vote')
    const digest = voteDigest(manifest, batchId, view)
    const signatures = keys.map(({ bls }, signer) => singleSignature(n, signer, digest, FAKE.bls.sign(bls, digest)))
    const merged = present(mergeMultiSignatures(FAKE.bls, signatures), 'the votes')
    const votes = voteSetOf(merged, new Map([[toHex(digest), view]]))
    cluster.inject(1, 0, { type: 'certificate', certificate: { type: 'fast', epoch: 0, batchId, votes } })
  }
  const admitted = (root: number, numbers: readonly number[]): number[] =>
    numbers.filter((sequence) => offer(forge(root, sequence)))
  return { cluster, forge, offer, certify, admitted }
}

for (const [missingNumbersCounted, stock] of [
  [true, 8],
  [false, 60],
] as const)
  test(`SHARE-10: a root signer deals ${stock} of 60 batches ${missingNumbersCounted ? 'with' : 'without'} the window`, () => {
    const { forge, offer } = isolated(7, { rules: { missingNumbersCounted } })
    assert.is(range(0, 60).filter((sequence) => offer(forge(6, sequence), sequence % 4)).length, stock)
  })

test('SHARE-10: descending numbers gain nothing', () => {
  const { admitted } = isolated(7)
  assert.equal(admitted(6, range(0, 20).reverse()), range(0, 8).reverse())
})

test('SHARE-10: a certified batch does not hide the missing numbers below it', () => {
  const { forge, offer, certify, admitted } = isolated(7)
  const batch = forge(6, 7)
  assert.ok(offer(batch))
  certify(batch)
  assert.equal(admitted(6, range(8, 20)), [8])
})

test('SHARE-11: repeated numbers gain nothing at one signer', () => {
  const { forge, offer, certify, admitted } = isolated(7)
  assert.is(admitted(4, Array(20).fill(0)).length, 8)
  const eachRepeated = range(0, 8).flatMap((sequence) => Array<number>(8).fill(sequence))
  assert.is(admitted(5, eachRepeated.reverse()).length, 8)
  for (const batch of range(0, 20).map((sequence) => forge(6, sequence))) {
    assert.ok(offer(batch))
    certify(batch)
  }
  assert.is(admitted(6, range(0, 20).reverse()).length, 8)
})

test('SHARE-10: committed batches leave room for the missing ones', () => {
  const { cluster, forge, offer, certify } = isolated(31)
  assert.ok(offer(forge(30, 0, 'k')))
  for (const sequence of range(4, maxUnexecutedPerRoot(cluster.manifest) + 4)) {
    const batch = forge(30, sequence, 'k')
    if (offer(batch)) certify(batch)
  }
  assert.ok(range(1, 3).every((sequence) => offer(forge(30, sequence))))
})

/** Returns the virtual time of some writes whose quorum needs a signer that has just come back. */
function writesAfterReturn(
  missingNumbersCounted: boolean,
  missed: number,
  bringBack: (cluster: SmallCluster) => void,
): number[] {
  const cluster = withShares(4, { rules: { missingNumbersCounted } })
  const write = (root: number): number => {
    const start = cluster.now
    const txId = cluster.submit(root, cluster.transaction([`${root} ${start}`]))
    assert.ok(cluster.runUntil(() => cluster.signers[root]?.journal.hasExecuted(txId) === true))
    return cluster.now - start
  }
  cluster.crash(3)
  for (let i = 0; i < missed; i++) for (const root of [0, 1]) write(root)
  cluster.run(10 * HOP_MS)
  bringBack(cluster)
  cluster.crash(2)
  const times = [0, 1, 0, 1, 0, 1].map(write)
  assert.equal(cluster.suspicions, [])
  return times
}

function restart(cluster: SmallCluster): void {
  cluster.restart(3)
}

function restartWithoutLogs(cluster: SmallCluster): void {
  cluster.delay = ({ message }) => (['page', 'fetch-sequence'].includes(message.type) ? undefined : HOP_MS)
  cluster.restart(3)
}

function startFromSnapshot(cluster: SmallCluster, signer = 3, source = 0): void {
  cluster.beginFrom(signer, source)
  const base = present(cluster.bases[signer], 'a snapshot')
  const snapshot = decodeSnapshot(cluster.manifest.clusterId, base.journal)
  base.journal = encodeSnapshot(cluster.manifest.clusterId, { ...snapshot, isIntact: true })
  cluster.restart(signer)
}

for (const [how, missed, bringBack] of [
  ['returns after 20 batches', 10, restart],
  ['is slow to catch up on 60 batches', 30, restartWithoutLogs],
  ['returns after 160 batches', 80, restart],
  ['starts from a snapshot', 20, startFromSnapshot],
] as const)
  test(`SHARE-12: the window does not delay a signer that ${how}`, () => {
    assert.equal(writesAfterReturn(true, missed, bringBack), writesAfterReturn(false, missed, bringBack))
  })

/** Lets a signer lose its store and recover from a snapshot, so that it skips 2⁴⁰ numbers (LOSS-21). */
function loseStore(cluster: SmallCluster, signer: number): void {
  assert.ok(cluster.settle(cluster.propose(signer, ['before']).id))
  cluster.crash(signer)
  cluster.beginFrom(signer, 0)
  cluster.records[signer]?.push({ type: 'loss' }, { type: 'risk' })
  cluster.restart(signer)
  assert.ok(cluster.runUntil(() => cluster.signers[signer]?.hasLostRecords === false))
  assert.ok(present(cluster.signers[signer], 'the signer').journal.nextSequence(signer) > 2 ** 40)
}

/** Returns the virtual time until a signer that has just lost its store has executed four writes of its clients. */
function writesAfterLoss(missingNumbersCounted: boolean, down: readonly number[]): number {
  const cluster = withShares(7, { batchSize: 1, entersEpochs: true, rules: { missingNumbersCounted } })
  loseStore(cluster, 4)
  for (const signer of down) cluster.crash(signer)
  // Private batches of an attacker must not make a difference either.
  for (const to of missingNumbersCounted ? range(0, 5) : [])
    for (const sequence of range(100 + 20 * to, 108 + 20 * to))
      cluster.inject(6, to, { type: 'have', batch: forgeIn(cluster, 6, sequence), certificate: null })
  const start = cluster.now
  const txIds = range(0, 4).map((i) => cluster.submit(4, cluster.transaction([`k${i}`])))
  assert.ok(cluster.runUntil(() => txIds.every((txId) => cluster.signers[4]?.journal.hasExecuted(txId)), 10_000))
  return cluster.now - start
}

for (const down of [[6], [5, 6]])
  test(`the window does not delay a root signer that has skipped numbers, with ${down.length} of seven down`, () => {
    assert.is(writesAfterLoss(true, down), writesAfterLoss(false, down))
  })

test('SHARE-12: the window does not delay a signer whose snapshot has overtaken an undecided batch', () => {
  const { cluster, forge, offer, certify, admitted } = isolated(4)
  cluster.delay = () => HOP_MS
  assert.ok(cluster.settle(cluster.propose(1, ['k']).id))
  cluster.delay = ({ message }) => (message.type === 'heads-request' || message.type === 'heads' ? HOP_MS : undefined)
  cluster.crash(0)
  startFromSnapshot(cluster, 0, 1)
  // The snapshot stands for all numbers up to 99, except this one.
  const straggler = forge(3, 50)
  assert.ok(offer(straggler))
  certify(straggler)
  const next = forge(3, 100)
  assert.ok(offer(next))
  certify(next)
  assert.equal(admitted(3, range(101, 105)), range(101, 105))
})

test.run()
