/**
 * Tests a single learner. The tests build every message to it by hand, with valid or invalid
 * certificates of a small cluster, and check every message from it.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { EPOCH_KEY } from '../../../src/lib/protocol/model/dependency-keys.js'
import type { Message, MessageOf } from '../../../src/lib/protocol/model/message.js'
import { LIMITS } from '../../../src/lib/protocol/model/protocol-limits.js'
import { longTest } from '../../long-run.js'
import {
  Alone,
  batchOn,
  chained,
  DISTRUST_MS,
  EVERYONE,
  fast,
  headsOf,
  idsOf,
  MAY_LIE,
  manifest,
  NOT_THIS,
  slow,
  value,
} from './lone-learner.js'

const { timing } = manifest

const [A, B, C] = [batchOn('k'), batchOn('k'), batchOn('k')]
const [a, b, c] = chained(A, B, C) as [MessageOf<'have'>, MessageOf<'have'>, MessageOf<'have'>]

/**
 * Invalid messages that get their sender ignored immediately. Each is valid in every other respect.
 */
const LIES: [what: string, lie: MessageOf<'have'>][] = [
  ['another cluster’s certificate', slow(A, value([]), 'ab'.repeat(32))],
  ['the certificate of another batch', { ...a, certificate: b.certificate }],
  ['a body that its initiator has not signed', { ...a, batch: { ...A, signature: new Uint8Array(64) } }],
  ['an epoch that is not', { ...a, certificate: a.certificate && { ...a.certificate, epoch: 1 } }],
  [
    'a fast certificate that does not decide',
    fast(
      B,
      [0, 1, 2, 3].map((i) => ({ heights: new Map(), pending: i < 2 ? [A.id] : [] })),
    ),
  ],
]

for (const [what, lie] of LIES)
  test(`${what}: nothing from the message is kept, its sender is ignored for a while, and the next signer is asked`, () => {
    const alone = new Alone()
    alone.forgetSent()
    alone.tell(1, lie)
    assert.equal([alone.records, alone.executed, alone.suspected], [[], [], [1]])
    assert.equal(
      alone.sent('sync').map(({ to }) => to),
      [0],
    )
    // Valid messages from that sender are ignored too.
    alone.tell(1, a)
    assert.equal(alone.executed, [])
    alone.forgetSent()
    alone.pass(DISTRUST_MS - 10)
    assert.ok(alone.effects.some((effect) => effect.type === 'send'))
    assert.not.ok(alone.effects.some((effect) => effect.type === 'send' && effect.to === 1))
    // Reconnecting does not restore trust in the sender.
    alone.step({ type: 'connected', now: alone.now, signer: 1 })
    assert.equal([...alone.sent('sync', 1), ...alone.sent('fetch', 1)], [])
    alone.pass(20)
    assert.is(alone.sent('sync', 1).length, 1)
    alone.tell(1, a)
    assert.equal(alone.executed, [A.id])
  })

test('a signer that is not connected is ignored', () => {
  const alone = new Alone({ linked: [0] })
  alone.tell(1, a)
  assert.equal(alone.executed, [])
})

test('predecessors are fetched from the sender, then from others, and executed in order', () => {
  const alone = new Alone()
  alone.forgetSent()
  alone.tell(2, c)
  assert.equal(
    alone.sent('fetch').map(({ to, message }) => [to, message.ids]),
    [[2, [B.id]]],
  )
  alone.pass(3 * timing.hopTimeoutMs)
  assert.ok(alone.sent('fetch').some(({ to }) => to !== 2))
  alone.tell(1, b)
  alone.forgetSent()
  alone.tell(0, a)
  assert.equal(alone.executed, idsOf(A, B, C))
  alone.pass(20 * timing.hopTimeoutMs)
  assert.equal(alone.sent('fetch'), [])
  // A batch that the learner already has causes no further effects.
  const before = alone.effects.length
  alone.all(EVERYONE, b)
  assert.is(alone.effects.length, before)
})

