/**
 * A Byzantine signer can send valid messages by a route that no honest signer uses. That must neither
 * make the others wait for a timeout, nor get one of them blamed (ACCEPT-11, VOTE-5, VOTE-10, VOTE-11).
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { mergeMultiSignatures, singleSignature } from '../../../../src/lib/base/bls/multi-signature.js'
import { toHex } from '../../../../src/lib/base/bytes.js'
import { present } from '../../../../src/lib/base/errors.js'
import { treeOf } from '../../../../src/lib/protocol/model/aggregation-tree.js'
import { emptyView } from '../../../../src/lib/protocol/model/arrival-view.js'
import { signOrder } from '../../../../src/lib/protocol/model/certificate.js'
import type { Message } from '../../../../src/lib/protocol/model/message.js'
import { voteDigest } from '../../../../src/lib/protocol/model/signed-statement-digests.js'
import { makeBatch } from '../../../../src/lib/protocol/model/transaction.js'
import { multiSignatureOf, voteSetOf } from '../../../../src/lib/protocol/model/vote-set.js'
import { FAKE, HOP_MS, SmallCluster, type SmallClusterOptions } from '../small-cluster.js'

const [ROOT, LIAR] = [0, 3]
const HONEST = [0, 1, 2]

/** Runs until the root signer has sent an ORDER without the liar's vote, from which the liar completes a certificate. */
function completeCertificate(): { cluster: SmallCluster; id: string; message: Message } {
  const cluster = new SmallCluster({ n: 4, tolerance: '1/3', fanout: 3, signingMs: () => 4 })
  const { manifest } = cluster
  cluster.delay = ({ from }) => (from === LIAR ? undefined : HOP_MS)
  const { id } = cluster.propose(ROOT, ['k'])
  assert.ok(cluster.runUntil(() => cluster.sentOf('order', id).length > 0))
  const { proof } = present(cluster.sentOf('order', id)[0], 'an ORDER').message.order
  assert.ok(proof.type === 'votes')
  const { view } = present(proof.votes.entries[0], 'a vote')
  const digest = voteDigest(manifest, id, view)
  const own = singleSignature(4, LIAR, digest, FAKE.bls.sign(present(cluster.keys[LIAR], 'keys').bls, digest))
  const all = present(mergeMultiSignatures(FAKE.bls, [multiSignatureOf(manifest, id, proof.votes), own]), 'a sum')
  const votes = voteSetOf(all, new Map([[toHex(digest), view]]))
  return { cluster, id, message: { type: 'certificate', certificate: { type: 'fast', epoch: 0, batchId: id, votes } } }
}

/** The times cover every step of the lock round, also those in which a signer is signing. */
const DELAYS_MS = Array.from({ length: 3 * HOP_MS }, (_, i) => 2 * i)

for (const receivers of [[ROOT], [1], [1, 2], HONEST])
  test(`a certificate that a voter sends to the signers ${receivers} reaches all, and comes down the tree`, () => {
    for (const delayMs of DELAYS_MS) {
      const { cluster, id, message } = completeCertificate()
      cluster.run(delayMs)
      for (const to of receivers) cluster.inject(LIAR, to, message)
      // No timeout is as short as this, so only the messages of the round can have had an effect.
      cluster.run(8 * HOP_MS)
      const informed = cluster.sentOf('certificate', id).flatMap(({ from, to }) => (from === ROOT ? to : []))
      assert.equal([...new Set(informed)].sort(), [1, 2, 3], `after ${delayMs} ms`)
      for (const signer of HONEST) assert.equal(cluster.orderAt(signer), [id])
    }
  })

/** A tree with four levels, so that the liar can be above an honest parent without being the root signer. */
function deepCluster(more: Partial<SmallClusterOptions> = {}): SmallCluster {
  const cluster = new SmallCluster({ n: 15, fanout: 2, ...more })
  cluster.delay = ({ from, to }) => (from === LIAR || to === LIAR ? undefined : HOP_MS)
  return cluster
}

/** Returns a proposal that the liar has signed, a leaf of its tree, and the leaf's parent, which is below the liar. */
function batchOfLiar(cluster: SmallCluster, initiator: number) {
  const { manifest, keys } = cluster
  for (;;) {
    const content = { epoch: 0, initiator, sequence: 0, time: 0, transactions: [cluster.transaction(['k'])] }
    const batch = makeBatch(FAKE.ed25519, manifest.clusterId, present(keys[LIAR], 'keys').link, content)
    const tree = treeOf(batch.id, initiator, manifest)
    const child = present(tree.permutation.at(-1), 'a leaf')
    const parent = present(tree.parentOf(child), 'its parent')
    const proposal: Message = { type: 'propose', batch, reference: emptyView() }
    if (parent !== LIAR && tree.isAncestor(LIAR, parent)) return { id: batch.id, parent, child, proposal }
  }
}

