/** Blame for a missing message stops where the message stopped, and a late message clears it. */
import { encode as encodeCbor } from 'cborg'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { mergeMultiSignatures, singleSignature } from '../../../src/lib/base/bls/multi-signature.js'
import { toHex } from '../../../src/lib/base/bytes.js'
import { decodeCbor, type Plain } from '../../../src/lib/base/cbor.js'
import { present } from '../../../src/lib/base/errors.js'
import { coverageOf, findOmissions, isOmissionReport } from '../../../src/lib/inspect/faults/find-omissions.js'
import {
  OMISSION_LIMITS,
  OmissionTracker,
  PATIENCE_HOPS,
} from '../../../src/lib/protocol/diagnostics/omission-tracker.js'
import { treeOf } from '../../../src/lib/protocol/model/aggregation-tree.js'
import { emptyView } from '../../../src/lib/protocol/model/arrival-view.js'
import { LIMITS } from '../../../src/lib/protocol/model/protocol-limits.js'
import { voteDigest } from '../../../src/lib/protocol/model/signed-statement-digests.js'
import { type Batch, decodeBatch, makeBatch } from '../../../src/lib/protocol/model/transaction.js'
import { voteSetOf } from '../../../src/lib/protocol/model/vote-set.js'
import { FAKE, HOP_MS, type Sent, SmallCluster, START_MS } from '../core/small-cluster.js'

const SETTLE_MS = 10_000

function clusterWithTrackers(n = 15) {
  const cluster = new SmallCluster({ n, timeBoundMs: 600_000 })
  const trackers = cluster.signers.map((one) => {
    const signer = present(one, 'a signer')
    const [tracker, step] = [new OmissionTracker(() => signer), signer.step.bind(signer)]
    for (const other of signer.connected) tracker.recordStep({ type: 'connected', now: 0, signer: other }, [])
    signer.step = (event) => {
      const effects = step(event)
      tracker.recordStep(event, effects)
      return effects
    }
    return tracker
  })
  cluster.run(2000)
  const reports = () => trackers.map((tracker, signer) => ({ signer, duties: tracker.report(cluster.now) }))
  const omissions = (all = reports()) =>
    findOmissions(all, cluster.now).map(({ signer, duty, to }) => [signer, duty, to])
  /** Proposes a batch at signer 0, and returns one path of its tree from the root signer's child down. */
  const propose = (key = 'k') => {
    const { id, tree } = cluster.propose(0, [key])
    const [inner = 0, lower = 0, leaf = 0] = tree.permutation.slice(1)
    return { id, inner, lower, leaf }
  }
  const delayIf = (holds: (sent: Sent) => boolean, ms?: number) => {
    cluster.delay = (sent) => (holds(sent) ? ms : HOP_MS)
  }
  return { cluster, trackers, reports, omissions, propose, delayIf }
}

function badlySigned({ manifest }: SmallCluster, { bytes }: Batch): Batch {
  const fields = decodeCbor(bytes, bytes.length) as Map<string, Plain>
  return decodeBatch(manifest.clusterId, encodeCbor(fields.set('signature', new Uint8Array(64))))
}

/** Returns a batch that signer 0 signs without proposing it. */
function batchOfRoot(cluster: SmallCluster, sequence: number, aheadSeconds = 0): Batch {
  const time = Math.floor((START_MS + cluster.now) / 1000) + aheadSeconds
  const content = { epoch: 0, initiator: 0, sequence, time, transactions: [cluster.transaction([`own${sequence}`])] }
  return makeBatch(FAKE.ed25519, cluster.manifest.clusterId, present(cluster.keys[0], 'keys').link, content)
}

test('a withheld certificate is blamed on the signer that had it, and not on those below', () => {
  const { cluster, omissions, propose, delayIf } = clusterWithTrackers()
  const { inner, lower } = propose()
  delayIf(({ from, to, message }) => from === inner && to === lower && message.type === 'certificate')
  cluster.run(2 * SETTLE_MS)
  assert.equal(omissions(), [[inner, 'certificate', lower]])
})