test('after a restart a learner requests the batches that committed batches wait for, and compares logs periodically', () => {
  const before = new Alone()
  before.tell(2, c)
  const alone = new Alone({ earlier: before.records })
  alone.forgetSent()
  alone.pass(2 * timing.hopTimeoutMs)
  assert.ok(alone.sent('fetch').some(({ message }) => message.ids.includes(B.id)))
  assert.ok(alone.sent('sync').length > 0)
})

test('a certificate whose history is missing waits only for that history, and its sender’s log is requested', () => {
  const alone = new Alone()
  alone.forgetSent()
  const views = EVERYONE.map(() => ({ heights: new Map([['k', 2]]), pending: [] }))
  alone.tell(3, fast(C, views))
  assert.equal(alone.records, [])
  assert.equal(
    alone.sent('sync').map(({ to }) => to),
    [3],
  )
  alone.tell(0, a, b)
  assert.equal(alone.executed, idsOf(A, B, C))
})

test('a certificate that waits for ever does not end the fetch of a batch that a reconfiguration needs', () => {
  const alone = new Alone()
  const reconfiguration = batchOn(EPOCH_KEY)
  const views = EVERYONE.map((signer) => ({ heights: new Map(signer === 3 ? [['k', 1000]] : []), pending: [] }))
  alone.tell(3, fast(A, views))
  alone.tell(0, slow(reconfiguration, value([A])))
  for (let round = 0; round < 2; round++) {
    alone.forgetSent()
    alone.pass(timing.syncIntervalMs)
    assert.equal(
      alone.sent('fetch', 0).map(({ message }) => message.ids),
      [idsOf(A)],
    )
  }
})

test('if a learner has not reached the base of a value, it requests the sender’s log', () => {
  const alone = new Alone()
  alone.forgetSent()
  alone.tell(3, slow(C, value([], [['k', 2]])))
  assert.equal(
    alone.sent('sync').map(({ to }) => to),
    [3],
  )
  alone.tell(0, a, b)
  assert.equal(alone.executed, idsOf(A, B, C))
})

longTest('only a limited number of batches waits for history', () => {
  const alone = new Alone()
  const views = EVERYONE.map(() => ({ heights: new Map([['k', 3]]), pending: [] }))
  const waiting = Array.from({ length: 4100 }, () => fast(batchOn('k'), views))
  alone.tell(0, ...waiting)
  alone.tell(1, a, b, c)
  assert.is(alone.executed.length, 3 + 4096)
})

test('a learner reads only pages that it requested, fetches their batches, and continues to the end of the log', () => {
  const alone = new Alone()
  const page = (from: number, ids: string[], executed: number): Message => ({
    type: 'page',
    from,
    ids,
    executed,
    pruned: 0,
  })
  alone.forgetSent()
  alone.tell(0, page(1, idsOf(A), 9))
  alone.pass(timing.catchUpWaitMs)
  assert.equal(alone.sent('fetch'), [])
  alone.tell(0, page(0, idsOf(A, B), 9))
  alone.pass(1)
  assert.equal(
    alone.sent('fetch').map(({ to, message }) => [to, message.ids]),
    [[0, idsOf(A, B)]],
  )
  alone.forgetSent()
  alone.tell(0, a, b)
  assert.equal(
    alone.sent('sync').map(({ to, message }) => [to, message.from]),
    [[0, 2]],
  )
  // The request has been answered, so a repeated page is ignored.
  alone.tell(0, page(2, idsOf(C), 3))
  alone.tell(0, c)
  alone.forgetSent()
  alone.tell(0, page(3, idsOf(batchOn('k')), 9))
  alone.pass(1)
  assert.equal(alone.sent('fetch'), [])
})

