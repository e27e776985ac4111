// runs in CI
/** One root signer takes only its share of the others' work, memory and disk (protocol/shares.md). */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { mergeMultiSignatures, singleSignature } from '../../../../src/lib/base/bls/multi-signature.js'
import { toHex } from '../../../../src/lib/base/bytes.js'
import { present } from '../../../../src/lib/base/errors.js'
import { RootShares } from '../../../../src/lib/protocol/core/shares/root-shares.js'
import { timestampAt } from '../../../../src/lib/protocol/model/batch-time.js'
import { LIMITS } from '../../../../src/lib/protocol/model/protocol-limits.js'
import { voteDigest } from '../../../../src/lib/protocol/model/signed-statement-digests.js'
import { THRESHOLDS } from '../../../../src/lib/protocol/model/thresholds.js'
import { type Batch, makeBatch, type Transaction } from '../../../../src/lib/protocol/model/transaction.js'
import { voteSetOf } from '../../../../src/lib/protocol/model/vote-set.js'
import { BusyMachines } from '../busy-machines.js'
import { eviction } from '../membership/eviction.js'
import { FAKE, HOP_MS, SmallCluster, START_MS } from '../small-cluster.js'

const [SHARE, BATCH] = [128, 64]
const HALTED = Number.POSITIVE_INFINITY
const HONEST = [0, 1, 2]
const [real, realLimits] = [{ ...THRESHOLDS }, { ...LIMITS }]
test.before.each(() => void Object.assign(THRESHOLDS, { rootShare: SHARE }))
test.after.each(() => void Object.assign(LIMITS, realLimits))
test.after.each(() => void Object.assign(THRESHOLDS, real))

/** Signer 3 ignores its share, like a Byzantine signer or one of an earlier release. */
function withShares(costMs: number, freeBytes = Number.POSITIVE_INFINITY) {
  const rootShares = HONEST.map(() => new RootShares({ freeBytes: () => freeBytes }))
  const cluster = new SmallCluster({ n: 4, tolerance: '1/3', timeBoundMs: 10_000, batchSize: BATCH, rootShares })
  const machines = new BusyMachines(cluster, rootShares, () => costMs)
  const many = (count: number, keys: string[]) => Array.from({ length: count }, () => cluster.transaction(keys))
  const executedOf = (root: number) => (cluster.executed[1] ?? []).filter(({ batch }) => batch.initiator === root)
  return {
    ...{ cluster, machines, rootShares, many, executedOf },
    submit: (root: number, count: number, keys = [`of ${root}`]) => cluster.submitAll(root, many(count, keys)),
    ordered: (root: number) =>
      executedOf(root).reduce((sum, one) => sum + one.batch.txIds.length - one.skipped.size, 0),
    usage: (root: number, at = 1) =>
      present(rootShares[at], 'shares').usageOf(present(cluster.signers[at], 'a signer').journal, root, cluster.now),
    /** Returns a batch of signer 3, which from then on says only what the test injects. */
    forge(sequence: number, transactions: Transaction[], aheadMs = 0): Batch {
      const { manifest, keys, now } = cluster
      cluster.delay = ({ from, to }) => (from === 3 || to === 3 ? undefined : HOP_MS)
      const body = {
        epoch: 0,
        initiator: 3,
        sequence,
        ...timestampAt(manifest, START_MS + now + aheadMs),
        transactions,
      }
      return makeBatch(FAKE.ed25519, manifest.clusterId, present(keys[3], 'keys').link, body)
    },
    supply(batch: Batch, signers = HONEST): void {
      for (const signer of signers) cluster.inject(3, signer, { type: 'have', batch, certificate: null })
    },
  }
}

test('SHARE-1: a root signer that ignores its share waits for the state machine, and the others do not', () => {
  const { machines, submit, ordered } = withShares(HALTED)
  submit(3, 2 * SHARE)
  machines.run(1000)
  submit(0, 10)
  machines.run(100)
  assert.equal([ordered(3), ordered(0)], [SHARE, 10])
  machines.costMsOf = () => 0.1
  machines.run(2000)
  assert.is(ordered(3), 2 * SHARE)
})

test('SHARE-1: a receipt frees room while the commit waits for another root signer', () => {
  const { machines, submit, ordered } = withShares(0)
  machines.costMsOf = ({ initiator }) => (initiator === 3 ? HALTED : 0.1)
  submit(3, 1)
  machines.run(200)
  submit(0, 3 * SHARE)
  machines.run(3000)
  assert.is(ordered(0), 3 * SHARE)
})

test('SHARE-5: batches that wait for their sequence numbers do not become needed', () => {
  const { cluster, many, forge, supply, ordered } = withShares(HALTED)
  for (let i = 0; i < 12; i++) {
    const batch = forge(2 * i + 1, many(BATCH, [`key ${i}`]), 5000)
    supply(batch, [0])
    for (const signer of [1, 2]) cluster.inject(signer, 0, { type: 'fetch', ids: [batch.id] })
  }
  cluster.run(60_000)
  assert.is(ordered(3), SHARE)
})

