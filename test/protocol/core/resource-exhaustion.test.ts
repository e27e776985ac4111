// runs in CI
/**
 * Byzantine signers cannot exhaust the memory of honest signers, cause them unbounded work, or get
 * other signers' votes dropped together with their own.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { bitmapOf } from '../../../src/lib/base/bitmap.js'
import { mergeMultiSignatures, singleSignature } from '../../../src/lib/base/bls/multi-signature.js'
import { toHex } from '../../../src/lib/base/bytes.js'
import { encodeSnapshot, snapshotAfterStateSync } from '../../../src/lib/protocol/core/journal/snapshot.js'
import { neighboursOf } from '../../../src/lib/protocol/diagnostics/batch-description.js'
import { type ArrivalView, emptyView } from '../../../src/lib/protocol/model/arrival-view.js'
import { signOrder } from '../../../src/lib/protocol/model/certificate.js'
import type { Message } from '../../../src/lib/protocol/model/message.js'
import { voteDigest } from '../../../src/lib/protocol/model/signed-statement-digests.js'
import { type Batch, makeBatch } from '../../../src/lib/protocol/model/transaction.js'
import { type VoteSet, voteSetOf } from '../../../src/lib/protocol/model/vote-set.js'
import { countSteps } from '../../count-steps.js'
import { heldMb, newId, newIds } from '../../held-memory.js'
import { longTest } from '../../long-run.js'
import { FAKE, HOP_MS, SmallCluster } from './small-cluster.js'

const NO_KEY = new Uint8Array(32)

/** Has all signers execute this many batches on one key. */
function withPast(cluster: SmallCluster, length: number): void {
  const past = Array.from({ length }, () => ({
    type: 'batch' as const,
    id: newId(),
    initiator: 0,
    isFast: true,
    keys: ['k'],
    transactions: { txIds: new Uint8Array() },
  }))
  const journal = encodeSnapshot(
    cluster.manifest.clusterId,
    snapshotAfterStateSync({ records: 0, executed: length, changes: [] }),
  )
  for (const one of cluster.signers.keys()) cluster.bases[one] = { records: 0, history: past, journal }
  for (const one of cluster.signers.keys()) cluster.crash(one)
  for (const one of cluster.signers.keys()) cluster.restart(one)
  cluster.run(1000)
}

/**
 * A batch of the last signer, and the votes of all for it. The last signer votes with this view.
 */
function votedWith(cluster: SmallCluster, view: ArrivalView): { batch: Batch; votes: VoteSet } {
  const { manifest, keys } = cluster
  const liar = manifest.n - 1
  const { bls, link } = keys[liar] ?? { bls: NO_KEY, link: NO_KEY }
  const body = { epoch: 0, initiator: liar, sequence: 0, time: 0, transactions: [cluster.transaction(['k'])] }
  const batch = makeBatch(FAKE.ed25519, manifest.clusterId, link, body)
  for (let to = 0; to < liar; to++) cluster.inject(liar, to, { type: 'have', batch, certificate: null })
  const honest = keys
    .slice(0, liar)
    .flatMap((_, signer) => cluster.recordsOf(signer, 'vote').filter(({ batchId }) => batchId === batch.id))
  assert.is(honest.length, liar)
  const all = [...honest, { view, signature: FAKE.bls.sign(bls, voteDigest(manifest, batch.id, view)) }]
  const singles = all.map((vote, signer) =>
    singleSignature(manifest.n, signer, voteDigest(manifest, batch.id, vote.view), vote.signature),
  )
  const merged = mergeMultiSignatures(FAKE.bls, singles)
  assert.ok(merged)
  return {
    batch,
    votes: voteSetOf(merged, new Map(all.map((vote) => [toHex(voteDigest(manifest, batch.id, vote.view)), vote.view]))),
  }
}

test('only one vote is kept of a signer that votes repeatedly', () => {
  const cluster = new SmallCluster({ n: 4, delay: () => undefined })
  const { id, tree } = cluster.propose(0, ['a'])
  const [liar = 1] = tree.childrenOf(0)
  for (let i = 0; i < 100; i++) {
    const entries = [{ view: { heights: new Map(), pending: newIds(10) }, signers: bitmapOf(4, [liar]) }]
    const votes = { entries, signature: new Uint8Array(96) }
    cluster.inject(liar, 0, { type: 'vote', batchId: id, votes, postponed: bitmapOf(4, []) })
  }
  assert.is(cluster.signers[0]?.components.rounds.get(id)?.views.size, 2)
})