test('a learner waits for a signer that does not supply the batches it listed, but not for a signer that disconnects', () => {
  const listed: Message = { type: 'page', from: 0, ids: idsOf(A), executed: 9, pruned: 0 }
  const alone = new Alone()
  alone.tell(0, listed)
  alone.forgetSent()
  alone.pass(4 * timing.hopTimeoutMs + 10)
  assert.ok(alone.sent('sync').some(({ to }) => to !== 0))
  alone.tell(1, listed)
  alone.pass(1)
  assert.is(alone.sent('fetch', 1).length, 1)
  // The page of a signer that disconnected is discarded immediately.
  alone.step({ type: 'disconnected', now: alone.now, signer: 1 })
  alone.tell(2, listed)
  alone.pass(1)
  assert.is(alone.sent('fetch', 2).length, 1)
})

test('a log that a signer has rebuilt in another order is read again, and is suspected only for true repeats', () => {
  const [X, Y, Z] = [batchOn('x'), batchOn('y'), batchOn('z')]
  const alone = new Alone({ linked: [0] })
  const respond = (...log: (typeof X)[]) => {
    const from = alone.sent('sync', 0).at(-1)?.message.from ?? 0
    alone.tell(0, { type: 'page', from, ids: idsOf(...log.slice(from)), executed: log.length, pruned: 0 })
    alone.pass(timing.catchUpWaitMs + 1)
  }
  alone.tell(0, ...chained(X), ...chained(Y))
  respond(X, Y)
  for (const type of ['disconnected', 'connected'] as const) alone.step({ type, now: alone.now, signer: 0 })
  for (let i = 0; i < 2; i++) respond(Z, X, Y)
  assert.equal(alone.suspected, [])
  assert.equal(alone.sent('fetch').at(-1)?.message.ids, idsOf(Z))
  alone.tell(0, ...chained(Z))
  alone.pass(timing.syncIntervalMs)
  respond(Z, X, Y, Y)
  assert.equal(alone.suspected, [0])
})

/** Lets the only signer respond to a few periodic comparisons, with the ids from each position. */
function readsPrunedLog(alone: Alone, length: number, listFrom: (from: number) => string[]): void {
  for (let round = 0; round < 5; round++) {
    const from = alone.sent('sync', 0).at(-1)?.message.from ?? 0
    alone.tell(0, { type: 'page', from, ids: listFrom(from), executed: length, pruned: length })
    alone.pass(timing.syncIntervalMs)
  }
  assert.equal(alone.suspected, [])
}

for (const holdsLast of [false, true])
  test(`a learner notices a garbage-collected gap, ${holdsLast ? 'with' : 'without'} the batch that ends it`, () => {
    const alone = new Alone({ linked: [0] })
    if (holdsLast) alone.tell(0, c)
    readsPrunedLog(alone, 3, () => [C.id])
    assert.is(alone.learner.beyondReach, C.id)
  })

test('a learner notices a pruned batch at a position that it read before the signer started from a snapshot', () => {
  const [X, Y, Z] = [batchOn('x'), batchOn('y'), batchOn('z')]
  const alone = new Alone({ linked: [0] })
  alone.tell(0, ...chained(X), ...chained(Y), { type: 'page', from: 0, ids: idsOf(X, Y), executed: 2, pruned: 0 })
  for (const type of ['disconnected', 'connected'] as const) alone.step({ type, now: alone.now, signer: 0 })
  readsPrunedLog(alone, 3, (from) => idsOf(Z, X, Y).slice(from))
  assert.is(alone.learner.beyondReach, Z.id)
})

test('a log that lists batches twice is rejected', () => {
  const alone = new Alone()
  alone.tell(0, a)
  alone.tell(1, { type: 'page', from: 0, ids: idsOf(A, A, A), executed: 2 ** 40, pruned: 0 })
  assert.equal(alone.suspected, [1])
})

// Confirmation.

