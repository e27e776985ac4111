// runs in CI
/**
 * The safety rules of the tolerance 1/3 (protocol/one-third.md), against one Byzantine root signer
 * among four. Each attack runs with all rules, and again without the rule that defeats it.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { bitmapOf } from '../../../../src/lib/base/bitmap.js'
import { present } from '../../../../src/lib/base/errors.js'
import type { Rules } from '../../../../src/lib/protocol/core/rules-that-tests-can-disable.js'
import type { Order } from '../../../../src/lib/protocol/model/certificate.js'
import type { Lock } from '../../../../src/lib/protocol/model/lock.js'
import { validatePromiseSet } from '../../../../src/lib/protocol/model/promise-validation.js'
import { endorseDigest, valueDigest } from '../../../../src/lib/protocol/model/signed-statement-digests.js'
import type { Batch } from '../../../../src/lib/protocol/model/transaction.js'
import { Attack } from '../attack.js'
import { batchOf, FAKE, HOP_MS } from '../small-cluster.js'

const LIAR = 3
const LONG_MS = 30_000

/**
 * Signers 0 and 1 receive B before U, and signer 2 receives U first. The Byzantine signer's vote
 * can therefore give B a value without U or with U, and can give U a value without B.
 */
class Story extends Attack {
  readonly b = this.batch(LIAR, [0, 1])
  readonly u = this.batch(LIAR, [0, 1])
  readonly bFirst: Order
  readonly bSecond: Order
  readonly uFirst: Order

  constructor(rules: Partial<Rules>) {
    super({ n: 4, liars: [LIAR], tolerance: '1/3', rules })
    const { b, u } = this
    this.arrive(b, [0, 1])
    this.arrive(u, this.honest)
    this.arrive(b, [2])
    this.bFirst = this.orderOfVotes(b, this.votes(b, [0, 1, LIAR]))
    this.bSecond = this.orderOfVotes(b, this.votes(b, [0, 2, LIAR], [u]))
    this.uFirst = this.orderOfVotes(u, this.votes(u, [0, 2, LIAR]))
    // U stays undecided until a test lets its messages pass.
    this.isHeld = ({ message }) => batchOf(message) === u.id
  }

  /** Obtains a lock from the endorsements of these signers, and keeps it hidden. */
  hideLock(order: Order, endorsers: readonly number[]): Lock {
    this.order(order, endorsers)
    return present(this.lock(order), 'a lock')
  }

  /** Returns the Byzantine signer's own endorsement of a value. */
  ownEndorsements({ batchId, ballot, value }: Order): Lock['endorsements'] {
    const { manifest, keys } = this.cluster
    const message = endorseDigest(manifest, batchId, ballot, valueDigest(manifest.clusterId, value))
    return { signers: bitmapOf(4, [LIAR]), signature: FAKE.bls.sign(present(keys[LIAR], 'keys').bls, message) }
  }

  isDecided(batch: Batch): boolean {
    return !this.committed(batch).includes(undefined)
  }

  /** Reports this lock for B in every ballot, until the batches are decided or much time passes. */
  reportUntilDecided(lock: Lock, batches: readonly Batch[]): boolean {
    const endsAt = this.cluster.now + LONG_MS
    const isDone = () => batches.every((batch) => this.isDecided(batch))
    this.answerAtOnce([{ ...lock, batchId: this.b.id }], () => isDone() || this.cluster.now > endsAt)
    return isDone()
  }

  get isUnordered(): boolean {
    return this.committed(this.b)[0] === '' && this.committed(this.u)[0] === ''
  }
}

function getsTwoLocks(rules: Partial<Rules>): boolean {
  const story = new Story(rules)
  story.hideLock(story.bFirst, [0, 1])
  story.cluster.restartEach()
  story.order(story.bSecond, [1, 2])
  return story.lock(story.bSecond) !== undefined
}

test('LOCK-2: a signer endorses one value in a ballot, also after a restart', () => {
  assert.not.ok(getsTwoLocks({}))
  assert.ok(getsTwoLocks({ oneAccept: false }))
})

function locksInventedValue(rules: Partial<Rules>): boolean {
  const story = new Story(rules)
  const order = story.forged(story.b, story.bSecond.value, story.bFirst.proof)
  story.order(order, story.honest)
  return story.lock(order) !== undefined
}

test('LOCK-2: a signer endorses only a value that follows from the votes', () => {
  assert.not.ok(locksInventedValue({}))
  assert.ok(locksInventedValue({ ordersChecked: false }))
})

test('LOCK-2, LOCK-3: an ORDER gets no accept, and endorsements are no certificate', () => {
  const story = new Story({})
  story.order(story.bFirst, story.honest)
  assert.equal(story.cluster.sentOf('accept'), [])
  story.give(present(story.certified(story.bFirst, 'endorse'), 'endorsements'), story.honest)
  assert.equal(story.committed(story.b), [undefined, undefined, undefined])
})

