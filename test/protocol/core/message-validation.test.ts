// runs in CI
/**
 * A message is valid only if all of its requirements hold. Each test violates a single requirement
 * in a message that is otherwise valid and signed.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { bitmapOf } from '../../../src/lib/base/bitmap.js'
import { createIdleContext } from '../../../src/lib/protocol/core/assemble-signer.js'
import { promiseSetOf } from '../../../src/lib/protocol/core/recovery/aggregate-promises-into-proof.js'
import {
  type Certificate,
  type Order,
  type OrderProof,
  type PromiseSet,
  signOrder,
} from '../../../src/lib/protocol/model/certificate.js'
import type { MessageOf, SignedPromise } from '../../../src/lib/protocol/model/message.js'
import { forcedValue } from '../../../src/lib/protocol/model/promise-validation.js'
import {
  acceptDigest,
  prepareDigest,
  promiseDigest,
  valueDigest,
} from '../../../src/lib/protocol/model/signed-statement-digests.js'
import { type Batch, makeBatch } from '../../../src/lib/protocol/model/transaction.js'
import { Attack } from './attack.js'
import { FAKE, HOP_MS } from './small-cluster.js'

/**
 * Eight signers, with a quorum of seven. The last two are Byzantine (f_a = 2): signer 6 is the
 * batch's root signer, and signer 7 coordinates ballot 1.
 */
function begin(): { story: Attack; b: Batch } {
  const story = new Attack({ n: 8, liars: [6, 7] })
  const b = story.batch(6, [7])
  story.arrive(b, story.honest)
  return { story, b }
}

const EVERYONE = [0, 1, 2, 3, 4, 5, 6, 7]
const NO_KEY = new Uint8Array(32)
const BLS = new Uint8Array(96).fill(7)

/** Whether signer 0 accepts an order signed by this coordinator. */
function isAccepted({ cluster }: Attack, coordinator: number, { batchId, ballot, value, proof }: Order): boolean {
  const order = signOrder(FAKE, cluster.manifest, cluster.keys[coordinator]?.link ?? NO_KEY, {
    batchId,
    ballot,
    value,
    proof,
  })
  cluster.inject(coordinator, 0, { type: 'order', order })
  cluster.run(HOP_MS)
  return cluster.recordsOf(0, 'accept').length > 0
}

/** Builds a ballot 0 order with one modification. */
function ofVotes(
  change: (order: Order, story: Attack, b: Batch) => Order = (order) => order,
  coordinator = 6,
): boolean {
  const { story, b } = begin()
  return isAccepted(story, coordinator, change(story.orderOfVotes(b, story.votes(b, EVERYONE)), story, b))
}

test('an order of ballot 0 needs a quorum of valid votes, their value, and the root’s signature', () => {
  assert.ok(ofVotes())
  assert.ok(ofVotes((_, story, b) => story.orderOfVotes(b, story.votes(b, EVERYONE.slice(1)))))
  assert.not.ok(
    ofVotes((_, story, b) => story.orderOfVotes(b, story.votes(b, EVERYONE.slice(2)))),
    'one vote too few',
  )
  const spoilt = (proof: OrderProof): OrderProof =>
    proof.type === 'votes' ? { ...proof, votes: { ...proof.votes, signature: BLS } } : proof
  assert.not.ok(
    ofVotes((order) => ({ ...order, proof: spoilt(order.proof) })),
    'votes that were not signed',
  )
  assert.not.ok(
    ofVotes((order) => ({ ...order, value: { ...order.value, tallies: null } })),
    'another value',
  )
  assert.not.ok(
    ofVotes((order) => ({ ...order, ballot: 8 })),
    'votes above ballot 0',
  )
  const { story, b } = begin()
  const order = story.orderOfVotes(b, story.votes(b, EVERYONE))
  story.cluster.inject(6, 0, { type: 'order', order: { ...order, signature: new Uint8Array(64) } })
  assert.is(story.cluster.recordsOf(0, 'accept').length, 0, 'nobody signed it')
})

/**
 * Builds a ballot 1 order from the promises of all but the first `left` signers, with a
 * modification of the promise set.
 */
