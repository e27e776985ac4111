// runs in CI
// slow cases run in CI
// time limit: 170 s
/**
 * A single Byzantine signer, or an outsider, cannot crash an honest signer, block a key, make
 * honest signers disagree, or exhaust their memory.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { bitmapOf } from '../../../src/lib/base/bitmap.js'
import { encodeSnapshot, snapshotAfterStateSync } from '../../../src/lib/protocol/core/journal/snapshot.js'
import { Signer } from '../../../src/lib/protocol/core/signer.js'
import { emptyView } from '../../../src/lib/protocol/model/arrival-view.js'
import { signOrder } from '../../../src/lib/protocol/model/certificate.js'
import { decodeMessage, encodeMessage, type Message, messageCodec } from '../../../src/lib/protocol/model/message.js'
import { LIMITS } from '../../../src/lib/protocol/model/protocol-limits.js'
import {
  approve,
  makeReconfigurationTransaction,
  type ReconfigurationStep,
} from '../../../src/lib/protocol/model/reconfiguration.js'
import {
  orderMessageDigest,
  promiseDigest,
  voteDigest,
} from '../../../src/lib/protocol/model/signed-statement-digests.js'
import { makeBatch, type Transaction } from '../../../src/lib/protocol/model/transaction.js'
import { countSteps } from '../../count-steps.js'
import { heldMb, newId, newIds } from '../../held-memory.js'
import { longTest } from '../../long-run.js'
import { Attack } from './attack.js'
import { fastWith } from './finality/votes-with-heights.js'
import { batchOf, FAKE, HOP_MS, SmallCluster } from './small-cluster.js'

const NO_KEY = new Uint8Array(32)
const NO_BLS = new Uint8Array(96)
const HOUR_MS = 3_600_000

/**
 * Encodes and decodes a message. Returns undefined if it cannot be decoded, because a node drops
 * such a message.
 */
function read(cluster: SmallCluster, message: Message): Message | undefined {
  const codec = messageCodec(cluster.manifest.clusterId)
  const frame = encodeMessage(codec, message)
  try {
    return decodeMessage(codec, frame)
  } catch {
    return undefined
  }
}

function offer(cluster: SmallCluster, from: number, to: number, message: Message): void {
  const came = read(cluster, message)
  if (came) cluster.inject(from, to, came)
}

function batchBy(
  cluster: SmallCluster,
  initiator: number,
  sequence: number,
  transaction: Transaction,
  key = cluster.keys[initiator]?.link ?? NO_KEY,
) {
  return makeBatch(FAKE.ed25519, cluster.manifest.clusterId, key, {
    epoch: 0,
    initiator,
    sequence,
    time: 0,
    transactions: [transaction],
  })
}

/** Executes batches on this many keys, which must be a multiple of 1,024. */
function executeOn(keys: number, cluster: SmallCluster): void {
  for (let i = 0; i < keys / 1024; i++) {
    const transactions = Array.from({ length: 16 }, (_, t) =>
      cluster.transaction(Array.from({ length: 64 }, (_, k) => `${i}/${t}/${k}`)),
    )
    cluster.submitAll(0, transactions)
    cluster.run(500)
  }
  cluster.run(5000)
}

/** The eviction of signer 4 of 5, or 3 of 4, approved by all. */
function evicting({ manifest, keys }: SmallCluster): Transaction {
  const step: ReconfigurationStep = {
    type: 'evict',
    publicKey: manifest.signers.at(-1)?.publicKey ?? new Uint8Array(48),
  }
  const approvals = new Map(
    keys.slice(0, manifest.n).map(({ bls }, seat) => [seat, approve(FAKE.bls, manifest, step, bls)]),
  )
  const change = makeReconfigurationTransaction(FAKE, manifest, step, approvals, new Uint8Array(16))
  if (!change) throw new Error('no change')
  return change
}

test('a batch with the highest sequence number does not crash a signer that prunes', () => {
  const cluster = new SmallCluster({ n: 4, snapshotEvery: () => 4 })
  const batch = batchBy(cluster, 3, Number.MAX_SAFE_INTEGER, cluster.transaction(['a']))
  for (const to of [0, 1, 2]) offer(cluster, 3, to, { type: 'have', batch, certificate: null })
  cluster.run(10_000)
  for (let i = 0; i < 10; i++) assert.ok(cluster.settle(cluster.propose(0, ['b']).id))
})

