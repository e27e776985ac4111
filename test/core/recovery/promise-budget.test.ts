// runs in CI
/**
 * A single Byzantine signer can make honest signers send and record only a limited amount of data.
 * Its promises are limited to a share of an order's size, and executed batches get only a few more
 * ballots.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { isOrderDecodable, type Justification, type Order } from '../../../src/lib/core/model/certificate.js'
import { encodeMessage, type Message, messageCodec, type SignedPromise } from '../../../src/lib/core/model/message.js'
import {
  justificationsThatFit,
  promisesThatFit,
  validateJustifications,
} from '../../../src/lib/core/model/promise-size-limits.js'
import { LIMITS } from '../../../src/lib/core/model/protocol-limits.js'
import { timeoutDigest } from '../../../src/lib/core/model/signed-statement-digests.js'
import { longTest } from '../../long-run.js'
import { Attack } from '../attack.js'
import { FAKE, HOP_MS, SmallCluster } from '../small-cluster.js'

const idOf = (prefix: string, k: number): string => prefix + k.toString(16).padStart(64 - prefix.length, '0')

/** A certificate of an unknown batch, with about this many bytes. */
function backing(batchId: string, bytes: number): Justification {
  const predecessors = Array.from({ length: Math.floor((bytes - 300) / 34) }, (_, k) => idOf('a', k))
  const value = { base: new Map(), predecessors, tallies: null }
  const signed = { signers: Uint8Array.of(0x3f), signature: new Uint8Array(96) }
  return { type: 'certificate', certificate: { type: 'slow', epoch: 0, batchId, ballot: 0, value, ...signed } }
}

/** A promise of which only the sizes matter. */
function promiseWith(signer: number, backings: Justification[], pending: string[] = []): SignedPromise {
  return {
    voteDigest: idOf('d', signer),
    accepted: null,
    blockers: backings.flatMap((one) => (one.type === 'certificate' ? [one.certificate.batchId] : [])).sort(),
    view: { heights: new Map(), pending },
    voteSignature: new Uint8Array(96),
    value: null,
    backings,
    certificate: null,
    signature: new Uint8Array(96),
  }
}

test('a Byzantine signer’s huge promise with justifications of other batches is rejected, and the ballot decides without it', () => {
  const story = new Attack({ n: 7, liars: [6] })
  const { cluster } = story
  const batch = story.batch(6, [0])
  story.arrive(batch, story.honest)
  assert.ok(
    cluster.runUntil(() =>
      cluster.sentOf('prepare', batch.id).some(({ from, message }) => from === 0 && message.ballot === 1),
    ),
  )
  const codec = messageCodec(cluster.manifest.clusterId)
  const backings = Array.from({ length: 64 }, (_, i) => backing(idOf('c', i), 129_000))
  const message: Message = {
    type: 'promise',
    batchId: batch.id,
    ballot: 1,
    promise: { ...story.promise(6, batch, 1, []), backings },
  }
  const { length } = encodeMessage(codec, message)
  assert.ok(length <= LIMITS.messageBytes && length > 0.95 * LIMITS.messageBytes, `${length} bytes`)
  cluster.inject(6, 0, message)
  cluster.runUntil(() => cluster.sentOf('order', batch.id).length > 0)
  const sizes = cluster.sentOf('order', batch.id).map((sent) => encodeMessage(codec, sent.message).length)
  assert.ok(sizes.length > 0 && sizes.every((size) => size < 100_000), `orders of ${sizes} bytes`)
  assert.ok(
    cluster.suspicions.some(
      ({ signer, reason }) => signer === 6 && /a PROMISE with a justification that matches none/.test(reason),
    ),
  )
  assert.ok(
    cluster.runUntil(() => story.honest.every((signer) => cluster.signers[signer]?.journal.get(batch.id)?.committed)),
  )
})

