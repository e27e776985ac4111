// runs in CI
/**
 * A signer uses and forwards a blocker only if it has verified the blocker's justification, and no
 * justification is too large, and no blockers are too many, to be shown.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { jointSignature } from '../../../../src/lib/base/bls/multi-signature.js'
import { recordedStatementsOf } from '../../../../src/lib/protocol/core/evidence/extract-signed-statements.js'
import type { ArrivalView } from '../../../../src/lib/protocol/model/arrival-view.js'
import {
  type Certificate,
  type Justification,
  type Order,
  type PromiseSet,
  signOrder,
} from '../../../../src/lib/protocol/model/certificate.js'
import { findPadding } from '../../../../src/lib/protocol/model/find-order-padding.js'
import { LIMITS } from '../../../../src/lib/protocol/model/protocol-limits.js'
import { acceptDigest, valueDigest } from '../../../../src/lib/protocol/model/signed-statement-digests.js'
import type { Batch } from '../../../../src/lib/protocol/model/transaction.js'
import type { Value } from '../../../../src/lib/protocol/model/vote-tally.js'
import type { DurableRecord } from '../../../../src/lib/protocol/model/write-ahead-log-records.js'
import { Attack } from '../attack.js'
import { batchOf, FAKE, HOP_MS } from '../small-cluster.js'

const ALL = [0, 1, 2, 3, 4, 5]

/** Only signer 0 has the fast certificate of B. In ballot 1, signer 5 names an irrelevant blocker. */
function recoverWith(justify: (story: Attack, b: Batch) => Justification): (string | undefined)[] {
  const story = new Attack({ n: 6, liars: [5] })
  const b = story.batch(5, [1])
  story.isHeld = ({ from, to }) => from === 0 || to === 0
  story.arrive(b, story.honest)
  story.give(story.fast(b, ALL), [0])
  story.helpCoordinator(b, 1, [], { blockers: [justify(story, b)] })
  return story.committed(b)
}

test('a batch on another key is no blocker, so recovery preserves a fast decision', () => {
  const committed = recoverWith((story) => {
    const unrelated = story.batchWith(5, 1, story.cluster.transaction(['other']))
    story.arrive(unrelated, story.honest)
    return { type: 'certificate', certificate: story.fast(unrelated, ALL) }
  })
  assert.equal(committed, ['', '', '', '', ''])
})

test('a batch is no blocker of itself', () => {
  const committed = recoverWith((story, b) => ({ type: 'order', order: story.orderOfVotes(b, story.votes(b, ALL)) }))
  assert.equal(committed, ['', '', '', '', ''])
})

const inventedIds = (count: number) => Array.from({ length: count }, (_, i) => i.toString(16).padStart(64, '0'))

/** A value with these predecessors, whose tallies count this many invented batches. */
function valueWith(predecessors: readonly Batch[], invented = 0): Value {
  const inc = new Map(inventedIds(invented).map((id) => [id, 1]))
  return { base: new Map(), predecessors: predecessors.map(({ id }) => id).sort(), tallies: { m: 5, inc } }
}

/** The slow certificate that all signers would have signed for this value. */
function certify({ cluster: { manifest, keys } }: Attack, { id }: Batch, value: Value): Certificate {
  const digest = acceptDigest(manifest, id, 0, valueDigest(manifest.clusterId, value))
  const shares = new Map(keys.map(({ bls }, signer) => [signer, FAKE.bls.sign(bls, digest)]))
  const joint = jointSignature(FAKE.bls, manifest.n, digest, shares)
  assert.ok(joint)
  return { type: 'slow', epoch: 0, batchId: id, ballot: 0, value, ...joint }
}

/** Restarts a signer with further records, as the previous release may have written them. */
function restartWith({ cluster }: Attack, signer: number, records: readonly DurableRecord[]): void {
  cluster.crash(signer)
  cluster.records[signer]?.push(...records)
  cluster.restart(signer)
}

/**
 * B is undecided, and W waits for it. The decided blockers wait for W, and neither they nor the
 * votes on B list the other batch. Every honest signer is needed for a quorum.
 */
