// runs in CI
/** A Byzantine signer in the ballot's tree can delay the ballot, but cannot stop or falsify it. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { bitmapOf, hasBit } from '../../../../src/lib/base/bitmap.js'
import { toHex, utf8 } from '../../../../src/lib/base/bytes.js'
import { promiseOf, sumOf } from '../../../../src/lib/protocol/core/recovery/add-up-responses.js'
import { emptyView } from '../../../../src/lib/protocol/model/arrival-view.js'
import type { Message, SignedPromise } from '../../../../src/lib/protocol/model/message.js'
import { promisesThatFit } from '../../../../src/lib/protocol/model/promise-size-limits.js'
import { LIMITS } from '../../../../src/lib/protocol/model/protocol-limits.js'
import type { ResponseSum } from '../../../../src/lib/protocol/model/response-sums.js'
import { promiseDigest, voteDigest } from '../../../../src/lib/protocol/model/signed-statement-digests.js'
import { FAKE, HOP_MS } from '../small-cluster.js'
import { type AbandonedBatch, abandonedBatch, decidingBallot, N } from './abandoned-batch.js'

/** A well-formed signature that is valid for no statement of the protocol. */
const WRONG = FAKE.bls.sign(new Uint8Array(32).fill(1), utf8('wrong'))

/** Runs until `sender` sends its sums of a phase, loses that message and returns its first sum. */
function intercept({ cluster }: AbandonedBatch, sender: number, phase: ResponseSum['type']) {
  const isWanted = (from: number, message: Message) =>
    from === sender && message.type === 'sums' && message.phase === phase
  cluster.delay = ({ from, message }) => (isWanted(from, message) ? undefined : HOP_MS)
  const find = () => cluster.sentOf('sums').find(({ from, message }) => isWanted(from, message))
  assert.ok(cluster.runUntil(() => find() !== undefined))
  const sent = find()
  const sum = sent?.message.sums[0]
  if (!sent || !sum) throw new Error('no sum was sent')
  return { sum, send: (...sums: ResponseSum[]) => cluster.inject(sender, sent.to, { ...sent.message, sums }) }
}

/** Returns the sum of one signer's promise with any arrival view. */
function promiseFor(
  { cluster, id }: AbandonedBatch,
  signer: number,
  pending: string[],
): ResponseSum & { type: 'promise' } {
  const { manifest } = cluster
  const sign = (digest: Uint8Array) => FAKE.bls.sign(cluster.keys[signer]?.bls ?? new Uint8Array(), digest)
  const view = { ...emptyView(), pending }
  const vote = voteDigest(manifest, id, view)
  const signature = sign(promiseDigest(manifest, id, 1, { voteDigest: toHex(vote), accepted: null, blockers: [] }))
  return { type: 'promise', signers: bitmapOf(N, [signer]), view, voteSignature: sign(vote), accepted: null, signature }
}

const manyIds = (count: number, first = 0) =>
  Array.from({ length: count }, (_, i) => (first + i).toString(16).padStart(64, '0'))

for (const phase of ['timeout', 'promise', 'accept'] as const)
  test(`a forged sum of ${phase}s does not stop the ballot, and casts no suspicion on others`, () => {
    const batch = abandonedBatch()
    const { cluster, inner } = batch
    const { sum, send } = intercept(batch, inner, phase)
    send({ ...sum, signature: WRONG })
    assert.is(decidingBallot(batch), 1)
    assert.equal(
      cluster.suspicions.filter(({ signer }) => signer !== inner),
      [],
    )
    assert.ok(cluster.sentOf(phase).length > 0, 'the signers respond directly')
  })

test('a correctly signed promise with an invalid view does not enter the ORDER', () => {
  const batch = abandonedBatch()
  intercept(batch, batch.leaf, 'promise').send(promiseFor(batch, batch.leaf, [batch.id]))
  assert.is(decidingBallot(batch), 1)
  const [{ order } = { order: undefined }] = batch.cluster.recordsOf(batch.coordinator, 'order')
  assert.ok(
    order?.proof.type === 'promises' &&
      order.proof.promises.votes.entries.every(({ view }) => view.pending.length === 0),
  )
})