test('an inner signer that gets the certificate late has time to pass it on', () => {
  const { cluster, omissions, propose, delayIf } = clusterWithTrackers()
  const { id, inner, lower } = propose()
  delayIf(({ from, to, message }) => from === 0 && to === inner && message.type === 'certificate')
  // The child gets the certificate from another signer's log, and then waits for its parent's copy.
  assert.ok(cluster.runUntil(() => cluster.recordsOf(lower, 'certificate').length > 0))
  cluster.run(PATIENCE_HOPS * cluster.manifest.timing.hopTimeoutMs)
  const { certificate } = present(cluster.recordsOf(0, 'certificate')[0], 'a certificate')
  cluster.inject(0, inner, { type: 'certificate', certificate })
  assert.ok(cluster.sentOf('certificate', id).some(({ from, to }) => from === inner && to === lower))
  assert.equal(omissions(), [])
})

test('a signer blames nobody for messages that may wait in its own backlog', () => {
  const { cluster, trackers, omissions, propose, delayIf } = clusterWithTrackers()
  const { inner, lower } = propose()
  const startedAt = cluster.now
  delayIf(
    ({ from, to, message }) =>
      from === inner && (to === 0 ? message.type === 'vote' : to === lower && message.type === 'certificate'),
  )
  cluster.run(3 * SETTLE_MS)
  const dutiesWithBacklogSince = (waitingSince: number) => {
    for (const tracker of trackers) tracker.recordStep({ type: 'tick', now: cluster.now, waitingSince }, [])
    return omissions().map(([, duty]) => duty)
  }
  assert.equal(dutiesWithBacklogSince(cluster.now - HOP_MS), ['answer', 'certificate'])
  assert.equal(dutiesWithBacklogSince(cluster.now - SETTLE_MS), ['answer'])
  assert.equal(dutiesWithBacklogSince(startedAt), [])
})

test('a root signer is not blamed if it got the certificate of a recovery, and the others a fast one', () => {
  const { cluster, omissions, propose, delayIf } = clusterWithTrackers(7)
  const { id: batchId } = propose()
  delayIf(({ to, message }) => (to === 0 ? message.type === 'vote' : message.type === 'certificate'))
  assert.ok(cluster.runUntil(() => cluster.recordsOf(0, 'certificate').length > 0))
  const digest = voteDigest(cluster.manifest, batchId, emptyView())
  const shares = cluster.keys.map(({ bls }, signer) => singleSignature(7, signer, digest, FAKE.bls.sign(bls, digest)))
  const sum = present(mergeMultiSignatures(FAKE.bls, shares), 'a sum')
  const votes = voteSetOf(sum, new Map([[toHex(digest), emptyView()]]))
  const from = present(cluster.sentOf('prepare')[0], 'a PREPARE').from
  assert.is.not(from, 0)
  for (const to of [1, 2, 3, 4, 5, 6])
    cluster.inject(from, to, { type: 'certificate', certificate: { type: 'fast', epoch: 0, batchId, votes } })
  cluster.run(2 * SETTLE_MS)
  assert.equal(
    omissions().filter(([, duty]) => duty === 'certificate'),
    [],
  )
})

test('a signer that got only a forged certificate from its parent need not pass one on', () => {
  const { cluster, omissions, propose, delayIf } = clusterWithTrackers()
  const { id, inner, lower } = propose()
  delayIf(({ from, to, message }) => from === inner && to === lower && message.type === 'certificate')
  cluster.runUntil(() => cluster.recordsOf(0, 'certificate').length > 0)
  const { certificate } = present(cluster.recordsOf(0, 'certificate')[0], `the certificate of ${id}`)
  assert.ok(certificate.type === 'fast')
  const votes = { ...certificate.votes, signature: new Uint8Array(96) }
  cluster.inject(inner, lower, { type: 'certificate', certificate: { ...certificate, votes } })
  cluster.run(2 * SETTLE_MS)
  assert.equal(omissions(), [])
})

test('a root signer cannot keep a signer from answering with a badly signed copy of its batch', () => {
  const { cluster, omissions, propose, delayIf } = clusterWithTrackers()
  const { id, leaf } = propose()
  const { batch } = present(cluster.signers[0]?.journal.get(id), 'the batch')
  cluster.inject(0, leaf, { type: 'propose', batch: badlySigned(cluster, batch), reference: emptyView() })
  // The signer hears of the batch again only after it has closed the round.
  delayIf(({ to, message }) => to === leaf && message.type !== 'propose', SETTLE_MS)
  cluster.run(3 * SETTLE_MS)
  assert.equal(omissions(), [])
})