function blocked(count: number, invented = 0, keys?: readonly string[]) {
  const story = new Attack({ n: 6, liars: [5] })
  const batchOn = (...deps: string[]) => story.batchWith(5, 0, story.cluster.transaction(deps))
  const [b, w] = [keys ? batchOn('k', ...keys) : story.batch(5, [0]), story.batch(5)]
  story.arrive(b, story.honest)
  const template = story.orderOfVotes(b, story.votes(b, ALL))
  const records: DurableRecord[] = []
  const decide = (batch: Batch, value: Value) => {
    const [order, certificate] = [{ ...template, batchId: batch.id, value }, certify(story, batch, value)]
    records.push({ type: 'batch', batch }, { type: 'accept', order }, { type: 'certificate', certificate })
    return certificate
  }
  decide(w, valueWith([b]))
  const value = valueWith([w], invented)
  const certificates = Array.from({ length: count }, (_, i) => decide(batchOn(keys?.[i % keys.length] ?? 'k'), value))
  for (const signer of story.honest) restartWith(story, signer, records)
  return {
    story,
    b,
    certificates,
    expected: certificates
      .map(({ batchId }) => batchId)
      .sort()
      .join(),
  }
}

/** Runs until all honest signers have committed the batch, for at most this many ballots. */
function committedWithin(story: Attack, batch: Batch, ballots: number): (string | undefined)[] {
  const { cluster } = story
  const isOver = () => (cluster.signers[0]?.journal.get(batch.id)?.promised ?? 0) > ballots
  cluster.runUntil(() => isOver() || !story.committed(batch).includes(undefined))
  return story.committed(batch)
}

function firstOrder({ cluster }: Attack, { id }: Batch): { order: Order; promises: PromiseSet } {
  const order = cluster.sentOf('order', id)[0]?.message.order
  assert.ok(order?.proof.type === 'promises')
  return { order, promises: order.proof.promises }
}

test('a forged justification does not displace a valid one', () => {
  const { story, b, certificates, expected } = blocked(1)
  const { cluster } = story
  const forged = certificates.map((one): Justification => ({ type: 'certificate', certificate: { ...one, epoch: 1 } }))
  assert.ok(cluster.runUntil(() => cluster.sentOf('promise', b.id).length === 4))
  cluster.run(HOP_MS)
  story.helpCoordinator(b, 1, [], { blockers: forged })
  assert.equal(story.committed(b), Array(5).fill(expected))
  // The previous release knows none of these messages.
  for (const type of ['blockers', 'justifications-request'] as const) assert.equal(cluster.sentOf(type), [])
})

test('a coordinator does not forward an invalid justification for a batch that only it holds', () => {
  const story = new Attack({ n: 6, liars: [5] })
  const [b, hidden] = [story.batch(5, [0]), story.batch(5)]
  story.isHeld = ({ message }) => batchOf(message) === hidden.id
  story.arrive(b, story.honest)
  story.arrive(hidden, [0])
  const certificate = { ...certify(story, hidden, valueWith([])), epoch: 1 }
  story.helpCoordinator(b, 1, [], { blockers: [{ type: 'certificate', certificate }] })
  assert.equal(story.committed(b), Array(5).fill(''))
})

test('a coordinator that has committed a blocker does not forward a certificate that decides nothing', () => {
  const story = new Attack({ n: 6, liars: [5] })
  const { cluster } = story
  const [b, u] = [story.batch(5, [0]), story.batch(5)]
  // Only the coordinator learns that U is decided, and only after it has verified the order for U.
  story.isHeld = ({ message }) => batchOf(message) === u.id || message.type === 'page'
  story.arrive(b, [0, 1, 2])
  story.arrive(u, story.honest)
  story.arrive(b, [3, 4])
  const order = story.orderOfVotes(u, story.votes(u, [1, 2, 3, 4, 5]))
  story.order(order, story.honest)
  assert.ok(cluster.runUntil(() => cluster.sentOf('prepare', b.id).length > 0))
  cluster.inject(5, 0, { type: 'blockers', batchId: b.id, ballot: 1, ids: inventedIds(1) })
  assert.ok(cluster.runUntil(() => cluster.sentOf('justifications-request').length > 0))
  story.give(story.certified(order), [0])
  assert.equal(story.committed(u), ['', undefined, undefined, undefined, undefined])
  story.helpCoordinator(b, 1, [], { blockers: [{ type: 'certificate', certificate: story.fast(u, ALL) }] })
  assert.equal(cluster.suspicions, [])
  assert.equal(story.committed(b), Array(5).fill(u.id))
})