/** Both batches are sent with values that omit each other, and only B has a real lock. */
function decidesWithFalseLock(rules: Partial<Rules>, forge: (real: Lock, story: Story) => Lock['endorsements']) {
  const story = new Story(rules)
  const { b, u, bFirst, uFirst, honest } = story
  const real = story.hideLock(bFirst, honest)
  story.showLock(b, real, honest)
  story.showLock(u, { ballot: 0, value: uFirst.value, endorsements: forge(real, story) }, honest)
  for (const order of [bFirst, uFirst]) story.give(story.certified(order), honest)
  return story.isUnordered
}

test('LOCK-3, LOCK-5: a signer accepts only a value that a quorum has endorsed', () => {
  const ofAnotherValue = ({ endorsements }: Lock) => endorsements
  const ofTooFew = (_: Lock, story: Story) => story.ownEndorsements(story.uFirst)
  for (const forge of [ofAnotherValue, ofTooFew]) {
    assert.not.ok(decidesWithFalseLock({}, forge))
    assert.ok(decidesWithFalseLock({ locksVerified: false }, forge))
  }
})

test('LOCK-5: the lock of a recovery ballot is verified too', () => {
  for (const locksVerified of [true, false]) {
    const story = new Story({ locksVerified })
    story.showLock(story.b, { ...story.hideLock(story.bFirst, [0, 1]), ballot: 4 }, story.honest)
    assert.is(story.cluster.sentOf('accept').length, locksVerified ? 0 : 3)
  }
})

/** Ballot 1 decides B after U at its coordinator, while a lock for B without U stays hidden. */
function decideBesideHiddenLock(story: Story): Lock {
  const hidden = story.hideLock(story.bFirst, [0, 1])
  story.isHeld = ({ message }) => batchOf(message) === story.u.id || message.type === 'certificate'
  story.helpCoordinator(story.b, 1, [story.u])
  assert.equal(story.committed(story.b), [story.u.id, undefined, undefined])
  return hidden
}

function forksWithOldLock(rules: Partial<Rules>): boolean {
  const story = new Story(rules)
  story.showLock(story.b, decideBesideHiddenLock(story), [1, 2])
  story.give(story.certified(story.bFirst), [1, 2])
  return story.disagree(story.b)
}

test('LOCK-5: a signer accepts no lock below the ballot that it has promised', () => {
  assert.not.ok(forksWithOldLock({}))
  assert.ok(forksWithOldLock({ promisesKept: false }))
})

test('LOCK-8: the lock of the highest ballot is forced, although an older one is reported first', () => {
  const story = new Story({})
  const hidden = decideBesideHiddenLock(story)
  story.cluster.crash(0)
  story.isHeld = ({ message }) => batchOf(message) === story.u.id
  const orderOf = () => story.cluster.sentOf('order', story.b.id).find(({ message }) => message.order.ballot > 1)
  story.answerAtOnce([{ ...hidden, batchId: story.b.id }], () => orderOf() !== undefined)
  assert.equal(orderOf()?.message.order.value.predecessors, [story.u.id])
})

/** Signers 0 and 1 accept B without U. The certificate is shown only after ballot 1. */
function forksAfterHiddenCertificate(rules: Partial<Rules>): boolean {
  const story = new Story(rules)
  story.showLock(story.b, story.hideLock(story.bFirst, [0, 1]), [0, 1])
  const hidden = present(story.certified(story.bFirst), 'a certificate')
  story.cluster.restartEach()
  story.isHeld = ({ message }) => batchOf(message) === story.u.id || message.type === 'certificate'
  story.helpCoordinator(story.b, 1, [story.u])
  story.give(hidden, [1, 2])
  assert.ok(story.isDecided(story.b))
  return story.disagree(story.b)
}

test('LOCK-6, LOCK-8: promises report an accepted lock after a restart, and its value is forced', () => {
  assert.not.ok(forksAfterHiddenCertificate({}))
  assert.ok(forksAfterHiddenCertificate({ acceptedReported: false }))
  assert.ok(forksAfterHiddenCertificate({ forcedValue: false }))
})

function decidesDespiteInventedAccept(rules: Partial<Rules>): boolean {
  const story = new Story(rules)
  const invented = { ballot: 0, value: story.bSecond.value, endorsements: story.ownEndorsements(story.bSecond) }
  return story.reportUntilDecided(invented, [story.b])
}

test('LOCK-7: a promise whose accept has no lock does not stop recovery', () => {
  assert.ok(decidesDespiteInventedAccept({}))
  assert.not.ok(decidesDespiteInventedAccept({ reportedLocksVerified: false, backstop: false }))
})