test('a page that starts at the highest position does not crash a signer', () => {
  const cluster = new SmallCluster({ n: 4 })
  const [liar, victim, from] = [3, 0, Number.MAX_SAFE_INTEGER]
  const asks = () => cluster.sentOf('sync').some((sent) => sent.from === victim && sent.to === liar)
  // The Byzantine signer sends nothing else about its log.
  cluster.delay = (sent) => (sent.from === liar && ['page', 'sync'].includes(sent.message.type) ? undefined : HOP_MS)
  assert.ok(cluster.runUntil(asks))
  offer(cluster, liar, victim, { type: 'page', from, ids: [], executed: 0, pruned: 0 })
  cluster.forget()
  assert.ok(cluster.runUntil(asks))
  const { id } = cluster.propose(1, ['a'])
  offer(cluster, liar, victim, { type: 'page', from, ids: [id], executed: 0, pruned: 0 })
  assert.ok(cluster.settle(id))
  cluster.run(60_000)
})

test('a NOTICE of a very high ballot, signed by its coordinator alone, blocks no key', () => {
  const cluster = new SmallCluster({ n: 7, deltaMs: 50 })
  cluster.run(150)
  const [liar, honest] = [3, [0, 1, 2, 4, 5, 6]]
  const { id, tree } = cluster.propose(0, ['k'])
  const ballot = 7 * 300_000_000 + tree.permutation.indexOf(liar)
  const [valueDigest, proofDigest] = ['ab'.repeat(32), 'cd'.repeat(32)]
  const digest = orderMessageDigest(cluster.manifest, id, ballot, valueDigest, proofDigest)
  const round = {
    type: 'order' as const,
    valueDigest,
    proofDigest,
    signature: FAKE.ed25519.sign(cluster.keys[liar]?.link ?? NO_KEY, digest),
  }
  for (const to of honest) offer(cluster, liar, to, { type: 'notice', batchId: id, ballot, heights: new Map(), round })
  assert.ok(cluster.runUntil(() => honest.every((one) => cluster.signers[one]?.journal.isExecuted(id)), 600_000))
})

test('a transaction without keys that two signers admitted is executed by all signers or none, whatever its expiry', () => {
  const cluster = new SmallCluster({ n: 7 })
  cluster.settle(cluster.propose(6, ['warm']).id)
  const own = () => cluster.recordsOf(6, 'batch').filter(({ batch }) => batch.initiator === 6)
  // Certificates travel slowly between the two halves of the cluster.
  const initiators = new Map<string, number>()
  cluster.delay = ({ to, message }) => {
    if (message.type === 'propose') initiators.set(message.batch.id, message.batch.initiator)
    const initiator = initiators.get(batchOf(message) ?? '') ?? to
    return message.type === 'certificate' && initiator < 4 !== to < 4 ? 500 : HOP_MS
  }
  const twice = cluster.transaction([], 'twice', { expiry: 100 })
  cluster.submit(6, cluster.transaction(['z']), 100)
  cluster.submit(6, twice, 100)
  // The transaction waits in the queue for another transaction, which arrives a second later.
  cluster.submit(6, cluster.transaction(['x']), 101)
  cluster.runUntil(() => own().length === 3)
  const txId = cluster.submit(0, twice, 100)
  cluster.run(60_000)
  const applied = cluster.executed.map((all) =>
    all.some(({ batch, skipped }) => batch.txIds.some((one, i) => one === txId && !skipped.has(i))),
  )
  assert.is(new Set(applied).size, 1, `executed at signers 0 to 6: ${applied}`)
})

test('a batch carries the time of its creation, not the time of the last client request', () => {
  const cluster = new SmallCluster({ n: 4 })
  cluster.settle(cluster.propose(0, ['warm']).id)
  for (const other of [1, 2, 3]) cluster.cut(0, other)
  for (let i = 0; i <= cluster.manifest.window; i++) {
    cluster.submit(0, cluster.transaction([`${i}`], '', { expiry: 1_700_000_060 }), 1_700_000_000)
    cluster.run(2000)
  }
  cluster.run(HOUR_MS)
  for (const other of [1, 2, 3]) cluster.join(0, other)
  cluster.run(60_000)
  assert.ok((cluster.recordsOf(0, 'batch').at(-1)?.batch.time ?? 0) >= 1_700_003_600)
})

test('a batch of transactions left over from an epoch also carries the time of its creation', () => {
  const cluster = new SmallCluster({ n: 5 })
  cluster.settle(cluster.propose(0, ['warm']).id)
  // No other signer receives this batch before the epoch ends.
  let alone: string | undefined
  cluster.delay = ({ message }) => (alone === undefined || batchOf(message) === alone ? undefined : HOP_MS)
  cluster.submit(0, cluster.transaction(['a'], '', { expiry: 1_700_000_060 }))
  alone = cluster.recordsOf(0, 'batch').at(-1)?.batch.id
  cluster.submit(1, evicting(cluster))
  assert.ok(
    cluster.runUntil(() => cluster.done.some(({ signer, effect }) => signer === 0 && effect.type === 'next-epoch')),
  )
  const journal = cluster.signers[0]?.journal
  const { bls, link } = cluster.keys[0] ?? { bls: NO_KEY, link: NO_KEY }
  if (!journal) throw new Error('no signer')
  journal.apply({ type: 'epoch' })
  const options = {
    self: 0,
    manifest: cluster.manifest,
    crypto: FAKE,
    blsSecretKey: bls,
    linkSecretKey: link,
    check: () => undefined,
    journal,
  }
  const effects = new Signer(options).step({ type: 'start', now: HOUR_MS, time: 1_700_003_600 })
  const times = effects.flatMap((effect) =>
    effect.type === 'persist' && effect.record.type === 'batch' ? [effect.record.batch.time] : [],
  )
  assert.equal(times, [1_700_003_600])
})