test('a batch is recorded and then delivered, in order, when enough signers confirm each of its keys', () => {
  const [onBoth, onOne] = [batchOn('k', 'm'), batchOn('k')]
  const alone = new Alone({ confirm: 2 })
  alone.tell(0, ...chained(onBoth, onOne))
  alone.all([0, 1, 2], headsOf({ k: [onBoth, onOne] }))
  alone.tell(0, headsOf({ m: [onBoth] }))
  assert.equal(alone.executed, [])
  // A signer that reports twice counts once, and its older report does not retract its newer
  // report.
  alone.tell(0, headsOf({ m: [onBoth] }), headsOf({ k: [onBoth] }))
  assert.equal(alone.executed, [])
  alone.tell(3, headsOf({ m: [onBoth] }))
  assert.equal(alone.executed, idsOf(onBoth, onOne))
  const order = alone.effects.flatMap((effect) =>
    effect.type === 'persist' ? [effect.record.type] : effect.type === 'execute' ? ['execute'] : [],
  )
  assert.equal(order.slice(-4), ['confirm', 'execute', 'confirm', 'execute'])
})

test('a report counts up to its height, and is kept when an older report arrives late', () => {
  const alone = new Alone({ confirm: 2 })
  alone.tell(0, a, b, c)
  alone.tell(0, headsOf({ k: [A, B] }), headsOf({ k: [A] }))
  alone.tell(1, headsOf({ k: [A] }))
  assert.equal(alone.executed, [A.id])
  alone.tell(1, headsOf({ k: [A, B] }))
  assert.equal(alone.executed, idsOf(A, B))
  // A report that is ahead of this learner neither confirms nor contradicts its log yet.
  alone.all([0, 1, 2, 3], headsOf({ k: [A, B, C, batchOn('k')] }))
  assert.equal([alone.executed.length, alone.suspected], [2, []])
  assert.not.ok(alone.records.some(({ type }) => type === 'forget'))
})

test('a learner repeatedly asks the signers that it trusts for reports about all keys in turn', () => {
  const names = (letter: string) => Array.from({ length: 1000 }, (_, i) => `${letter}${i}`)
  const alone = new Alone({ confirm: 2 })
  alone.tell(3, { ...a, certificate: b.certificate })
  alone.tell(0, ...[...'abcdefghi'].map((letter) => slow(batchOn(...names(letter)), value([]))))
  alone.pass(5000)
  const asked = alone.sent('heads-request')
  assert.equal([...new Set(asked.map(({ to }) => to))], [0, 1, 2])
  assert.ok(asked.every(({ message }) => message.heights.size <= LIMITS.keysPerBatch))
  assert.is(new Set(asked.flatMap(({ message }) => [...message.heights.keys()])).size, 9000)
  assert.ok(asked.length > 9)
})

test('a learner that delivers in order asks about its oldest batch first', () => {
  const names = (letter: string) => Array.from({ length: 1000 }, (_, i) => `${letter}${i}`)
  const oldest = batchOn('z')
  const later = [...'abcdefghi'].map((letter) => batchOn(...names(letter)))
  const alone = new Alone({ confirm: 1, deliversInOrder: true })
  alone.tell(0, ...[oldest, ...later, batchOn()].map((batch) => slow(batch, value([]))))
  alone.pass(timing.catchUpWaitMs)
  assert.ok(alone.sent('heads-request', 0)[0]?.message.heights.has('z'))
  assert.equal(alone.executed, [])
  alone.tell(0, headsOf({ z: [oldest] }))
  assert.equal(alone.executed, [oldest.id])
})

for (const deltaMs of [0, 50])
  test(`a confirmation ${deltaMs > 0 ? 'ends with its connection under' : 'outlasts its connection without'} the guard`, () => {
    const alone = new Alone({ confirm: 2, deltaMs })
    alone.tell(0, a, headsOf({ k: [A] }))
    for (const type of ['disconnected', 'connected'] as const) alone.step({ type, now: alone.now, signer: 0 })
    alone.tell(1, headsOf({ k: [A] }))
    assert.equal(alone.executed, deltaMs > 0 ? [] : [A.id])
    alone.pass(timing.catchUpWaitMs)
    assert.is(alone.sent('heads-request', 0).length > 0, deltaMs > 0)
    alone.tell(0, headsOf({ k: [A] }))
    assert.equal(alone.executed, [A.id])
  })