test('a promise has one justification for each of its blockers, and all fit into its size budget', () => {
  const [one, other] = [backing(idOf('1', 0), 1000), backing(idOf('2', 0), 1000)]
  assert.is(validateJustifications(promiseWith(0, [one, other]), 7), undefined)
  assert.match(
    validateJustifications({ ...promiseWith(0, [one]), backings: [one, one] }, 7) ?? '',
    /matches none of its blockers/,
  )
  assert.match(
    validateJustifications({ ...promiseWith(0, [one]), backings: [other] }, 7) ?? '',
    /matches none of its blockers/,
  )
  const many = Array.from({ length: 8 }, (_, k) => backing(idOf('1', k), 100_000))
  assert.match(validateJustifications(promiseWith(0, many), 7) ?? '', /more than \d+ bytes of justifications/)
  const some = justificationsThatFit(many, 7)
  assert.is(some.length, 4)
  assert.is(validateJustifications(promiseWith(0, some), 7), undefined)
})

longTest('promises that fill their size budgets and share no data fit into one order, with up to 12 signers', () => {
  for (const n of [4, 7, 12]) {
    const view = Array.from({ length: LIMITS.pendingPerView }, (_, k) => idOf('e', k))
    const ids = (signer: number) =>
      Array.from({ length: 20 }, (_, k) => backing(idOf(`${signer.toString(16)}b`, k), 60_000))
    const promises = new Map(
      Array.from({ length: n }, (_, signer) => [
        signer,
        promiseWith(signer, justificationsThatFit(ids(signer), n), view),
      ]),
    )
    assert.is(promisesThatFit(promises).size, n)
  }
})

longTest(
  'if the promises are too large for one order, the Byzantine promises are omitted, even if they share their data',
  () => {
    const n = 150
    const common = Array.from({ length: 12 }, (_, k) => backing(idOf('b', k), 20_000))
    // The Byzantine signers fill their budgets, in pairs with the same data, so that none of them is
    // the only source of that data.
    const ofLiars = (pair: number) =>
      Array.from({ length: 5 }, (_, k) => backing(idOf(`${pair.toString(16)}c`, k), 64_000))
    const backingsOf = (signer: number) => (signer < 50 ? justificationsThatFit(ofLiars(signer >> 1), n) : common)
    const promises = new Map(
      Array.from({ length: n }, (_, signer) => [signer, promiseWith(signer, backingsOf(signer))]),
    )
    const fitting = promisesThatFit(promises)
    assert.ok(fitting.size < n, `${fitting.size} promises`)
    for (let signer = 50; signer < n; signer++) assert.ok(fitting.has(signer), `honest signer ${signer} is left out`)
  },
)

test('an order that is too large to be decoded is detected before it is recorded', () => {
  const story = new Attack({ n: 4, liars: [3] })
  const batch = story.batch(3)
  story.arrive(batch, story.honest)
  story.cluster.run(HOP_MS)
  const order: Order = story.orderOfVotes(batch, story.votes(batch, [0, 1, 2]))
  assert.ok(isOrderDecodable(order))
  const predecessors = Array.from({ length: 4 * LIMITS.pendingPerChange + 1 }, (_, k) => idOf('a', k))
  assert.not.ok(isOrderDecodable({ ...order, value: { ...order.value, predecessors } }))
})