longTest(
  'a Byzantine signer’s reconfiguration blocks nothing, although there are too many keys for a reconfiguration',
  () => {
    const cluster = new SmallCluster({ n: 4 })
    executeOn(LIMITS.keysPerChange + 1024, cluster)
    cluster.delay = ({ message }) => (read(cluster, message) ? HOP_MS : undefined)
    const batch = batchBy(cluster, 3, 0, evicting(cluster))
    for (const to of [0, 1, 2]) offer(cluster, 3, to, { type: 'have', batch, certificate: null })
    cluster.run(10_000)
    const { id } = cluster.propose(0, ['other'])
    const isDone = cluster.runUntil(
      () => [0, 1, 2].every((one) => cluster.signers[one]?.journal.isExecuted(id)),
      300_000,
    )
    cluster.crash(1)
    assert.not.throws(() => cluster.restart(1))
    assert.ok(isDone)
  },
)

test('the round state of a batch that its root signer did not sign is discarded', () => {
  const cluster = new SmallCluster({ n: 4 })
  const batches = Array.from({ length: 100 }, (_, sequence) =>
    batchBy(cluster, 3, sequence, cluster.transaction(['k']), NO_KEY),
  )
  for (const batch of batches) offer(cluster, 3, 1, { type: 'propose', batch, reference: emptyView() })
  cluster.run(HOUR_MS)
  assert.is(batches.filter(({ id }) => cluster.signers[1]?.components.rounds.get(id)).length, 0)
})

longTest('only a limited number of orders of unknown batches is kept', () => {
  const cluster = new SmallCluster({ n: 4, delay: () => undefined })
  const before = heldMb()
  for (let i = 0; i < 20; i++) {
    const value = { base: new Map(), predecessors: newIds(32_768), tallies: null }
    const proof = { type: 'votes' as const, votes: { entries: [], signature: NO_BLS } }
    offer(cluster, 3, 1, {
      type: 'order',
      order: { epoch: 0, batchId: newId(), ballot: 0, value, proof, signature: new Uint8Array(64) },
    })
  }
  cluster.run(HOUR_MS)
  cluster.forget()
  const grown = heldMb() - before
  assert.ok(grown < 45, `${grown} MB`)
})

longTest('the blockers of promises count towards the limit on remembered statements', () => {
  const cluster = new SmallCluster({ n: 4, delay: () => undefined })
  const before = heldMb()
  const signers = bitmapOf(4, [3])
  const half = () => {
    const statements = [{ voteDigest: newId(), accepted: null, blockers: newIds(4096), signers }]
    return { type: 'promises' as const, batchId: newId(), promises: { ballot: 1, statements, signature: NO_BLS } }
  }
  for (let i = 0; i < 12; i++) offer(cluster, 3, 1, { type: 'halves', items: Array.from({ length: 16 }, half) })
  cluster.forget()
  const grown = heldMb() - before
  assert.ok(grown < 60, `${grown} MB`)
})

longTest('remembered views take no more memory than those of ordinary batches', () => {
  const cluster = new SmallCluster({ n: 4 })
  const before = heldMb()
  for (let i = 0; i < 24; i++) {
    const heights = new Map(Array.from({ length: 32_768 }, (_, key) => [`${i}/${key}`, 1]))
    const votes = {
      entries: [{ view: { heights, pending: newIds(8192) }, signers: bitmapOf(4, [3]) }],
      signature: NO_BLS,
    }
    assert.ok(read(cluster, { type: 'vote', batchId: newId(), postponed: bitmapOf(4, []), votes }))
  }
  const grown = heldMb() - before
  assert.ok(grown < 45, `${grown} MB`)
})