function ofPromises(
  left: number,
  change: (set: PromiseSet, fewer: PromiseSet, unlike: PromiseSet) => PromiseSet = (set) => set,
): boolean {
  const { story, b } = begin()
  const { manifest } = story.cluster
  story.prepare(b, 1, story.honest)
  const { value } = story.orderOfPromises(b, 1, [])
  const promises = new Map<number, SignedPromise>([6, 7].map((liar) => [liar, story.promise(liar, b, 1, [])]))
  for (const { from, to, message } of story.cluster.sentOf('promise', b.id))
    if (to === 7 && from >= left) promises.set(from, message.promise)
  const ctx = createIdleContext({
    self: 7,
    manifest,
    crypto: FAKE,
    blsSecretKey: NO_KEY,
    linkSecretKey: NO_KEY,
    check: () => undefined,
  })
  const setOf = (some: ReadonlyMap<number, SignedPromise>) => {
    const set = promiseSetOf(ctx, b.id, 1, some, null)
    assert.ok(set)
    return set
  }
  const set = setOf(promises)
  const fewer = setOf(new Map([...promises].slice(1)))
  // The promise of the last Byzantine signer, with the digest of another vote.
  const statement = { voteDigest: b.id, accepted: null, blockers: [] }
  const signature = FAKE.bls.sign(story.cluster.keys[7]?.bls ?? NO_KEY, promiseDigest(manifest, b.id, 1, statement))
  const unlike = setOf(new Map([...promises, [7, { ...story.promise(7, b, 1, []), ...statement, signature }]]))
  const counted = { ...value, tallies: { m: promises.size, inc: new Map() } }
  return isAccepted(story, 7, {
    epoch: 0,
    batchId: b.id,
    ballot: 1,
    value: counted,
    proof: { type: 'promises', promises: change(set, fewer, unlike) },
    signature: BLS,
  })
}

test('an order above ballot 0 needs a quorum of valid promises, each with its signer’s vote', () => {
  assert.ok(ofPromises(0))
  assert.ok(ofPromises(1))
  assert.not.ok(ofPromises(2), 'one promise too few')
  assert.not.ok(
    ofPromises(0, (set) => ({ ...set, signature: BLS })),
    'promises that were not signed',
  )
  assert.not.ok(
    ofPromises(0, (set) => ({ ...set, votes: { ...set.votes, signature: BLS } })),
    'votes that were not signed',
  )
  assert.not.ok(
    ofPromises(0, (set, fewer) => ({ ...set, votes: fewer.votes })),
    'a promise without a vote',
  )
  assert.not.ok(
    ofPromises(0, (set, _, { statements, signature }) => ({ ...set, statements, signature })),
    'a promise that refers to a different vote than its signer cast',
  )
})

test('an order waits for its predecessors', () => {
  const story = new Attack({ n: 8, liars: [6, 7] })
  const [u, b] = [story.batch(7), story.batch(6)]
  story.isHeld = ({ to, message }) => to === 0 && message.type === 'have'
  story.arrive(u, [1, 2, 3, 4, 5])
  story.arrive(b, story.honest)
  const order = story.orderOfVotes(b, story.votes(b, EVERYONE, [u]))
  assert.equal(order.value.predecessors, [u.id])
  assert.not.ok(isAccepted(story, 6, order))
  story.arrive(u, [0])
  assert.is(story.cluster.recordsOf(0, 'accept').length, 1)
})

test('a signer accepts nothing below a ballot in which it has accepted, even without a promise', () => {
  const { story, b } = begin()
  const earlier = story.orderOfVotes(b, story.votes(b, EVERYONE))
  story.prepare(b, 1, [1, 2, 3, 4, 5])
  assert.ok(isAccepted(story, 7, story.orderOfPromises(b, 1, [])))
  isAccepted(story, 6, earlier)
  assert.is(story.cluster.recordsOf(0, 'accept').length, 1)
})

test('a value is forced by the minimum number of reports that a decision guarantees, and by no fewer', () => {
  const { story, b } = begin()
  const { manifest } = story.cluster
  const { value } = story.orderOfVotes(b, story.votes(b, EVERYONE))
  const accepted = { ballot: 0, valueDigest: valueDigest(manifest.clusterId, value) }
  // Of m promises, one may lack the value (n − q), and two may be Byzantine (f_a).
  for (const m of [7, 8])
    for (let reports = 0; reports <= m; reports++) {
      const all = Array.from({ length: m }, (_, signer) => signer)
      const statements = [
        { voteDigest: b.id, accepted, blockers: [], signers: bitmapOf(8, all.slice(0, reports)) },
        { voteDigest: b.id, accepted: null, blockers: [], signers: bitmapOf(8, all.slice(reports)) },
      ]
      const set = {
        votes: { entries: [], signature: BLS },
        statements,
        signature: BLS,
        values: [value],
        backings: [],
        certificate: null,
      }
      assert.is(forcedValue({ manifest }, set, m) === value, reports >= m - 3, `${reports} of ${m}`)
    }
})

/** A certificate of phase 3 with the accepts of these signers. */
function certified(story: Attack, b: Batch, who: readonly number[]): Certificate & { type: 'slow' } {
  const { manifest, keys } = story.cluster
  const { value } = story.orderOfVotes(b, story.votes(b, EVERYONE))
  const message = acceptDigest(manifest, b.id, 0, valueDigest(manifest.clusterId, value))
  const signature = FAKE.bls.aggregate(who.map((signer) => FAKE.bls.sign(keys[signer]?.bls ?? NO_KEY, message))) ?? BLS
  return { type: 'slow', epoch: 0, batchId: b.id, ballot: 0, value, signers: bitmapOf(8, who), signature }
}