test('a root signer cannot keep a signer from answering by filling its window', () => {
  const { cluster, omissions, delayIf } = clusterWithTrackers(7)
  const fillers = Array.from({ length: LIMITS.undecidedPerInitiator }, (_, i) => batchOfRoot(cluster, i))
  const batch = batchOfRoot(cluster, 0)
  const [, inner = 0, leaf = 0] = treeOf(batch.id, 0, cluster.manifest).permutation
  delayIf(({ from, to }) => from === 0 || to === 0)
  for (const filler of fillers) cluster.inject(0, leaf, { type: 'have', batch: filler, certificate: null })
  cluster.inject(0, inner, { type: 'propose', batch, reference: emptyView() })
  cluster.run(3 * SETTLE_MS)
  assert.ok(cluster.signers[leaf]?.journal.isDecided(batch.id))
  assert.equal(
    omissions().filter(([signer, , to]) => signer !== 0 && to !== 0),
    [],
  )
})

test('a root signer cannot make a signer forget that its parent has forwarded a batch', () => {
  const { cluster, omissions } = clusterWithTrackers(7)
  const batch = batchOfRoot(cluster, 0, 2)
  const [, inner = 0, leaf = 0] = treeOf(batch.id, 0, cluster.manifest).permutation
  const forward = (one: Batch) =>
    cluster.inject(0, inner, { type: 'propose', batch: badlySigned(cluster, one), reference: emptyView() })
  forward(batch)
  for (let sent = 0; sent < OMISSION_LIMITS.earlyMessages; ) {
    const filler = batchOfRoot(cluster, 1)
    if (treeOf(filler.id, 0, cluster.manifest).parentOf(leaf) !== inner) continue
    forward(filler)
    sent++
  }
  cluster.run(10 * HOP_MS)
  for (const to of [inner, leaf]) cluster.inject(0, to, { type: 'have', batch, certificate: null })
  cluster.run(3 * SETTLE_MS)
  assert.ok(cluster.settle(batch.id))
  assert.equal(
    omissions().filter(([signer]) => signer !== 0),
    [],
  )
})

test('a late answer clears the record', () => {
  const { cluster, omissions, propose, delayIf } = clusterWithTrackers()
  const { lower, leaf } = propose()
  delayIf(({ from }) => from === leaf, 2 * SETTLE_MS)
  cluster.run(SETTLE_MS)
  assert.equal(omissions(), [[leaf, 'answer', lower]])
  cluster.run(2 * SETTLE_MS)
  assert.equal(omissions(), [])
})

test('nothing is owed over a link that was down, or by a signer that was not ready', () => {
  const { cluster, reports, omissions, propose, delayIf } = clusterWithTrackers()
  const { lower, leaf } = propose()
  delayIf(({ from }) => from === leaf)
  cluster.run(SETTLE_MS)
  assert.equal(omissions(), [[leaf, 'answer', lower]])
  for (const excuse of [{ readyForMs: 1000 }, { epoch: 1 }])
    assert.equal(
      omissions(reports().map((one) => (one.signer === leaf ? { ...one, duties: { ...one.duties, ...excuse } } : one))),
      [],
    )
  assert.equal(omissions(reports().filter(({ signer }) => signer !== leaf)), [], 'without a report, that is unknown')
  cluster.cut(lower, leaf)
  cluster.join(lower, leaf)
  cluster.run(SETTLE_MS)
  assert.equal(omissions(), [])
})

test('a missing answer says whether its sender has answered a later proposal', () => {
  const { cluster, reports, propose, delayIf } = clusterWithTrackers(7)
  const resumptions = () => reports().flatMap(({ duties }) => duties.missing.map(({ hasResumed }) => hasResumed))
  propose('before')
  cluster.run(SETTLE_MS)
  const { leaf } = propose()
  delayIf(({ from, message }) => from === leaf && message.type === 'vote')
  cluster.run(SETTLE_MS)
  assert.equal(resumptions(), [false])
  delayIf(() => false)
  for (let i = 0; i < 20; i++) cluster.settle(propose(`after${i}`).id)
  cluster.run(SETTLE_MS)
  assert.equal(resumptions(), [true])
})