test('a vote set with one signer in thousands of entries costs next to nothing', () => {
  const cluster = new SmallCluster({ n: 7, delay: () => undefined })
  const [batchId, signers, postponed] = [newId(), bitmapOf(7, [3]), bitmapOf(7, [])]
  const viewOf = (height: number) => ({ heights: new Map([['k', height]]), pending: [] })
  // One valid vote, which all following votes contradict.
  const signature = FAKE.bls.sign(cluster.keys[3]?.bls ?? NO_KEY, voteDigest(cluster.manifest, batchId, viewOf(1)))
  offer(cluster, 3, 1, {
    type: 'vote',
    batchId,
    postponed,
    votes: { entries: [{ view: viewOf(1), signers }], signature },
  })
  const setOf = (from: number) => ({
    entries: Array.from({ length: 3000 }, (_, i) => ({ view: viewOf(from + i), signers })),
    signature: NO_BLS,
  })
  const message: Message = { type: 'shares', batchId, votes: [2, 3002, 6002].map(setOf), accepts: [] }
  let shares: Message | undefined
  const reading = countSteps(() => {
    shares = read(cluster, message)
  })
  const taking = countSteps(() => shares && cluster.inject(3, 1, shares))
  assert.ok(taking < reading, `${taking} steps, and ${reading} to write and read it`)
})

longTest('an INQUIRE that lists one batch a thousand times gets one response about that batch', () => {
  const cluster = new SmallCluster({ n: 4, delay: () => undefined })
  const deps = (t: number) => Array.from({ length: 64 }, (_, k) => `${t}/${k}`)
  let batchId = ''
  for (let sequence = 0; sequence < 64; sequence++) {
    const transactions = Array.from({ length: 16 }, (_, t) => cluster.transaction(deps(t)))
    const body = { epoch: 0, initiator: 3, sequence, time: 0, transactions }
    const batch = makeBatch(FAKE.ed25519, cluster.manifest.clusterId, cluster.keys[3]?.link ?? NO_KEY, body)
    offer(cluster, 3, 1, { type: 'have', batch, certificate: null })
    batchId = batch.id
  }
  const once = countSteps(() => cluster.inject(3, 1, { type: 'inquire', items: [{ batchId, rank: 0 }] }))
  const often = countSteps(() =>
    cluster.inject(3, 1, { type: 'inquire', items: Array.from({ length: 1024 }, () => ({ batchId, rank: 0 })) }),
  )
  assert.ok(often < 50 * once + 20, `${often} steps, and ${once} for one`)
})

test('the guard holds if a response contains data that the signer cannot interpret yet', () => {
  const story = new Attack({ n: 5, liars: [3, 4], deltaMs: 50 })
  const { cluster } = story
  const [p, u, b] = [story.batch(4), story.batch(4), story.batch(3)]
  story.arrive(b, [2])
  story.arrive(p, [0, 1, 2])
  // Only signer 0 executes the first batch, and it votes for the second with a height that no other
  // signer has reached.
  story.give(story.fast(p, [0, 1, 3, 4]), [0])
  offer(cluster, 4, 0, { type: 'propose', batch: u, reference: { heights: new Map([['k', 1]]), pending: [] } })
  story.arrive(u, [1])
  story.arrive(b, [1])
  story.give(fastWith(story, u, [0, 1, 3, 4], { heights: new Map([['k', 1]]), pending: [] }), [0])
  assert.equal(cluster.orderAt(0), [p.id, u.id])
  const order = story.orderOfVotes(b, story.votes(b, [1, 2, 3, 4], [p]))
  story.order(order, [1, 2], 150)
  story.give(story.certified(order), [1, 2])
  cluster.run(500)
  const orders = [0, 1, 2].map((one) =>
    cluster
      .orderAt(one)
      .map((id) => [p.id, u.id, b.id].indexOf(id))
      .join(),
  )
  assert.not.ok(story.fork(u, b), `the three batches at signers 0 to 2: ${orders.join('; ')}`)
})

test('the guard holds if a Byzantine signer exhausts its limit of undecided batches to hide a batch from a signer', () => {
  const story = new Attack({ n: 5, liars: [3, 4], deltaMs: 50 })
  const { cluster } = story
  const [u, b] = [story.batch(4), story.batch(3)]
  for (let i = 0; i < 64; i++)
    offer(cluster, 3, 0, {
      type: 'have',
      batch: batchBy(cluster, 3, i, cluster.transaction([`${i}`])),
      certificate: null,
    })
  story.arrive(b, [2])
  story.arrive(u, [0, 1])
  story.arrive(b, [1])
  story.give(story.fast(u, [0, 1, 3, 4]), [0])
  const order = story.orderOfVotes(b, story.votes(b, [1, 2, 3, 4]))
  story.order(order, [1, 2], 150)
  story.give(story.certified(order), [1, 2])
  cluster.run(100)
  assert.not.ok(
    story.fork(u, b),
    `executed first at signers 0 to 2: ${[0, 1, 2].map((one) => [u.id, b.id].indexOf(cluster.orderAt(one)[0] ?? ''))}`,
  )
})