test('SHARE-5: private batches that recovery makes needed gain one share for each honest signer', () => {
  const { machines, many, forge, supply, ordered, usage, submit } = withShares(0)
  machines.costMsOf = ({ initiator }) => (initiator === 3 ? 500 : 0.1)
  let mostWaiting = 0
  for (let sequence = 0; sequence < 90; sequence++) {
    supply(forge(sequence, many(BATCH, [`key ${sequence}`]), 9000), [sequence % 3])
    machines.run(sequence < 30 ? 100 : 2000)
    mostWaiting = Math.max(mostWaiting, ordered(3) - usage(3).workMs / 500)
  }
  assert.ok(ordered(3) > SHARE && mostWaiting <= 3 * SHARE, `${mostWaiting} transactions waited`)
  submit(0, 10)
  machines.run(3000)
  assert.is(ordered(0), 10)
})

test('SHARE-6: an honest root signer of slow transactions stays within half its share, unsuspected, and recovers', () => {
  const { cluster, machines, submit, ordered, usage, executedOf } = withShares(500)
  submit(0, SHARE)
  machines.run(1000)
  assert.is(ordered(0), SHARE / 2)
  machines.run(20_000)
  assert.ok(ordered(0) > SHARE / 2 && usage(0).waitingTransactions <= SHARE / 2)
  assert.is(usage(0, 0).heldBackFor, 'work')
  machines.costMsOf = () => 0.1
  machines.run(10_000)
  assert.is(ordered(0), SHARE)
  submit(0, BATCH)
  machines.run(1000)
  assert.equal([ordered(0), usage(0, 0).heldBackFor], [SHARE + BATCH, null])
  assert.equal([cluster.suspicions, executedOf(0).filter(({ value }) => value.untimely)], [[], []])
})

test('SHARE-5: an old batch passes a full share, and is decided as untimely', () => {
  const { machines, submit, ordered, executedOf } = withShares(HALTED)
  submit(3, SHARE + BATCH)
  machines.run(14_000)
  assert.is(executedOf(3).length, 2)
  machines.run(30_000)
  assert.ok(executedOf(3)[2]?.value.untimely)
  assert.is(ordered(3), SHARE)
})

test('a signer whose state machine lags admits a waiting batch on its certificate', () => {
  const { cluster, rootShares, submit, ordered } = withShares(0)
  const machines = new BusyMachines(cluster, rootShares.with(1, new RootShares()), () => 0.1)
  cluster.delay = ({ message }) => (message.type === 'have' ? undefined : HOP_MS)
  submit(0, SHARE)
  machines.run(2000)
  const { id } = cluster.propose(0, ['late'])
  cluster.runUntil(() => cluster.sentOf('certificate', id).some(({ to }) => to === 1))
  cluster.run(HOP_MS)
  assert.is(ordered(0), SHARE + 1)
  cluster.run(10_000)
  assert.equal(cluster.suspicions, [])
})

test('SHARE-5: a halted state machine does not stop the writes whose quorum needs its signer', () => {
  const { cluster, rootShares, submit, ordered } = withShares(0)
  const machines = new BusyMachines(cluster, rootShares.with(1, new RootShares()), () => 0.1)
  cluster.crash(3)
  submit(0, 3 * SHARE)
  machines.run(60_000)
  assert.equal([ordered(0), cluster.suspicions.filter(({ signer }) => signer !== 3)], [3 * SHARE, []])
})

test('a batch over the share is not downloaded again and again', () => {
  const { cluster, many, forge, supply, submit } = withShares(HALTED)
  submit(3, SHARE)
  cluster.run(500)
  for (let sequence = 2; sequence < 14; sequence++) {
    const batch = forge(sequence, many(1, []))
    cluster.inject(3, 0, { type: 'timeout', batchId: batch.id, ballot: 1, signature: new Uint8Array(96) })
    supply(batch, [0])
  }
  cluster.run(2000)
  cluster.forget()
  cluster.run(60_000)
  assert.is(cluster.sentOf('fetch').filter(({ to }) => to === 3).length, 0)
})

test('SHARE-2: behind a halted batch, even batches with receipts stay within the share of memory', () => {
  Object.assign(THRESHOLDS, { rootShareBytes: 100_000 })
  const { cluster, machines, submit, executedOf, usage } = withShares(0)
  machines.costMsOf = ({ initiator }) => (initiator === 0 ? HALTED : 0.1)
  submit(0, 1)
  for (let i = 0; i < 12; i++) {
    machines.run(5000)
    cluster.submit(3, cluster.transaction(['junk'], 'x'.repeat(30_000)))
  }
  assert.is(executedOf(3).length, 3)
  assert.is(usage(3).heldBackFor, 'memory')
})