longTest('of the values that a signer reports as final, one is kept for each batch', () => {
  const cluster = new SmallCluster({ n: 31, deltaMs: 50 })
  cluster.run(1000)
  cluster.forget()
  const before = heldMb()
  const batches = newIds(4096)
  for (let turn = 0; turn < 31; turn++) {
    for (let at = 0; at < batches.length; at += 1024) {
      const items = batches.slice(at, at + 1024).map((batchId) => ({ batchId, valueDigest: newId() }))
      cluster.signers[1]?.step({ type: 'message', now: cluster.now, from: 3, message: { type: 'finals', items } })
    }
  }
  const grown = heldMb() - before
  assert.ok(cluster.signers[1]?.wakeAt)
  assert.ok(grown < 10, `${grown} MB`)
})

longTest('only a few orders are kept that refer to history which no signer has', () => {
  const cluster = new SmallCluster({ n: 4, delay: () => undefined })
  const { batch, votes } = votedWith(cluster, { heights: new Map([['k', 1000]]), pending: [] })
  const before = heldMb()
  for (let i = 0; i < 24; i++) {
    const value = { base: new Map(), predecessors: newIds(30_000), tallies: null }
    const order = signOrder(FAKE, cluster.manifest, cluster.keys[3]?.link ?? NO_KEY, {
      batchId: batch.id,
      ballot: 0,
      value,
      proof: { type: 'votes', votes },
    })
    cluster.inject(3, 0, { type: 'order', order })
  }
  cluster.forget()
  const grown = heldMb() - before
  assert.ok(cluster.signers[0]?.wakeAt)
  assert.ok(grown < 40, `${grown} MB`)
})

longTest('with the guard on, a certificate with a vote from before a key’s whole history stops no signer', () => {
  const cluster = new SmallCluster({ n: 7, deltaMs: 50 })
  const length = 60_000
  withPast(cluster, length)
  const { batch, votes } = votedWith(cluster, emptyView())
  const steps = countSteps(() =>
    cluster.inject(6, 0, { type: 'certificate', certificate: { type: 'fast', epoch: 0, batchId: batch.id, votes } }),
  )
  assert.ok(steps < 500 * length, `${steps} steps`)
})

test('a certificate with a vote from before a key’s whole history is invalid, and stops no signer', () => {
  const cluster = new SmallCluster({ n: 7, deltaMs: 50 })
  withPast(cluster, 1100)
  const { batch, votes } = votedWith(cluster, emptyView())
  const certificate = { type: 'fast' as const, epoch: 0, batchId: batch.id, votes }
  for (const to of [0, 1, 2, 3, 4, 5]) cluster.inject(6, to, { type: 'certificate', certificate })
  const known = cluster.signers[0]?.journal.get(batch.id)
  assert.is(known?.provisional ?? known?.committed, undefined)
  assert.ok(cluster.settle(batch.id))
})

test('a vote that reaches too far back does not invalidate the votes with which it was aggregated', () => {
  const cluster = new SmallCluster({ n: 7 })
  withPast(cluster, 1100)
  let liar: number | undefined
  cluster.delay = ({ from, message }) => (from === liar && message.type === 'vote' ? undefined : HOP_MS)
  const { id, tree } = cluster.propose(0, ['k'])
  const [, parent = 0, leaf = 0] = tree.permutation
  liar = leaf
  assert.ok(tree.childrenOf(parent).includes(leaf))
  const begun = cluster.now
  cluster.run(HOP_MS)
  const signature = FAKE.bls.sign(cluster.keys[leaf]?.bls ?? NO_KEY, voteDigest(cluster.manifest, id, emptyView()))
  const votes = { entries: [{ view: emptyView(), signers: bitmapOf(7, [leaf]) }], signature }
  cluster.inject(leaf, parent, { type: 'vote', batchId: id, votes, postponed: bitmapOf(7, []) })
  assert.ok(cluster.runUntil(() => cluster.signers[0]?.journal.isExecuted(id) === true))
  assert.ok(cluster.now - begun < 20 * HOP_MS, `${cluster.now - begun} ms`)
})

longTest('batches that two Byzantine signers forward endlessly are not all checked at each execution', () => {
  // The limit on forwarded batches is off, so that they pile up at once.
  const cluster = new SmallCluster({ n: 15, rules: { chainsLimited: false } })
  cluster.delay = ({ to }) => (to === 0 ? undefined : HOP_MS)
  for (let sequence = 0; sequence < 2000; sequence++) {
    const body = { epoch: 0, initiator: 13, sequence, time: 0, transactions: [cluster.transaction(['k'])] }
    const batch = makeBatch(FAKE.ed25519, cluster.manifest.clusterId, cluster.keys[13]?.link ?? NO_KEY, body)
    cluster.signers[0]?.step({
      type: 'message',
      now: cluster.now,
      from: 14,
      message: { type: 'have', batch, certificate: null },
    })
  }
  assert.is(cluster.signers[0]?.journal.undecided.size, 2000)
  const { id } = cluster.propose(1, ['other'])
  assert.ok(cluster.runUntil(() => cluster.signers[1]?.journal.isExecuted(id) === true))
  const known = cluster.signers[1]?.journal.get(id)
  const steps = countSteps(() => {
    if (known?.committed)
      cluster.inject(1, 0, { type: 'have', batch: known.batch, certificate: known.committed.certificate })
  })
  const journal = cluster.signers[0]?.journal
  assert.ok(journal)
  assert.ok(journal.isExecuted(id))
  // Checking one batch looks up each batch that arrived before it.
  const ofOneCheck = countSteps(() => {
    for (const { batch } of journal.unexecutedBatches()) journal.logs.positionOf(batch.id)
  })
  assert.ok(steps < ofOneCheck, `${steps} steps, and ${ofOneCheck} to check the latest batch`)
})