test('a batch that another signer holds is admitted immediately, however many batches of its root signer are deferred', () => {
  const cluster = new SmallCluster({ n: 5, deltaMs: 50 })
  cluster.delay = () => undefined
  const batches = Array.from({ length: 65 }, (_, i) => batchBy(cluster, 3, i + 1, cluster.transaction([`${i}`])))
  const last = batches.pop()
  if (!last) throw new Error('no batch')
  for (const batch of batches) offer(cluster, 3, 0, { type: 'have', batch, certificate: null })
  offer(cluster, 1, 0, { type: 'have', batch: last, certificate: null })
  assert.ok(cluster.signers[0]?.journal.hasArrived(last.id))
})

test('the guard holds if a Byzantine signer falsely lists signers as voters, so that they would not be sent the batch', () => {
  const story = new Attack({ n: 5, liars: [3, 4], deltaMs: 50 })
  const { cluster } = story
  story.delayOf = () => 45
  const [u, b] = [story.batch(4), story.batch(3)]
  story.arrive(b, [2])
  story.arrive(u, [0, 1])
  story.arrive(b, [1])
  story.give(story.fast(u, [0, 1, 3, 4]), [0])
  const order = story.orderOfVotes(b, story.votes(b, [1, 2, 3, 4]))
  const votes = { entries: [{ view: emptyView(), signers: bitmapOf(5, [0, 1, 2, 3, 4]) }], signature: NO_BLS }
  story.order(story.forged(b, order.value, { type: 'votes', votes }), [1, 2], 0)
  story.order(order, [1, 2], 150)
  story.give(story.certified(order), [1, 2])
  cluster.run(100)
  assert.not.ok(
    story.fork(u, b),
    `executed first at signers 0 to 2: ${[0, 1, 2].map((one) => [u.id, b.id].indexOf(cluster.orderAt(one)[0] ?? ''))}`,
  )
})

test('the guard holds if very many batches contradict another', () => {
  const story = new Attack({ n: 5, liars: [3, 4], deltaMs: 50 })
  const { cluster } = story
  const before = Array.from({ length: 65 }, (_, i) => story.batch(3 + (i % 2)))
  const [b, last] = [story.batch(3), before[64]]
  if (!last) throw new Error('no batch')
  story.arrive(b, [2])
  for (const u of before) story.arrive(u, [0, 1, 2])
  story.arrive(b, [1])
  const certificates = before.map((u, i) => ({
    type: 'fast' as const,
    epoch: 0,
    batchId: u.id,
    votes: story.votes(u, [0, 1, 3, 4], before.slice(0, i)),
  }))
  for (const certificate of certificates) story.give(certificate, [0])
  const order = story.orderOfVotes(b, story.votes(b, [1, 2, 3, 4], before.slice(0, 64)))
  story.order(order, [1, 2], 150)
  story.give(story.certified(order), [1, 2])
  cluster.run(500)
  const placesOf = (id: string) => [0, 1, 2].map((one) => cluster.orderAt(one).indexOf(id))
  assert.not.ok(story.fork(last, b), `places of the last one: ${placesOf(last.id)}; of the other: ${placesOf(b.id)}`)
})

test('a signed statement about a batch of an earlier epoch, whose root signer has left the signer set, crashes no signer', () => {
  const cluster = new SmallCluster({ n: 9 })
  // The last signer proposes a batch and is then evicted, so that no signer has its index any more.
  const { id } = cluster.propose(8, ['k'])
  assert.ok(cluster.settle(id))
  cluster.submit(1, evicting(cluster))
  assert.ok(
    cluster.runUntil(() => cluster.done.some(({ signer, effect }) => signer === 0 && effect.type === 'next-epoch')),
  )
  const journal = cluster.signers[0]?.journal
  const { bls, link } = cluster.keys[0] ?? { bls: NO_KEY, link: NO_KEY }
  if (!journal) throw new Error('no signer')
  journal.apply({ type: 'epoch' })
  const options = {
    self: 0,
    manifest: cluster.manifest,
    crypto: FAKE,
    blsSecretKey: bls,
    linkSecretKey: link,
    check: () => undefined,
    journal,
  }
  const signer = new Signer(options)
  signer.step({ type: 'start', now: HOUR_MS })
  signer.step({ type: 'connected', now: HOUR_MS, signer: 3 })
  const order = { valueDigest: newId(), proofDigest: newId(), signature: new Uint8Array(64) }
  const message = read(cluster, { type: 'halves', items: [{ type: 'order', batchId: id, ballot: 0, order }] })
  assert.ok(message)
  assert.not.throws(() => message && signer.step({ type: 'message', now: HOUR_MS, from: 3, message }))
})