test('a blocker whose certificate fits into no promise is ordered first', () => {
  const { story, b, expected } = blocked(1, 20_000)
  assert.equal(committedWithin(story, b, 1), Array(5).fill(expected))
})

test('more blockers than fit into a promise are ordered first', () => {
  const { story, b, expected } = blocked(400)
  assert.equal(committedWithin(story, b, 1), Array(5).fill(expected))
})

test('more blockers than a promise of release 0.3.0 can list are ordered first', () => {
  const keys = Array.from({ length: LIMITS.keysPerTransaction - 1 }, (_, i) => `k${i}`)
  const { story, b, expected } = blocked(6000, 0, keys)
  assert.equal(committedWithin(story, b, 3), Array(5).fill(expected))
})

/** Only signer 4 has accepted the orders of B's blockers, whose Byzantine votes are padded. */
function fetchesOrders(count: number, invented: number): void {
  const story = new Attack({ n: 6, liars: [5] })
  const b = story.batch(5, [0])
  const blockers = Array.from({ length: count }, () => story.batch(5))
  // The blockers stay undecided, so their orders remain the only justifications.
  story.isHeld = ({ message }) => message.type === 'timeout' && message.batchId !== b.id
  for (const signer of story.honest) {
    const arrivals = signer < 3 ? [b, ...blockers] : [...blockers, b]
    restartWith(
      story,
      signer,
      arrivals.map((batch) => ({ type: 'batch', batch })),
    )
  }
  const padding = inventedIds(invented).map((id) => ({ ...b, id }))
  const orders = blockers.map((blocker) => story.orderOfVotes(blocker, story.votes(blocker, [1, 2, 3, 4, 5], padding)))
  restartWith(
    story,
    4,
    orders.map((order) => ({ type: 'accept', order })),
  )
  const expected = blockers.map(({ id }) => id).sort()
  assert.equal(committedWithin(story, b, 1), Array(5).fill(expected.join()))
  assert.ok(firstOrder(story, b).promises.backings.length < count)
}

test('accepted orders that fit into no promise, and not all into an order, are fetched', () =>
  fetchesOrders(6, LIMITS.pendingPerChange))

test('more accepted orders than one request can name are fetched', () => fetchesOrders(LIMITS.idsPerFetch + 30, 0))

/** All signers received B before W, and have promised ballot 1 of B to the Byzantine signer. */
function promisedToLiar() {
  const story = new Attack({ n: 6, liars: [4, 5] })
  const [b, w] = [story.batch(5, [4]), story.batch(5)]
  for (const batch of [b, w]) story.arrive(batch, story.honest)
  story.prepare(b, 1, story.honest)
  const change = (order: Order, promises: Partial<PromiseSet>, value = order.value): Order => {
    assert.ok(order.proof.type === 'promises')
    const proof = { type: 'promises' as const, promises: { ...order.proof.promises, ...promises } }
    return signOrder(FAKE, story.cluster.manifest, story.cluster.keys[4]?.link ?? new Uint8Array(), {
      ...order,
      value,
      proof,
    })
  }
  const isAccepted = (order: Order) =>
    story.cluster.recordsOf(0, 'accept').some((one) => one.order.signature === order.signature)
  return { story, b, w, change, isAccepted }
}

test('a blocker without an attached justification counts only if a valid one is supplied', () => {
  const { story, b, w, change, isAccepted } = promisedToLiar()
  const listing = story.orderOfVotes(w, story.votes(w, ALL))
  const forged = story.forged(w, { ...listing.value, predecessors: [] }, listing.proof)
  const named = story.orderOfPromises(b, 1, [], { blockers: [{ type: 'order', order: listing }] })
  const order = change(named, { backings: [] }, { ...named.value, predecessors: [w.id] })
  story.order(order, [0, 1])
  assert.equal(
    story.cluster.sentOf('justifications-request').map(({ message }) => message.ids),
    [[w.id], [w.id]],
  )
  for (const [signer, one] of [listing, forged].entries())
    story.cluster.inject(4, signer, {
      type: 'justifications',
      batchId: b.id,
      backings: [{ type: 'order', order: one }],
    })
  assert.not.ok(isAccepted(order))
  assert.equal(story.cluster.sentOf('accept', b.id), [])
})