test('sums for signers outside the sender’s subtree, and oversized sums, are dropped', () => {
  const batch = abandonedBatch()
  const { cluster, coordinator, leaf } = batch
  const { sum, send } = intercept(batch, leaf, 'promise')
  send({ ...sum, signers: bitmapOf(N, [leaf, coordinator]) })
  send(promiseFor(batch, leaf, manyIds(LIMITS.sumBytes / 32)))
  assert.equal(
    cluster.suspicions.map(({ signer }) => signer),
    [leaf, leaf],
  )
  send(sum, sum)
  assert.is(decidingBallot(batch), 1)
  assert.equal(cluster.sentOf('promise'), [], 'the repeated sum is counted once')
})

test('a signer that responds both directly and in a sum is counted once', () => {
  const batch = abandonedBatch()
  const { cluster, id, coordinator, leaf } = batch
  const { sum, send } = intercept(batch, leaf, 'accept')
  if (sum.type !== 'accept') throw new Error('not an accept')
  const { signers, signature, valueDigest } = sum
  const direct = {
    type: 'accept',
    batchId: id,
    ballot: 1,
    accepts: { ballot: 1, signers, signature, valueDigest },
  } as const
  send(sum)
  // The direct copy arrives after the coordinator has kept the sum, and before it has a quorum.
  const other = batch.tree.childrenOf(coordinator).filter((signer) => signer !== batch.inner)
  const isBelowOther = (signer: number) => other.some((top) => batch.tree.subtreeOf(top).includes(signer))
  cluster.delay = ({ from, message }) => (message.type === 'sums' && isBelowOther(from) ? undefined : HOP_MS)
  assert.ok(cluster.runUntil(() => cluster.sentOf('order').length > 0))
  cluster.inject(leaf, coordinator, direct)
  assert.is(decidingBallot(batch), 1)
  assert.equal(cluster.suspicions, [])
})

test('a promise with blockers has no sum, because their justifications are not signed', () => {
  const batch = abandonedBatch()
  const sum = promiseFor(batch, batch.leaf, [])
  const promise = promiseOf(batch.cluster.manifest, batch.id, sum)
  const summed = (one: SignedPromise) =>
    sumOf({ type: 'promise', batchId: batch.id, ballot: 1, promise: one }, sum.signers)
  assert.equal(summed(promise), sum)
  assert.is(summed({ ...promise, blockers: manyIds(1) }), undefined)
})

test('the signers of a sum are left out of an oversized ORDER together', () => {
  const batch = abandonedBatch()
  const { manifest } = batch.cluster
  const small = promiseOf(manifest, batch.id, promiseFor(batch, 1, []))
  const sum = { ...small, blockers: manyIds(Math.ceil((0.6 * LIMITS.promisesBytes) / 34)) }
  const direct = { ...sum }
  const other = { ...small, blockers: manyIds(Math.ceil((0.45 * LIMITS.promisesBytes) / 34), 1) }
  const kept = promisesThatFit(new Map([sum, sum, direct, other, other].entries()), 1)
  assert.is(kept.has(0), kept.has(1))
  assert.is(kept.has(3), kept.has(4))
  assert.ok(kept.size < 5)
})

test('a signer that loses its records gets back a promise that only its parent in the tree holds', () => {
  const batch = abandonedBatch()
  const { cluster, id, leaf } = batch
  cluster.delay = ({ from, message }) =>
    (message.type === 'sums' && message.phase === 'promise' && from !== leaf) || message.type === 'prepare'
      ? undefined
      : HOP_MS
  const hasPromised = ({ message }: { message: Message }) =>
    message.type === 'sums' && message.sums.some(({ type, signers }) => type === 'promise' && hasBit(signers, leaf))
  assert.ok(cluster.runUntil(() => cluster.sent.some(hasPromised)))
  cluster.run(2 * HOP_MS)
  const parent = cluster.sent.find(hasPromised)?.to ?? 0
  cluster.inject(leaf, parent, { type: 'recall', epoch: 0, question: 1, from: 0, about: [id] })
  const statements = cluster.sentOf('recalled').flatMap(({ message }) => message.said.flatMap(({ halves }) => halves))
  assert.ok(statements.some((statement) => statement.type === 'promises' && statement.promises.ballot === 1))
})

test.run()