longTest(
  'a vote that reaches far back on many keys produces no order that its root signer cannot decode again, and blocks no key',
  () => {
    const cluster = new SmallCluster({ n: 5 })
    const keys = Array.from({ length: 40 }, (_, key) => `k${key}`)
    const past = Array.from({ length: 40_000 }, (_, i) => ({
      type: 'batch' as const,
      id: newId(),
      initiator: 0,
      isFast: true,
      keys: [keys[i % 40] ?? ''],
      transactions: { txIds: new Uint8Array() },
    }))
    const journal = encodeSnapshot(
      cluster.manifest.clusterId,
      snapshotAfterStateSync({ records: 0, executed: past.length, changes: [] }),
    )
    // Signer 4 claims that it has executed nothing.
    for (const one of [0, 1, 2, 3]) cluster.bases[one] = { records: 0, history: past, journal }
    for (const one of [0, 1, 2, 3, 4]) cluster.crash(one)
    for (const one of [0, 1, 2, 3, 4]) cluster.restart(one)
    cluster.run(1000)
    let [a, b] = ['', '']
    cluster.delay = ({ to, message }) => {
      if (!read(cluster, message)) return undefined
      if (message.type !== 'propose') return HOP_MS
      const isFirst = message.batch.id === a
      return isFirst === (to === 2) ? HOP_MS : 2 * HOP_MS
    }
    const own = (one: number) =>
      cluster.recordsOf(one, 'batch').find(({ batch }) => batch.initiator === one)?.batch.id ?? ''
    cluster.submit(0, cluster.transaction(keys))
    a = own(0)
    cluster.submit(1, cluster.transaction(keys))
    b = own(1)
    const isDone = cluster.runUntil(
      () => [0, 1, 2, 3].every((one) => [a, b].every((id) => cluster.signers[one]?.journal.isExecuted(id))),
      300_000,
    )
    cluster.crash(0)
    assert.not.throws(() => cluster.restart(0))
    assert.ok(isDone)
  },
)

longTest(
  'a reconfiguration blocks nothing if some signers have executed too much for a reconfiguration, and others have not',
  () => {
    const cluster = new SmallCluster({ n: 7 })
    executeOn(24 * 1024, cluster)
    const honest = [0, 1, 2, 3, 4, 5]
    // A batch on one more key, which signers 3 to 5 learn of a little later.
    cluster.delay = ({ from, to, message }) => {
      if (from === 6 || !read(cluster, message)) return undefined
      return message.type === 'certificate' && to >= 3 ? 300 : HOP_MS
    }
    const { id: last } = cluster.propose(0, ['one more'])
    assert.ok(
      cluster.runUntil(
        () =>
          cluster.signers[0]?.journal.isExecuted(last) === true &&
          cluster.signers[1]?.journal.isExecuted(last) === true,
      ),
    )
    const change = batchBy(cluster, 6, 0, evicting(cluster))
    for (const to of honest) offer(cluster, 6, to, { type: 'have', batch: change, certificate: null })
    cluster.run(10_000)
    cluster.delay = ({ from, message }) => (from === 6 || !read(cluster, message) ? undefined : HOP_MS)
    // The cluster makes progress with or without the reconfiguration.
    const txId = cluster.submit(0, cluster.transaction(['other']))
    const goesOn = ({ journal }: Signer) => journal.isExecuted(change.id) || journal.hasExecuted(txId)
    const isDone = cluster.runUntil(
      () => honest.every((one) => cluster.signers[one] && goesOn(cluster.signers[one])),
      600_000,
    )
    assert.ok(
      isDone,
      `holding the change: ${honest.filter((one) => cluster.signers[one]?.journal.hasArrived(change.id))}`,
    )
  },
)

longTest('a HEARD that requests the same signed statements a thousand times costs as much as one request', () => {
  const cluster = new SmallCluster({ n: 4 })
  const { id: batchId } = cluster.propose(0, ['a'])
  cluster.settle(batchId)
  cluster.delay = () => undefined
  const signers = bitmapOf(4, [3])
  // Promises of the Byzantine signer, each with the maximum number of blockers.
  for (let ballot = 1; ballot <= 32; ballot++) {
    const statement = { voteDigest: newId(), accepted: null, blockers: newIds(4096) }
    const signature = FAKE.bls.sign(
      cluster.keys[3]?.bls ?? NO_KEY,
      promiseDigest(cluster.manifest, batchId, ballot, statement),
    )
    offer(cluster, 3, 1, {
      type: 'halves',
      items: [{ type: 'promises', batchId, promises: { ballot, statements: [{ ...statement, signers }], signature } }],
    })
  }
  const heard = (lines: number): Message => {
    const said = Array.from({ length: Math.min(lines, 64) }, () => ({
      type: 'accept' as const,
      ballot: 0,
      valueDigest: newId(),
      signers,
    }))
    return { type: 'heard', items: Array.from({ length: Math.ceil(lines / 64) }, () => ({ batchId, said })) }
  }
  cluster.run(1000)
  offer(cluster, 3, 1, heard(1))
  cluster.run(1000)
  const once = countSteps(() => offer(cluster, 3, 1, heard(1)))
  cluster.run(1000)
  const often = countSteps(() => offer(cluster, 3, 1, heard(1024)))
  assert.ok(often < 20 * once + 100, `${often} steps, and ${once} for one line`)
})

