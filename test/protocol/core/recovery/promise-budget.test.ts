// runs in CI
/**
 * A single Byzantine signer can make honest signers send and record only a limited amount of data.
 * Its promises are limited to a share of an order's size, and executed batches get only a few more
 * ballots.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { isOrderDecodable, type Justification, type Order } from '../../../../src/lib/protocol/model/certificate.js'
import { boundsOf } from '../../../../src/lib/protocol/model/manifest.js'
import {
  encodeMessage,
  type Message,
  messageCodec,
  type SignedPromise,
} from '../../../../src/lib/protocol/model/message.js'
import {
  justificationsThatFit,
  promisesThatFit,
  promisesThatFitLargeMessage,
  validateJustifications,
} from '../../../../src/lib/protocol/model/promise-size-limits.js'
import { LIMITS } from '../../../../src/lib/protocol/model/protocol-limits.js'
import { timeoutDigest } from '../../../../src/lib/protocol/model/signed-statement-digests.js'
import { MAX_LISTED_BATCHES } from '../../../../src/lib/protocol/model/vote-tally.js'
import { longTest } from '../../../long-run.js'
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

test('promises whose votes list more invented batches than a value can count are omitted', () => {
  const real = Array.from({ length: 500 }, (_, k) => idOf('e', k))
  const invented = (signer: number) => Array.from({ length: LIMITS.pendingPerChange }, (_, k) => idOf(`${signer}f`, k))
  const promises = new Map(
    Array.from({ length: 30 }, (_, signer) => [signer, promiseWith(signer, [], signer < 5 ? invented(signer) : real)]),
  )
  const fitting = promisesThatFit(promises, 23)
  assert.ok(new Set([...fitting.values()].flatMap(({ view }) => view.pending)).size <= MAX_LISTED_BATCHES)
  for (let signer = 5; signer < 30; signer++) assert.ok(fitting.has(signer), `honest signer ${signer} is left out`)
})

test('a large order keeps every promise, even if the Byzantine ones are no longer than the honest ones', () => {
  const listOf = (prefix: string) => Array.from({ length: LIMITS.pendingPerChange }, (_, k) => idOf(prefix, k))
  const real = listOf('e')
  const promises = new Map(
    Array.from({ length: 31 }, (_, signer) => [
      signer,
      promiseWith(signer, [], signer < 10 ? listOf(`${signer}f`) : real.slice(signer)),
    ]),
  )
  assert.ok(promisesThatFit(promises, 21).size < 31)
  assert.is(promisesThatFitLargeMessage(promises, boundsOf(31, { a: 1, b: 3 }), null, () => false).size, 31)
})

test('if the promises are too large for one order, the Byzantine promises are omitted', () => {
  const blockersOf = (signer: number) => Array.from({ length: signer < 50 ? 4096 : 170 }, (_, k) => idOf('b', k))
  const promises = new Map(
    Array.from({ length: 250 }, (_, signer) => [signer, { ...promiseWith(signer, []), blockers: blockersOf(signer) }]),
  )
  const fitting = promisesThatFit(promises, 188)
  assert.ok(fitting.size < 250, `${fitting.size} promises`)
  for (let signer = 50; signer < 250; signer++) assert.ok(fitting.has(signer), `honest signer ${signer} is left out`)
})

test('different accepted values take no room in an order, because none of them is forced', () => {
  const predecessors = Array.from({ length: 30_000 }, (_, k) => idOf('a', k))
  const accepting = (signer: number): SignedPromise => ({
    ...promiseWith(signer, []),
    accepted: { ballot: 0, valueDigest: idOf('c', signer) },
    value: { base: new Map(), predecessors, tallies: null },
  })
  assert.is(promisesThatFit(new Map(Array.from({ length: 9 }, (_, signer) => [signer, accepting(signer)])), 7).size, 9)
})

test('an order that is too large to be decoded is detected before it is recorded', () => {
  const story = new Attack({ n: 4, liars: [3] })
  const batch = story.batch(3)
  story.arrive(batch, story.honest)
  story.cluster.run(HOP_MS)
  const order: Order = story.orderOfVotes(batch, story.votes(batch, [0, 1, 2]))
  assert.ok(isOrderDecodable(order, 4))
  const predecessors = Array.from({ length: 4 * LIMITS.pendingPerChange + 1 }, (_, k) => idOf('a', k))
  assert.not.ok(isOrderDecodable({ ...order, value: { ...order.value, predecessors } }, 4))
})

longTest('nacks add nothing to a promise about batches that do not conflict, or that the refused value lists', () => {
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
  const [beside, before] = [certificates('beside', 8), certificates('k', 32)]
  // Votes step back over recent batches (VIEW-6), which a promise then lists without any nack.
  cluster.run(10_000)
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
  assert.equal(promise.blockers, [])
})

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
  // A ballot costs at most a promise, an order, an accept and the adopted certificate.
  assert.ok(most <= 4 * 5, `${most} records`)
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