for (const deltaMs of [0, 50])
  test(`a contradiction ${deltaMs > 0 ? 'ends with its connection under' : 'outlasts its connection without'} the guard`, () => {
    const alone = new Alone({ confirm: 3, deltaMs })
    const rebuilds = () => alone.records.filter(({ type }) => type === 'forget').length
    alone.tell(0, a)
    alone.all(deltaMs > 0 ? [0, 2] : [0], NOT_THIS)
    for (const type of ['disconnected', 'connected'] as const) alone.step({ type, now: alone.now, signer: 0 })
    alone.tell(1, NOT_THIS)
    assert.is(rebuilds(), deltaMs > 0 ? 0 : 1)
    alone.tell(0, NOT_THIS)
    assert.is(rebuilds(), 1)
  })

test('a Byzantine signer’s confirmations do not count', () => {
  const alone = new Alone({ confirm: 2 })
  alone.tell(1, { ...b, certificate: a.certificate })
  alone.tell(0, a)
  alone.all([0, 1], headsOf({ k: [A] }))
  assert.equal(alone.executed, [])
  alone.tell(2, headsOf({ k: [A] }))
  assert.equal(alone.executed, [A.id])
})

test('after a restart a learner delivers no batch again, and asks about the batches that were waiting', () => {
  const before = new Alone({ confirm: 2 })
  before.tell(0, a, b)
  before.all([0, 1], headsOf({ k: [A] }))
  assert.equal(before.executed, [A.id])
  const alone = new Alone({ confirm: 2, earlier: before.records })
  assert.equal(alone.executed, [A.id])
  alone.pass(timing.catchUpWaitMs)
  assert.ok(alone.sent('heads-request').length > 0)
  alone.all([0, 1], headsOf({ k: [A, B] }))
  assert.equal(alone.executed, idsOf(A, B))
})

test('a signer whose log differs from that of the confirming signers is suspected; the tolerated number of such signers changes nothing', () => {
  const alone = new Alone({ confirm: 2 })
  alone.tell(0, a, b)
  alone.tell(3, headsOf({ k: [A, A] }))
  assert.equal(alone.suspected, [])
  // The report of signer 3 may be correct up to the first batch.
  alone.all([0, 1], headsOf({ k: [A] }))
  assert.equal([alone.executed, alone.suspected], [[A.id], []])
  alone.all([0, 1], headsOf({ k: [A, B] }))
  assert.equal([alone.executed, alone.suspected], [idsOf(A, B), [3]])
  // No batch is waiting, so new reports are not stored, and the earlier reports have been
  // discarded.
  alone.all([1, 2], NOT_THIS)
  alone.tell(0, c)
  alone.tell(2, headsOf({ k: [B, A, C] }))
  assert.not.ok(alone.records.some(({ type }) => type === 'forget'))
})

/**
 * Creates a learner that received B before A, with one confirmation. More signers than can be
 * Byzantine then report that A came before B.
 */
function misled(confirm: number): Alone {
  const alone = new Alone({ confirm })
  alone.tell(3, ...chained(B, A))
  alone.tell(3, headsOf({ k: [B] }))
  // This certificate is held for missing history. Its sender is not the signer that will guide the
  // resynchronization.
  alone.tell(
    3,
    fast(
      C,
      EVERYONE.map(() => ({ heights: new Map([['k', 3]]), pending: [] })),
    ),
  )
  // These batches are requested, and will no longer be wanted.
  alone.tell(3, chained(batchOn('m'), batchOn('m'))[1] as Message)
  alone.tell(2, { type: 'page', from: 0, ids: idsOf(batchOn('x')), executed: 1, pruned: 0 })
  alone.forgetSent()
  alone.all(EVERYONE.slice(1, 1 + MAY_LIE), headsOf({ k: [A, B] }))
  assert.not.ok(alone.records.some(({ type }) => type === 'forget'))
  alone.tell(0, headsOf({ k: [A, B] }))
  assert.ok(alone.records.some(({ type }) => type === 'forget'))
  return alone
}