longTest('a proof with the maximum number of predecessors is hardly more work to verify than to decode', () => {
  const cluster = new SmallCluster({ n: 4 })
  const { id: batchId } = cluster.propose(3, ['a'])
  cluster.settle(batchId)
  const known = cluster.signers[1]?.journal.get(batchId)
  const certificate = known?.committed?.certificate
  if (!known || certificate?.type !== 'fast') throw new Error('no fast certificate')
  const predecessors = newIds(32_768)
  const value = { base: new Map(), predecessors, tallies: { m: 4, inc: new Map(predecessors.map((one) => [one, 4])) } }
  const proof = { type: 'votes' as const, votes: certificate.votes }
  const order = signOrder(FAKE, cluster.manifest, cluster.keys[3]?.link ?? NO_KEY, { batchId, ballot: 0, value, proof })
  const message: Message = { type: 'proof', evidence: { type: 'false-order', batch: known.batch, order } }
  let came: Message | undefined
  const reading = countSteps(() => {
    came = read(cluster, message)
  })
  const judging = countSteps(() => came && cluster.inject(3, 1, came))
  assert.ok(judging < 10 * reading, `${judging} steps, and ${reading} to write and read it`)
})

longTest('FINALS that list one batch a thousand times cause it to be checked once', () => {
  const cluster = new SmallCluster({ n: 4, deltaMs: 50 })
  cluster.run(1000)
  const transactions = () =>
    Array.from({ length: 16 }, (_, t) => cluster.transaction(Array.from({ length: 64 }, (_, k) => `${t}/${k}`)))
  cluster.submitAll(0, transactions())
  const batchId = cluster.recordsOf(0, 'batch').at(-1)?.batch.id ?? ''
  assert.ok(cluster.runUntil(() => cluster.signers[1]?.journal.get(batchId)?.vote !== undefined))
  // The Byzantine signer runs a slow round for a later conflicting batch, so the first batch's
  // certificate stays a lock.
  for (let sequence = 0; sequence < 60; sequence++) {
    const body = { epoch: 0, initiator: 3, sequence, time: 0, transactions: transactions() }
    const batch = makeBatch(FAKE.ed25519, cluster.manifest.clusterId, cluster.keys[3]?.link ?? NO_KEY, body)
    offer(cluster, 3, 1, { type: 'have', batch, certificate: null })
    const [valueDigest, proofDigest] = [newId(), newId()]
    const signature = FAKE.ed25519.sign(
      cluster.keys[3]?.link ?? NO_KEY,
      orderMessageDigest(cluster.manifest, batch.id, 0, valueDigest, proofDigest),
    )
    offer(cluster, 3, 1, {
      type: 'notice',
      batchId: batch.id,
      ballot: 0,
      heights: new Map(),
      round: { type: 'order', valueDigest, proofDigest, signature },
    })
  }
  assert.ok(cluster.runUntil(() => cluster.signers[1]?.journal.get(batchId)?.provisional !== undefined, 1000))
  const finals = (length: number): Message => ({
    type: 'finals',
    items: Array.from({ length }, () => ({ batchId, valueDigest: newId() })),
  })
  const once = countSteps(() => offer(cluster, 3, 1, finals(1)))
  const often = countSteps(() => offer(cluster, 3, 1, finals(1024)))
  assert.ok(often < 50 * once + 20, `${often} steps, and ${once} for one`)
})

longTest('batches with an invalid reconfiguration cost no more than other rejected batches', () => {
  const cluster = new SmallCluster({ n: 4, check: ({ deps }) => (deps[0] === 'bad' ? 'bad' : undefined) })
  executeOn(20 * 1024, cluster)
  cluster.delay = () => undefined
  const refused = (key: string) =>
    Array.from({ length: 200 }, (_, sequence) => batchBy(cluster, 3, sequence, cluster.transaction([key])))
  const [bad, changes] = [refused('bad'), refused('musig:epoch')]
  const give = (batches: typeof bad) =>
    countSteps(() => {
      for (const batch of batches) cluster.inject(3, 1, { type: 'have', batch, certificate: null })
    })
  const [ordinary, change] = [give(bad), give(changes)]
  assert.ok(change < 10 * ordinary + 100, `${change} steps, and ${ordinary} for others`)
})

longTest('nonexistent batches are requested less and less often', () => {
  const cluster = new SmallCluster({ n: 4 })
  for (let i = 0; i < 500; i++)
    offer(cluster, 3, 1, { type: 'timeout', batchId: newId(), ballot: 1, signature: NO_BLS })
  cluster.run(HOUR_MS)
  cluster.forget()
  cluster.run(600_000)
  const asked = cluster.sentOf('fetch').length
  assert.ok(asked < 1000, `${asked} questions in the last ten minutes`)
})