test('the backstop ends a stall that a missing rule allows', () => {
  assert.ok(decidesDespiteInventedAccept({ reportedLocksVerified: false }))
})

test('LOCK-9: an ORDER carries the endorsements of its forced value, and no others', () => {
  const story = new Story({})
  const { cluster, b } = story
  const lock = story.hideLock(story.bFirst, [0, 1])
  story.helpCoordinator(b, 1, [], { accepted: lock })
  const proof = cluster.sentOf('order', b.id).find(({ message }) => message.order.ballot === 1)?.message.order.proof
  if (proof?.type !== 'promises') throw new Error('no ORDER of ballot 1')
  const problemWith = (endorsements: Lock['endorsements'] | undefined, hasLockRound = true) =>
    validatePromiseSet({ crypto: FAKE, manifest: { ...cluster.manifest, hasLockRound } }, b.id, 1, {
      ...proof.promises,
      endorsements,
    })
  assert.is(problemWith(proof.promises.endorsements), undefined)
  assert.is(problemWith(undefined), 'an accept without its endorsements')
  assert.match(problemWith({ ...lock.endorsements, signers: bitmapOf(4, [0, 1, 2]) }) ?? '', 'an invalid lock')
  assert.is(problemWith(lock.endorsements, false), 'endorsements that belong to no lock')
})

/** Later endorsements hide a lock for B without U, and the root signer tries U without B. */
function overwriteEndorsements(rules: Partial<Rules>): 'ordered' | 'unordered' | 'stuck' {
  const story = new Story(rules)
  const { b, u, uFirst, honest } = story
  const hidden = story.hideLock(story.bFirst, [0, 1])
  story.isHeld = ({ message }) => message.type === 'endorse' || batchOf(message) === u.id
  story.helpCoordinator(b, 1, [u])
  story.cluster.restartEach()
  story.order(uFirst, honest)
  story.showLock(u, story.lock(uFirst), honest)
  story.give(story.certified(uFirst), honest)
  story.isHeld = ({ message }) => message.type === 'endorse' && message.batchId === b.id && message.ballot === 1
  if (!story.reportUntilDecided(hidden, [b, u])) return 'stuck'
  return story.isUnordered ? 'unordered' : 'ordered'
}

test('LOCK-10: every endorsed value counts, also after a restart', () => {
  assert.is(overwriteEndorsements({}), 'ordered')
  assert.is(overwriteEndorsements({ endorsementsKept: false }), 'unordered')
  assert.is(overwriteEndorsements({ endorsementsKept: false, locksPrevail: false, backstop: false }), 'stuck')
})

test('LOCK-10: a signer supplies an earlier endorsed ORDER as a justification', () => {
  const story = new Story({})
  const { cluster, b, u } = story
  story.order(story.bFirst, [0, 1])
  story.isHeld = ({ message }) => message.type === 'endorse' || batchOf(message) === u.id
  story.helpCoordinator(b, 1, [u])
  assert.is(cluster.recordsOf(1, 'endorse').length, 2)
  cluster.inject(0, 1, { type: 'justifications-request', batchId: u.id, ids: [b.id] })
  assert.equal(cluster.sentOf('justifications')[0]?.message.backings, [{ type: 'order', order: story.bFirst }])
})

/** Signer 2 has endorsed U without B, and every ballot of B needs its endorsement. */
function decidesForcedValue(rules: Partial<Rules>): boolean {
  const story = new Story(rules)
  story.order(story.uFirst, [2])
  const lock = story.hideLock(story.bFirst, [0, 1])
  story.showLock(story.b, lock, [0])
  return story.reportUntilDecided(lock, [story.b])
}

test('LOCK-11: a signer endorses a forced value that clashes with one that it has endorsed', () => {
  assert.ok(decidesForcedValue({}))
  assert.not.ok(decidesForcedValue({ locksPrevail: false }))
})

test('NACK-8: refusing an ORDER for another batch does not interrupt a running ballot', () => {
  const story = new Story({})
  const { cluster, b, u } = story
  story.hideLock(story.bFirst, story.honest)
  // Ballot 1 fails, so that the coordinator of ballot 2 waits a whole timeout for the last promise.
  story.isHeld = ({ message }) => batchOf(message) === u.id || (message.type === 'promise' && message.ballot === 1)
  assert.ok(
    cluster.runUntil(() => cluster.sentOf('prepare', b.id).some(({ message }) => message.ballot === 2), LONG_MS),
  )
  cluster.run(HOP_MS)
  story.order(story.uFirst, story.honest)
  assert.is(cluster.sentOf('refuse', u.id).length, 3)
  assert.ok(cluster.runUntil(() => story.isDecided(b), LONG_MS))
  assert.is(Math.max(...cluster.sentOf('timeout', b.id).map(({ message }) => message.ballot)), 2)
})

test.run()