test('a padded order is not accepted', () => {
  const { story, b, change, isAccepted } = promisedToLiar()
  const plain = story.orderOfPromises(b, 1, [])
  const padded = [
    story.orderOfPromises(b, 1, [b]),
    change(plain, { values: [valueWith([], 100)] }),
    change(plain, { certificate: { ...certify(story, b, valueWith([], 100)), epoch: 1 } }),
  ]
  for (const order of [...padded, plain]) story.order(order, [0])
  assert.equal([...padded, plain].map(isAccepted), [false, false, false, true])
})

test('an order with heights for other keys, or that no message could enclose, is padded', () => {
  const story = new Attack({ n: 6, liars: [5] })
  const b = story.batch(5)
  story.arrive(b, story.honest)
  const votes = story.votes(b, ALL)
  const paddingOf = (view: ArrivalView, copies: number) => {
    const entries = Array.from({ length: copies }, () => ({ view, signers: Uint8Array.of(1) }))
    const proof = { type: 'votes' as const, votes: { ...votes, entries } }
    return findPadding(story.cluster.manifest, b, { ...story.orderOfVotes(b, votes), proof })
  }
  assert.match(
    paddingOf({ heights: new Map([['other', 1]]), pending: [] }, 1) ?? '',
    /key that the batch does not have/,
  )
  const longest = { heights: new Map([['k', 1]]), pending: inventedIds(LIMITS.pendingPerChange) }
  assert.is(paddingOf(longest, 90), undefined)
  assert.match(paddingOf(longest, 91) ?? '', /more than \d+ bytes/)
})

test('the unverified justifications in an accepted order do not count as recorded statements', () => {
  const { story, b, w, change, isAccepted } = promisedToLiar()
  const certificate = { ...certify(story, w, valueWith([])), epoch: 1 }
  const order = change(story.orderOfPromises(b, 1, []), { backings: [{ type: 'certificate', certificate }] })
  story.order(order, [0])
  const known = story.cluster.signers[0]?.journal.get(b.id)
  assert.ok(known && isAccepted(order))
  assert.ok([...recordedStatementsOf(story.cluster.manifest, known)].every(({ batchId }) => batchId === b.id))
})

test('an order does not carry a reported value that is not forced', () => {
  const story = new Attack({ n: 6, liars: [5] })
  const b = story.batch(5, [0])
  story.arrive(b, story.honest)
  const accepted = { ...story.orderOfVotes(b, story.votes(b, ALL)), value: valueWith([], 100) }
  story.helpCoordinator(b, 1, [], { accepted })
  const { promises } = firstOrder(story, b)
  assert.ok(promises.statements.some((statement) => statement.accepted))
  assert.equal(promises.values, [])
})

test('a refusal of an earlier ballot shortens no timer', () => {
  const requestsWith = (isReplayed: boolean): number => {
    const story = new Attack({ n: 6, liars: [5], rules: { shortWaits: false } })
    const { cluster } = story
    const [b, u] = [story.batch(5, [0, 1]), story.batch(5)]
    story.isHeld = ({ message }) => message.type === 'accept'
    story.arrive(b, [0, 1, 2])
    story.arrive(u, story.honest)
    story.arrive(b, [3, 4])
    const backings = [{ type: 'order' as const, order: story.orderOfVotes(u, story.votes(u, [1, 2, 3, 4, 5])) }]
    assert.ok(cluster.runUntil(() => (cluster.signers[0]?.journal.get(b.id)?.promised ?? 0) > 1))
    cluster.forget()
    for (let i = 0; i < 10; i++) {
      if (isReplayed) cluster.inject(5, 0, { type: 'refuse', batchId: b.id, ballot: 1, backings })
      cluster.run(cluster.manifest.timing.hopTimeoutMs)
    }
    return cluster.sentOf('timeout', u.id).filter(({ from }) => from === 0).length
  }
  assert.is(requestsWith(true), requestsWith(false))
})

test.run()