test('a learner that rolls back its log does not read the records that it discards', () => {
  const alone = new Alone({ confirm: 2 })
  alone.tell(3, ...chained(...Array.from({ length: 50 }, () => batchOn('k'))))
  assert.is(alone.learner.journal.logs.executed.length, 50)
  alone.reads = 0
  alone.all(EVERYONE.slice(0, 1 + MAY_LIE), NOT_THIS)
  assert.ok(alone.records.some(({ type }) => type === 'forget'))
  assert.equal([alone.learner.journal.logs.executed.length, alone.reads], [0, 0])
})

test('if more signers than can be Byzantine contradict it, a learner rebuilds its log from one of them, delivers nothing twice, then asks all again', () => {
  const alone = misled(2)
  assert.equal([alone.executed, alone.suspected], [[], []])
  assert.equal(
    alone.sent('sync').map(({ to }) => to),
    [0],
  )
  alone.pass(timing.catchUpWaitMs + 10)
  assert.equal(alone.sent('fetch'), [])
  // The learner accepts certificates only from the signer that guides the resynchronization.
  alone.tell(1, a)
  assert.is(alone.learner.journal.logs.executed.length, 0)
  alone.tell(0, { type: 'page', from: 0, ids: idsOf(A, B), executed: 2, pruned: 0 }, a, b)
  // Reports about the discarded log no longer count.
  alone.tell(0, headsOf({ k: [A, B] }))
  assert.equal(alone.executed, [])
  alone.forgetSent()
  alone.tell(1, headsOf({ k: [A, B] }))
  assert.equal(alone.executed, idsOf(A, B))
  assert.equal(
    alone.sent('sync').map(({ to }) => to),
    EVERYONE,
  )
  const D = batchOn('k')
  alone.tell(2, slow(D, value([B])))
  // C was held before.
  assert.equal(alone.learner.journal.logs.executed, idsOf(A, B, D))
  const again = new Alone({ confirm: 2, earlier: alone.records })
  assert.equal(again.executed, idsOf(A, B))
  assert.equal(again.learner.journal.logs.executed, idsOf(A, B, D))
})

test('a signer that guides a resynchronization is dropped if it supplies nothing or disconnects; after another contradiction the next signer guides', () => {
  const waits = misled(2)
  waits.forgetSent()
  waits.pass(timing.recoveryTimeoutMs)
  assert.equal([...new Set(waits.sent('sync').map(({ to }) => to))].sort(), EVERYONE)
  const left = misled(2)
  left.forgetSent()
  left.step({ type: 'disconnected', now: left.now, signer: 0 })
  assert.equal([...new Set(left.sent('sync').map(({ to }) => to))].sort(), [1, 2, 3])
  left.step({ type: 'connected', now: left.now, signer: 0 })
  left.tell(3, ...chained(B, A))
  left.forgetSent()
  left.all([0, 1], headsOf({ k: [A, B] }))
  assert.equal(
    left.sent('sync').map(({ to }) => to),
    [1],
  )
})

test('a batch that was delivered at a different position than it has now is not delivered again, and delivery on its keys stops there', () => {
  const alone = misled(1)
  assert.equal(alone.executed, [B.id])
  const D = batchOn('k')
  const elsewhere = batchOn('m')
  alone.tell(0, a, b, slow(D, value([B])), slow(elsewhere, value([])))
  alone.all([0, 1, 2], headsOf({ k: [A, B, D], m: [elsewhere] }))
  assert.equal(alone.executed, idsOf(B, elsewhere))
})