longTest(
  'nacks do not grow a signer’s promise beyond its size budget, and add nothing about batches that do not conflict',
  () => {
    const story = new Attack({ n: 7, liars: [6] })
    const { cluster } = story
    const { delay } = cluster
    cluster.delay = () => HOP_MS
    // Decided batches, on the key of the Byzantine signer's batch and on another key.
    const certificates = (key: string, count: number) =>
      Array.from({ length: count }, (): Justification => {
        const { id } = cluster.propose(0, [key])
        assert.ok(cluster.settle(id))
        const certificate = cluster.signers[0]?.journal.get(id)?.committed?.certificate
        if (!certificate) throw new Error('not committed')
        return { type: 'certificate', certificate }
      })
    const [beside, before] = [certificates('beside', 8), certificates('k', 300)]
    cluster.delay = delay
    const batch = story.batch(6, [0, 1])
    // The batch stays undecided: only the Byzantine signer nacks the order of signer 0, which then
    // responds in the next ballot.
    story.isHeld = ({ message }) => message.type === 'accept'
    story.arrive(batch, story.honest)
    assert.ok(cluster.runUntil(() => cluster.sentOf('order', batch.id).some(({ from }) => from === 0)))
    for (const some of [before, beside]) {
      for (let at = 0; at < some.length; at += 16)
        cluster.inject(6, 0, { type: 'refuse', batchId: batch.id, ballot: 1, backings: some.slice(at, at + 16) })
    }
    const promises = () =>
      cluster
        .sentOf('promise', batch.id)
        .flatMap(({ from, message }) => (from === 0 && message.ballot > 1 ? [message.promise] : []))
    assert.ok(cluster.runUntil(() => promises().length > 0))
    const [promise] = promises()
    if (!promise) throw new Error('no promise')
    const ids = (some: readonly Justification[]) =>
      some.flatMap((one) => (one.type === 'certificate' ? [one.certificate.batchId] : []))
    assert.is(promise.blockers.length, justificationsThatFit(before, 7).length)
    assert.ok(promise.blockers.length < before.length)
    assert.is(promise.blockers.filter((named) => ids(beside).includes(named)).length, 0)
    assert.is(validateJustifications(promise, 7), undefined)
  },
)

test('a Byzantine signer gets few ballots of an executed batch, and their notices are discarded', () => {
  const cluster = new SmallCluster({ n: 7, deltaMs: 50, timing: { recoveryTimeoutMs: 1000 } })
  const { id } = cluster.propose(0, ['k'])
  assert.ok(cluster.settle(id))
  cluster.run(5000)
  cluster.forget()
  const before = cluster.records.map((records) => records.length)
  // Each ballot is prepared repeatedly, as soon as the previous ballot was promised.
  for (let round = 0; round < 200; round++) {
    const ballot = Math.max(...cluster.signers.map((signer) => signer?.journal.get(id)?.promised ?? 0)) + 1
    for (let to = 0; to < 6; to++)
      cluster.inject(6, to, { type: 'timeout', batchId: id, ballot, signature: new Uint8Array(96) })
    cluster.run(100)
  }
  const prepared = new Set(cluster.sentOf('prepare', id).map(({ message }) => message.ballot)).size
  // Ballots are granted after 0, 1, 3, 7 and 15 timeouts.
  assert.ok(prepared >= 1 && prepared <= 5, `${prepared} ballots`)
  const most = Math.max(...cluster.records.map((records, i) => records.length - (before[i] ?? 0)))
  assert.ok(most <= 3 * 5, `${most} records`)
  const repeated = () => {
    cluster.forget()
    cluster.cut(0, 1)
    cluster.join(0, 1)
    return cluster.sentOf('notice', id).length
  }
  assert.ok(repeated() > 0)
  cluster.run(33_000)
  assert.is(repeated(), 0)
})

test('a signer that requests a ballot of a final batch is told that the batch is final, and is supported when it repeats the request', () => {
  const cluster = new SmallCluster({ n: 7, deltaMs: 50 })
  const { id } = cluster.propose(0, ['k'])
  assert.ok(cluster.settle(id))
  cluster.run(1000)
  cluster.forget()
  const { bls } = cluster.keys[6] ?? { bls: new Uint8Array(32) }
  const signature = FAKE.bls.sign(bls, timeoutDigest(cluster.manifest, id, 1))
  const ask = () => {
    cluster.inject(6, 1, { type: 'timeout', batchId: id, ballot: 1, signature })
    cluster.run(HOP_MS)
    return cluster.sentOf('timeout', id).filter(({ from }) => from === 1).length
  }
  assert.is(ask(), 0)
  assert.ok(cluster.sentOf('finals').some(({ from, to }) => from === 1 && to === 6))
  assert.ok(ask() > 0)
})

test.run()