longTest('the heights in a NOTICE of an unknown batch are not kept', () => {
  const cluster = new SmallCluster({ n: 4, deltaMs: 50 })
  cluster.run(1000)
  cluster.delay = () => undefined
  const before = heldMb()
  for (let i = 0; i < 16; i++) {
    const batch = batchBy(cluster, 3, i, cluster.transaction([`${i}`]))
    offer(cluster, 3, 1, { type: 'have', batch, certificate: null })
    const [valueDigest, proofDigest] = [newId(), newId()]
    const signature = FAKE.ed25519.sign(
      cluster.keys[3]?.link ?? NO_KEY,
      orderMessageDigest(cluster.manifest, batch.id, 0, valueDigest, proofDigest),
    )
    const heights = new Map(Array.from({ length: 32_768 }, (_, key) => [`${i}/${key}`.padEnd(100, '.'), 1]))
    offer(cluster, 3, 1, {
      type: 'notice',
      batchId: batch.id,
      ballot: 0,
      heights,
      round: { type: 'order', valueDigest, proofDigest, signature },
    })
  }
  cluster.forget()
  const grown = heldMb() - before
  assert.ok(grown < 32, `${grown} MB`)
})

longTest(
  'a NOTICE that claims an empty history causes no more batches to be read from disk than the response needs',
  () => {
    const cluster = new SmallCluster({ n: 2, deltaMs: 50 })
    cluster.run(1000)
    for (let i = 0; i < 300; i++) assert.ok(cluster.settle(cluster.propose(0, ['k']).id))
    cluster.delay = () => undefined
    const batch = batchBy(cluster, 1, 0, cluster.transaction(['k']))
    offer(cluster, 1, 0, { type: 'have', batch, certificate: null })
    const [valueDigest, proofDigest] = [newId(), newId()]
    const signature = FAKE.ed25519.sign(
      cluster.keys[1]?.link ?? NO_KEY,
      orderMessageDigest(cluster.manifest, batch.id, 0, valueDigest, proofDigest),
    )
    cluster.forget()
    cluster.reads = 0
    const round = { type: 'order' as const, valueDigest, proofDigest, signature }
    offer(cluster, 1, 0, { type: 'notice', batchId: batch.id, ballot: 0, heights: new Map(), round })
    const answers = cluster.sentOf('certificate').length
    assert.is(answers, 128)
    // Three records are read per batch: its body, the signer's own vote and the certificate.
    assert.ok(cluster.reads <= 3 * answers, `${cluster.reads} records read`)
  },
)

test('a sequence number above 32 bits is not mistaken for one that was used', () => {
  const cluster = new SmallCluster({ n: 4 })
  const journal = () => cluster.signers[0]?.journal
  for (const sequence of [0, 2 ** 32]) {
    const batch = batchBy(cluster, 3, sequence, cluster.transaction(['a']))
    for (const to of [0, 1, 2]) offer(cluster, 3, to, { type: 'have', batch, certificate: null })
    assert.ok(cluster.settle(batch.id))
    assert.is(journal()?.bySequence(3, sequence), batch.id)
  }
  // A signer that must roll back its log releases the sequence numbers one by one.
  cluster.crash(0)
  cluster.records[0]?.push({ type: 'forget', stands: 0 })
  cluster.restart(0)
  assert.is(journal()?.nextSequence(3), 2 ** 32 + 1)
})

longTest('a reference that lists other keys is neither kept nor forwarded', () => {
  const cluster = new SmallCluster({ n: 4 })
  cluster.delay = () => undefined
  const before = heldMb()
  for (let i = 0; i < 16; i++) {
    const batch = batchBy(cluster, 3, i, cluster.transaction([`${i}`]))
    const heights = new Map(Array.from({ length: 32_768 }, (_, key) => [`${i}/${key}`.padEnd(20, '.'), 1]))
    offer(cluster, 3, 1, { type: 'propose', batch, reference: { heights, pending: [] } })
  }
  cluster.forget()
  const grown = heldMb() - before
  assert.ok(grown < 35, `${grown} MB`)
})

longTest('a signer that repeatedly requests ballots of executed batches does not exhaust memory', () => {
  const cluster = new SmallCluster({ n: 4, deltaMs: 50 })
  cluster.run(1000)
  const { id, tree } = cluster.propose(0, ['a'])
  cluster.settle(id)
  const before = heldMb()
  const message: Message = { type: 'timeout', batchId: id, ballot: tree.permutation.indexOf(2) + 4, signature: NO_BLS }
  for (let i = 0; i < 300_000; i++) cluster.signers[1]?.step({ type: 'message', now: cluster.now, from: 3, message })
  const grown = heldMb() - before
  cluster.forget()
  assert.ok(cluster.signers[1]?.wakeAt)
  assert.ok(grown < 16, `${grown} MB`)
})

test.run()