test('a certificate, sent alone or with its batch, needs a quorum of signatures over its value and ballot', () => {
  for (const type of ['certificate', 'have'] as const) {
    const isTaken = (who: readonly number[], change: Partial<Certificate & { type: 'slow' }> = {}) => {
      const { story, b } = begin()
      const certificate = { ...certified(story, b, who), ...change }
      story.cluster.inject(6, 1, type === 'have' ? { type, batch: b, certificate } : { type, certificate })
      return story.cluster.signers[1]?.journal.isDecided(b.id) === true
    }
    assert.ok(isTaken(EVERYONE.slice(1)))
    assert.not.ok(isTaken(EVERYONE.slice(2)), 'one signer too few')
    assert.not.ok(isTaken(EVERYONE, { ballot: 1 }), 'another ballot')
    assert.not.ok(isTaken(EVERYONE, { value: { base: new Map(), predecessors: [], tallies: null } }), 'another value')
    assert.not.ok(isTaken(EVERYONE.slice(2), { signers: bitmapOf(8, EVERYONE) }), 'signers that did not sign')
  }
})

test('an invalid batch is not admitted with the certificate of another batch', () => {
  const { story, b } = begin()
  const { manifest, keys } = story.cluster
  const transaction = {
    ...story.cluster.transaction(['k']),
    client: new Uint8Array(32).fill(1),
    signature: new Uint8Array(64),
  }
  const body = { epoch: 0, initiator: 6, sequence: 1, time: 1, transactions: [transaction] }
  const batch = makeBatch(FAKE.ed25519, manifest.clusterId, keys[6]?.link ?? NO_KEY, body)
  story.cluster.inject(6, 1, { type: 'have', batch, certificate: certified(story, b, EVERYONE) })
  assert.not.ok(story.cluster.signers[1]?.journal.hasArrived(batch.id))
})

test('a fast certificate needs a quorum of votes', () => {
  for (const [from, isEnough] of [
    [1, true],
    [2, false],
  ] as const) {
    const { story, b } = begin()
    story.give(story.fast(b, EVERYONE.slice(from)), [0])
    assert.is(story.committed(b)[0] !== undefined, isEnough)
  }
})

/**
 * Whether signer 0 promises ballot 1 after a modified PREPARE with the timeouts of these signers.
 */
function isPromised(
  who: readonly number[],
  change: (message: MessageOf<'prepare'>, sign: (signer: number) => Uint8Array) => MessageOf<'prepare'> = (message) =>
    message,
  from = 7,
): boolean {
  const { story, b } = begin()
  const { manifest, keys } = story.cluster
  story.timeOut(b, 1)
  const sign = (signer: number) => FAKE.ed25519.sign(keys[signer]?.link ?? NO_KEY, prepareDigest(manifest, b.id, 1))
  story.cluster.inject(from, 0, change(story.prepareMessage(b, 1, who), sign))
  return story.cluster.recordsOf(0, 'promise').length > 0
}

test('a PREPARE needs its coordinator’s signature, and the timeouts of more signers than can be Byzantine', () => {
  assert.ok(isPromised([0, 6, 7]))
  assert.not.ok(isPromised([6, 7]), 'as many as may lie')
  assert.not.ok(
    isPromised([0, 6, 7], (message, sign) => ({ ...message, signature: sign(6) }), 6),
    'from another signer',
  )
  assert.not.ok(
    isPromised([0, 6, 7], (message) => ({ ...message, signature: new Uint8Array(64) })),
    'not signed',
  )
  assert.not.ok(
    isPromised([0, 6, 7], (message) => ({ ...message, timeouts: { ...message.timeouts, signature: BLS } })),
    'time-outs that were not signed',
  )
})

test('a PROMISE needs its signature, its vote and its value', () => {
  for (const flaw of ['signature', 'vote signature', 'vote', 'value', 'none'] as const) {
    const story = new Attack({ n: 8, liars: [6, 7] })
    const b = story.batch(6, [0])
    story.arrive(b, story.honest)
    const { cluster } = story
    assert.ok(cluster.runUntil(() => cluster.sentOf('prepare', b.id).length > 0))
    const right = story.promise(7, b, 1, [])
    const unlike = { ...right, voteDigest: b.id }
    const signature = FAKE.bls.sign(cluster.keys[7]?.bls ?? NO_KEY, promiseDigest(cluster.manifest, b.id, 1, unlike))
    const { value } = story.orderOfVotes(b, story.votes(b, EVERYONE))
    const promise = {
      signature: { ...right, signature: BLS },
      'vote signature': { ...right, voteSignature: BLS },
      vote: { ...unlike, signature },
      value: { ...right, value },
      none: right,
    }[flaw]
    // The six honest signers need this promise for a quorum.
    cluster.inject(7, 0, { type: 'promise', batchId: b.id, ballot: 1, promise })
    cluster.run(2 * cluster.manifest.timing.hopTimeoutMs)
    const invalid = cluster.suspicions.filter(({ reason }) => reason === 'an invalid PROMISE')
    assert.equal(invalid, flaw === 'none' ? [] : [{ signer: 7, reason: 'an invalid PROMISE' }], flaw)
    assert.is(cluster.sentOf('order', b.id).length > 0, flaw === 'none', flaw)
  }
})

test.run()