/**
 * Signer 1 of 7, batches of signer 3 on many keys each, and correctly signed statements of signer 3
 * about them.
 */
function talkative() {
  const cluster = new SmallCluster({ n: 7, delay: () => undefined })
  const { manifest, keys } = cluster
  const { bls, link } = keys[3] ?? { bls: NO_KEY, link: NO_KEY }
  let sequence = 0
  const tell = (from: number, message: Message) =>
    cluster.signers[1]?.step({ type: 'message', now: cluster.now, from, message })
  const batchOn = (deps: string[]): string => {
    const transactions = Array.from({ length: Math.ceil(deps.length / 64) }, (_, t) =>
      cluster.transaction(deps.slice(64 * t, 64 * t + 64)),
    )
    const batch = makeBatch(FAKE.ed25519, manifest.clusterId, link, {
      epoch: 0,
      initiator: 3,
      sequence: sequence++,
      time: 0,
      transactions,
    })
    tell(4, { type: 'have', batch, certificate: null })
    return batch.id
  }
  const vote = (batchId: string, pending: string[]): VoteSet => {
    const view = { heights: new Map(), pending }
    return {
      entries: [{ view, signers: bitmapOf(7, [3]) }],
      signature: FAKE.bls.sign(bls, voteDigest(manifest, batchId, view)),
    }
  }
  const told = (batchId: string, votes: VoteSet[]) => tell(3, { type: 'shares', batchId, votes, accepts: [] })
  return { cluster, tell, batchOn, vote, told }
}

const MANY_KEYS = Array.from({ length: 1024 }, (_, key) => `k${key}`)

test('of hundreds of different votes for one batch, only as many are checked as are needed to prove the fault', () => {
  const { batchOn, vote, told } = talkative()
  const batches = Array.from({ length: 16 }, () => batchOn(MANY_KEYS))
  for (const batchId of batches) told(batchId, [vote(batchId, [])])
  const [batchId = ''] = batches
  const votes = Array.from({ length: 1024 }, () => vote(batchId, [newId()]))
  const steps = countSteps(() => {
    for (let at = 0; at < votes.length; at += 256) told(batchId, votes.slice(at, at + 256))
  })
  assert.ok(steps < 400_000, `${steps} steps`)
})

longTest('a HEARD about batches that conflict with very many others is answered at once', () => {
  const { cluster, batchOn, vote, told, tell } = talkative()
  const [batchId = ''] = Array.from({ length: 16 }, () => batchOn(MANY_KEYS))
  told(batchId, [vote(batchId, [])])
  for (const key of MANY_KEYS.slice(0, 800)) {
    const other = batchOn([key])
    told(other, [vote(other, [])])
  }
  cluster.run(1000)
  const view = { heights: new Map(), pending: [] }
  const said = Array.from({ length: 64 }, () => ({
    type: 'vote' as const,
    digest: newId(),
    view,
    signers: bitmapOf(7, [3]),
  }))
  const steps = countSteps(() =>
    tell(4, { type: 'heard', items: Array.from({ length: 16 }, () => ({ batchId, said })) }),
  )
  assert.ok(steps < 700_000, `${steps} steps`)
})

test('finding the neighbours of a batch reads none of them from the store', () => {
  const cluster = new SmallCluster({ n: 2 })
  const keys = ['a', 'b', 'c']
  const ids = Array.from({ length: 60 }, (_, i) => cluster.propose(0, keys.slice(i % 3)).id)
  assert.ok(cluster.settle(...ids))
  const journal = cluster.signers[0]?.journal
  const known = journal?.get(ids[30] ?? '')
  assert.ok(journal && known?.committed?.value)
  cluster.reads = 0
  const neighbours = neighboursOf(journal, known)
  assert.ok(neighbours.length > 12 && neighbours.includes(ids[31] ?? ''), `${neighbours.length} neighbours`)
  assert.is(cluster.reads, 0)
})

test('an INQUIRE about many batches with many keys costs hardly more than one about a single batch', () => {
  const { batchOn, tell } = talkative()
  const items = Array.from({ length: 64 }, () => ({ batchId: batchOn(MANY_KEYS), rank: 0 }))
  const steps = countSteps(() => tell(3, { type: 'inquire', items }))
  assert.ok(steps < 10 * items.length * MANY_KEYS.length, `${steps} steps`)
})

test.run()