test('right after a pause of its process, a signer neither complains nor is liable', () => {
  const { cluster, trackers, propose, delayIf } = clusterWithTrackers()
  const { lower, leaf } = propose()
  delayIf(({ from }) => from === leaf)
  cluster.run(SETTLE_MS)
  const tracker = present(trackers[lower], 'a tracker')
  const stateAt = (afterMs: number, isStepped = true) => {
    if (isStepped) tracker.recordStep({ type: 'tick', now: cluster.now + afterMs }, [])
    const { missing, readyForMs } = tracker.report(cluster.now + afterMs)
    return [missing.length, readyForMs > 0]
  }
  assert.equal(
    [stateAt(0), stateAt(5000, false), stateAt(5000), stateAt(6000)],
    [
      [1, true],
      [0, false],
      [0, false],
      [1, true],
    ],
  )
})

test('a signer is examined once it has proposed a batch, unless it claims to have just started', () => {
  const { cluster, reports, propose } = clusterWithTrackers(4)
  propose()
  cluster.run(SETTLE_MS)
  assert.equal(coverageOf(reports(), [0, 1, 2, 3]), { batches: 1, unexamined: [1, 2, 3] })
  const excused = reports().map((one) => ({ ...one, duties: { ...one.duties, readyForMs: 1000 } }))
  assert.equal(coverageOf(excused, [0])?.unexamined, [0])
})

test('a healed partition leaves a signer examined, unless it excuses messages that never arrived', () => {
  const { cluster, reports, delayIf } = clusterWithTrackers(4)
  cluster.settle(cluster.propose(0, ['a']).id)
  delayIf(({ from, message }) => from === 1 && message.type === 'certificate')
  cluster.propose(1, ['b'])
  cluster.run(SETTLE_MS)
  for (const a of [0, 1]) for (const b of [2, 3]) cluster.cut(a, b)
  for (const a of [0, 1]) for (const b of [2, 3]) cluster.join(a, b)
  cluster.run(SETTLE_MS)
  assert.equal(coverageOf(reports(), [0, 1])?.unexamined, [1])
})

test('the tracker is bounded, and one root signer cannot displace the batches of another', () => {
  const { cluster, trackers, reports, propose } = clusterWithTrackers(4)
  const { batchesPerRoot, earlyMessages, keepMs } = OMISSION_LIMITS
  cluster.settle(cluster.propose(1, ['other']).id)
  for (let i = 0; i < 2 * batchesPerRoot.max; i++) {
    cluster.settle(propose(`k${i}`).id)
    if (i === batchesPerRoot.max + 8) cluster.run(keepMs)
  }
  const { certificate } = present(cluster.recordsOf(0, 'certificate')[0], 'a certificate')
  const tracker = present(trackers[2], 'a tracker')
  for (let i = 0; i < 10 * earlyMessages; i++) {
    const message = { type: 'certificate', certificate: { ...certificate, batchId: `${i}`.padStart(64, '0') } } as const
    tracker.recordStep({ type: 'message', now: cluster.now, from: 3, message }, [])
    assert.ok(tracker.size <= batchesPerRoot.max + 1 + earlyMessages)
  }
  assert.equal(coverageOf(reports(), [0, 1]), { batches: batchesPerRoot.max + 1, unexamined: [] })
})

test('a malformed report is recognized', () => {
  const { duties } = present(clusterWithTrackers(4).reports()[0], 'a report')
  const missing = { signer: 1, duty: 'answer', batchId: '0'.repeat(64), ageMs: 1, isCertain: true }
  assert.ok(isOmissionReport({ ...duties, missing: [missing] } as never))
  const entries = [null, { ...missing, duty: 'constructor' }, { ...missing, ageMs: -9e15 }, { ...missing, batchId: 1 }]
  for (const bad of [
    { held: null },
    { roots: [null] },
    { readyForMs: '1' },
    { missing: Array(100_000).fill(missing) },
    ...entries.map((one) => ({ missing: [one] })),
  ])
    assert.not.ok(isOmissionReport({ ...duties, ...bad } as never), JSON.stringify(bad).slice(0, 200))
})

test.run()