test('a signer whose certificate was contradicted is not the source of every rebuild', () => {
  const peer = new Alone({ confirm: 2 })
  const [liar, replaced] = [1, slow(batchOn('k'), value([]))]
  const sources = [2, 0].map((honest) => {
    peer.tell(liar, replaced)
    peer.forgetSent()
    peer.all([liar, honest], NOT_THIS)
    return peer.sent('sync').map(({ to }) => to)
  })
  assert.equal(sources, [[liar], [0]])
})

for (const isLoaded of [false, true])
  test(`a rebuild keeps its source until it has read its log, ${isLoaded ? 'with' : 'without'} new batches`, () => {
    const peer = new Alone({ confirm: 2 })
    const replaced = chained(B, A)
    for (let rebuilds = 0; rebuilds < 2 * manifest.n && !peer.executed.includes(B.id); rebuilds++) {
      peer.tell(3, ...replaced)
      peer.forgetSent()
      peer.all([0, 1], headsOf({ k: [A, B] }))
      const source = peer.sent('sync')[0]?.to ?? -1
      peer.tell(source, { type: 'page', from: 0, ids: idsOf(A, B), executed: 2, pruned: 0 })
      if (isLoaded) {
        const independent = batchOn(`new ${rebuilds}`)
        peer.tell(source, ...chained(independent))
        peer.all([0, 1], headsOf({ [`new ${rebuilds}`]: [independent] }))
      }
      peer.tell(3, ...replaced)
      peer.tell(source, a, b)
      if (peer.learner.journal.logs.executed.at(-1) === B.id) peer.all([0, 1], headsOf({ k: [A, B] }))
    }
    assert.equal(peer.executed.slice(-2), idsOf(A, B))
  })

for (const isLate of [false, true])
  test(`a rebuild reads the log of its source ${isLate ? 'after' : 'without'} a response to an earlier SYNC`, () => {
    const peer = new Alone({ confirm: 2 })
    peer.tell(3, ...chained(B, A))
    peer.all([0, 1], headsOf({ k: [A, B] }))
    if (isLate) peer.tell(0, { type: 'page', from: 2, ids: [], executed: 2, pruned: 0 })
    peer.tell(0, { type: 'page', from: 0, ids: idsOf(A, B), executed: 2, pruned: 0 })
    peer.pass(timing.catchUpWaitMs + 10)
    assert.equal(peer.sent('fetch', 0)[0]?.message.ids, idsOf(A, B))
  })

test('the source of a rebuild cannot alone make the peer report that it is left behind', () => {
  const peer = new Alone({ confirm: 2 })
  const pruned = { type: 'page' as const, from: 0, ids: idsOf(A, B), executed: 2, pruned: 2 }
  peer.tell(3, ...chained(B, A))
  peer.all([0, 1], headsOf({ k: [A, B] }))
  peer.tell(0, pruned)
  assert.is(peer.learner.beyondReach, undefined)
  peer.pass(timing.recoveryTimeoutMs)
  peer.all(EVERYONE, pruned)
  assert.is(peer.learner.beyondReach, A.id)
})

test('a source that supplies one batch before each timeout loses its turn, and the next turn is longer', () => {
  const peer = new Alone({ confirm: 2 })
  const haves = chained(...Array.from({ length: Math.ceil(300_000 / timing.recoveryTimeoutMs) }, () => batchOn('k')))
  const [first = 0, second = 0] = [0, 1].map((source) => {
    peer.tell(3, ...haves.slice(0, 1))
    peer.all([0, 1], NOT_THIS)
    peer.forgetSent()
    return haves.findIndex((have) => {
      peer.tell(source, have)
      peer.pass(timing.recoveryTimeoutMs - 1)
      return peer.sent('sync', 2).length > 0
    })
  })
  assert.ok(first > 1 && second > first, `the turns ended after ${first} and ${second} batches`)
})

test.run()