function blamed(cluster: SmallCluster): number[] {
  cluster.run(3 * cluster.manifest.timing.hopTimeoutMs)
  return cluster.suspicions.flatMap(({ signer }) => (signer === LIAR ? [] : signer))
}

function hasAnswered(cluster: SmallCluster, id: string, child: number, parent: number): boolean {
  cluster.run(2 * HOP_MS)
  return cluster.sentOf('vote', id).some(({ from, to }) => from === child && to === parent)
}

test('a signer answers a proposal that was invented in the name of an honest root signer', () => {
  const cluster = deepCluster()
  const { id, parent, child, proposal } = batchOfLiar(cluster, ROOT)
  cluster.inject(LIAR, parent, proposal)
  assert.ok(hasAnswered(cluster, id, child, parent))
  assert.equal(blamed(cluster), [])
})

test('a signer answers a proposal that it knows to be invalid already', () => {
  const cluster = deepCluster({ check: () => 'invalid' })
  const { id, parent, child, proposal } = batchOfLiar(cluster, LIAR)
  for (const to of [child, parent]) cluster.inject(LIAR, to, proposal)
  assert.ok(hasAnswered(cluster, id, child, parent))
  assert.equal(blamed(cluster), [])
})

for (const isAdmitted of [false, true])
  test(`a parent ${isAdmitted ? 'blames' : 'does not blame'} its silent child if it has ${isAdmitted ? '' : 'not '}admitted the batch`, () => {
    const cluster = deepCluster()
    const { parent, child, proposal } = batchOfLiar(cluster, isAdmitted ? LIAR : ROOT)
    cluster.delay = ({ from }) => (from === LIAR || from === child ? undefined : HOP_MS)
    cluster.inject(LIAR, parent, proposal)
    assert.equal(blamed(cluster), isAdmitted ? [child] : [])
  })

test('an ORDER that a signer cannot evaluate does not get it blamed', () => {
  const cluster = new SmallCluster({ n: 7, fanout: 2 })
  const { manifest } = cluster
  // The liar collects the votes, but keeps its certificate, and claims a long history in its own vote.
  cluster.delay = ({ from, message }) => (from === LIAR && message.type !== 'propose' ? undefined : HOP_MS)
  const { id, tree } = cluster.propose(LIAR, ['k'])
  cluster.run(8 * HOP_MS)
  const { certificate } = present(cluster.recordsOf(LIAR, 'certificate')[0], 'a certificate')
  assert.ok(certificate.type === 'fast')
  const view = { heights: new Map([['k', 1000]]), pending: [] }
  const [honestView, first] = [
    present(certificate.votes.entries[0], 'a vote').view,
    present(tree.childrenOf(LIAR)[0], 'a child'),
  ]
  const views = manifest.signers.map((_, signer) => (signer === LIAR ? view : honestView))
  const digests = views.map((one) => voteDigest(manifest, id, one))
  const shares = digests.map((digest, signer) =>
    singleSignature(7, signer, digest, FAKE.bls.sign(present(cluster.keys[signer], 'keys').bls, digest)),
  )
  const byDigest = new Map(views.map((one) => [toHex(voteDigest(manifest, id, one)), one]))
  const votes = voteSetOf(present(mergeMultiSignatures(FAKE.bls, shares), 'a sum'), byDigest)
  const { value } = present(cluster.executed[LIAR]?.[0], 'the batch')
  const order = signOrder(FAKE, manifest, present(cluster.keys[LIAR], 'keys').link, {
    batchId: id,
    ballot: 0,
    value,
    proof: { type: 'votes', votes },
  })
  // A quick recovery would end the wait, but the liar can keep the recoveries busy with other batches.
  cluster.delay = ({ from, message }) => (from === LIAR || message.type === 'timeout' ? undefined : HOP_MS)
  cluster.inject(LIAR, first, { type: 'order', order })
  assert.equal(blamed(cluster), [])
  assert.ok(cluster.sentOf('order', id).some(({ from }) => from === first))
})

test.run()