test('SHARE-4: when the disk runs short, even the old batches of the largest writer wait', () => {
  const { cluster, machines, rootShares, submit, executedOf, ordered, usage } = withShares(0.1, 1e6)
  for (let i = 0; i < 2; i++) {
    submit(3, 1)
    machines.run(500)
    // A padded certificate counts as much as a payload.
    const record = present(cluster.recordsOf(0, 'certificate').at(-1), 'a certificate')
    for (const [signer, shares] of rootShares.entries())
      shares.onStored(present(cluster.signers[signer], 'a signer').journal, record, 6e6)
  }
  for (const root of [0, 3]) submit(root, 1)
  machines.run(40_000)
  assert.equal([usage(3).heldBackFor, executedOf(3).length, ordered(0)], ['disk', 2, 1])
  machines.run(120_000)
  assert.is(ordered(3), 3)
})

test('SHARE-8: only a batch that no honest signer would propose causes a suspicion', () => {
  const { cluster, machines, forge, supply, ordered } = withShares(0.1)
  const large = () => Array.from({ length: 4 }, () => cluster.transaction(['junk'], 'x'.repeat(261_900)))
  cluster.submitAll(0, large())
  machines.run(2000)
  assert.equal([ordered(0), cluster.suspicions], [4, []])
  supply(forge(0, large()), [1])
  assert.equal(cluster.suspicions, [
    { signer: 3, reason: 'flooding with larger batches than any honest signer proposes' },
  ])
})

/** Has batches of signer 3 committed, whose certificates each take about 60 KB of memory. */
function commitPadded(isBehindUndecided: boolean) {
  const { cluster, machines, many, forge, supply } = withShares(0.1)
  const foreign = Array.from({ length: 16 }, (_, i) => Array.from({ length: 64 }, (_, j) => `${i} ${j}`))
  cluster.submitAll(
    0,
    foreign.map((keys) => cluster.transaction(keys)),
  )
  machines.run(500)
  if (isBehindUndecided) supply(forge(0, many(1, ['k'])))
  const committed: string[] = []
  for (let i = 0; i < 10; i++) {
    const batch = forge(i + Number(isBehindUndecided), many(1, ['k']))
    supply(batch)
    const views = HONEST.flatMap((signer) => cluster.signers[signer]?.journal.get(batch.id)?.vote?.view ?? [])
    if (!views[0]) break
    views.push({
      ...views[0],
      heights: new Map([...views[0].heights, ...foreign.flat().map((key) => [key, 1] as const)]),
    })
    const signed = views.map((view) => ({ view, digest: voteDigest(cluster.manifest, batch.id, view) }))
    const signatures = signed.map(({ digest }, signer) =>
      singleSignature(4, signer, digest, FAKE.bls.sign(present(cluster.keys[signer], 'keys').bls, digest)),
    )
    const votes = voteSetOf(
      present(mergeMultiSignatures(FAKE.bls, signatures), 'four votes'),
      new Map(signed.map(({ view, digest }) => [toHex(digest), view])),
    )
    for (const signer of HONEST)
      cluster.inject(3, signer, {
        type: 'certificate',
        certificate: { type: 'fast', epoch: 0, batchId: batch.id, votes },
      })
    assert.ok(cluster.signers[1]?.journal.isDecided(batch.id))
    committed.push(batch.id)
  }
  return { cluster, committed }
}

test('SHARE-2, SHARE-8: padding counts against the share while it waits, and its voter is suspected', () => {
  Object.assign(THRESHOLDS, { rootShareBytes: 180_000 })
  const { cluster, committed } = commitPadded(true)
  assert.is(committed.length, 3)
  assert.equal([...new Set(cluster.suspicions.map(({ signer }) => signer))], [3])
})

test('decided rounds keep padded certificates only within the budget of their root signer', () => {
  Object.assign(LIMITS, { heldBytesPerSender: 220_000 })
  const { cluster, committed } = commitPadded(false)
  assert.is(committed.length, 10)
  assert.equal(
    committed.filter((batchId) => cluster.signers[1]?.components.rounds.get(batchId)),
    committed.slice(-3),
  )
})

test('SHARE-6: a reconfiguration overtakes the transactions that wait for the share', () => {
  const rootShares = [0, 1, 2, 3].map(() => new RootShares())
  // A pause would also let the reconfiguration pass, but it lasts only two seconds.
  const cluster = new SmallCluster({
    n: 5,
    tolerance: '1/3',
    timeBoundMs: 10_000,
    rootShares,
    rules: { pauses: false },
  })
  cluster.submitAll(
    0,
    Array.from({ length: SHARE }, () => cluster.transaction(['k'])),
  )
  cluster.run(1000)
  const txId = cluster.submit(0, eviction(cluster).transaction)
  assert.ok(cluster.runUntil(() => cluster.signers[1]?.journal.hasExecuted(txId) === true))
})

test.run()
