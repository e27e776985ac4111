// runs in CI
/**
 * Tests fences and closing certificates. Each safety rule prevents a scripted attack: without the
 * rule the attack succeeds, and with it the same steps fail.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { bitmapOf } from '../../../../src/lib/base/bitmap.js'
import { orderDataOf } from '../../../../src/lib/inspect/batch/build-diagram-data.js'
import { Journal } from '../../../../src/lib/protocol/core/journal/journal.js'
import { decodeSnapshot, encodeSnapshot } from '../../../../src/lib/protocol/core/journal/snapshot.js'
import { ALL_RULES, type Rules } from '../../../../src/lib/protocol/core/rules-that-tests-can-disable.js'
import { describeBatch, neighboursOf } from '../../../../src/lib/protocol/diagnostics/batch-description.js'
import { closingDigest } from '../../../../src/lib/protocol/model/epoch-closing-certificate.js'
import { signerEntry } from '../../../../src/lib/protocol/model/manifest.js'
import { encodeMessage, messageCodec } from '../../../../src/lib/protocol/model/message.js'
import { LIMITS } from '../../../../src/lib/protocol/model/protocol-limits.js'
import type { Batch } from '../../../../src/lib/protocol/model/transaction.js'
import { isLongRun, longTest } from '../../../long-run.js'
import { Attack, type AttackOptions } from '../attack.js'
import { FAKE, HOP_MS, SmallCluster } from '../small-cluster.js'
import { change } from './eviction.js'

const DELTA_MS = 50
/** Long enough for a slow round with the guard, and shorter than any recovery timeout. */
const ROUND_MS = 4 * DELTA_MS

function renewal(small: SmallCluster, time = 1, version: 1 | 2 = 2) {
  return change(small, { type: 'renew', time }, small.manifest, version).transaction
}

/** An attack in which the Byzantine signers claim to have executed whatever suits each signer. */
class FenceAttack extends Attack {
  readonly liars: readonly number[]

  constructor(options: AttackOptions) {
    super(options)
    this.liars = options.liars
    // The messages of the guard arrive in time, but catching up is slow.
    this.isHeld = ({ message }) => ['sync', 'page', 'fetch', 'closed'].includes(message.type)
  }

  fence(sequence = 0): Batch {
    return this.batchWith(this.liars.at(-1) ?? 0, sequence, renewal(this.cluster, sequence + 1))
  }

  /** Returns each signer's latest report to it in the name of the liars, signed if `isSigned`. */
  echo(signers: readonly number[], isSigned = false): void {
    const { cluster } = this
    cluster.run(5 * HOP_MS)
    for (const signer of signers) {
      const report = cluster.sentOf('executed').findLast(({ from }) => from === signer)?.message
      if (!report) continue
      const batchId = isSigned ? report.fence?.batchId : undefined
      for (const liar of this.liars) {
        const key = cluster.keys[liar]?.bls ?? new Uint8Array(32)
        const fence = batchId
          ? { batchId, signature: FAKE.bls.sign(key, closingDigest(cluster.manifest, { ...report, batchId })) }
          : null
        cluster.inject(liar, signer, { ...report, fence })
      }
    }
    cluster.run(5 * HOP_MS)
  }

  /** Runs the slow path of a fence with these votes, and returns its certificate if it has one. */
  decide(fence: Batch, voters: readonly number[]) {
    const order = this.orderOfVotes(fence, this.votes(fence, voters))
    this.order(order, this.honest, ROUND_MS)
    this.echo(this.honest)
    return this.certified(order)
  }

  /** Whether one honest signer executed the batch, and another ended the epoch without it. */
  loses(batch: Batch, fence: Batch): boolean {
    this.cluster.run(ROUND_MS)
    const orders = this.honest.map((signer) => this.cluster.orderAt(signer))
    return (
      orders.some((order) => order.includes(batch.id)) &&
      orders.some((order) => order.includes(fence.id) && !order.includes(batch.id))
    )
  }
}

function attack(rule: keyof Rules, end: string, story: (rules: Partial<Rules>) => boolean): void {
  test(`without ${rule}: ${end}`, () => assert.ok(story({ [rule]: false })))
  test(`with ${rule}: the attack fails`, () => assert.not.ok(story(ALL_RULES)))
}

/**
 * Five signers with the guard, of which the last two are Byzantine. Signers 0 and 1 vote on batch B
 * before the fence arrives, so the Byzantine signers hold a fast certificate for B in secret.
 */
function secretCertificate(rules: Partial<Rules>) {
  const story = new FenceAttack({ n: 5, liars: [3, 4], deltaMs: DELTA_MS, rules })
  const [b, fence] = [story.batch(3), story.fence()]
  story.arrive(b, [0, 1])
  story.arrive(fence, story.honest)
  story.arrive(b, [2])
  story.echo(story.honest)
  return { story, b, fence, secret: story.fast(b, [0, 1, 3, 4]) }
}

attack('stableBeforeFenceAccept', 'the epoch ends without a batch that only one signer executed', (rules) => {
  const { story, b, fence, secret } = secretCertificate(rules)
  story.give(secret, [0])
  story.echo(story.honest)
  story.give(story.decide(fence, [0, 2, 3, 4]), [1, 2])
  story.echo([1, 2], true)
  return story.loses(b, fence)
})

attack('fenceAwaitsEarlierBatches', 'a certificate appears after the fence has left out its batch', (rules) => {
  const { story, b, fence, secret } = secretCertificate(rules)
  story.give(story.decide(fence, [0, 2, 3, 4]), [1, 2])
  story.echo([1, 2], true)
  story.give(secret, [0])
  return story.loses(b, fence)
})

attack('closingAwaitsPredecessors', 'the epoch ends without a batch that the fence lists', (rules) => {
  const { story, b, fence, secret } = secretCertificate(rules)
  const certificate = story.decide(fence, [0, 1, 2, 3])
  assert.ok(certificate)
  story.give(certificate, [1, 2])
  story.echo([1, 2], true)
  story.give(secret, [0])
  return story.loses(b, fence)
})

attack('closingVerified', 'a forged closing certificate ends the epoch too early', (rules) => {
  const { story, b, fence, secret } = secretCertificate(rules)
  const { cluster } = story
  story.give(story.decide(fence, [0, 1, 2, 3]), [1])
  const set = cluster.signers[1]?.journal.executedSet
  assert.ok(set)
  const statement = { ...set, batchId: fence.id }
  const signature = FAKE.bls.sign(cluster.keys[3]?.bls ?? new Uint8Array(), closingDigest(cluster.manifest, statement))
  for (const signers of [[3], [1, 2, 3, 4]])
    cluster.inject(3, 1, { type: 'closed', closing: { ...statement, signers: bitmapOf(5, signers), signature } })
  story.give(secret, [0])
  return story.loses(b, fence)
})

attack('stableBeforeFenceVote', 'recovery moves an executed batch behind the fence', (rules) => {
  const story = new FenceAttack({ n: 8, liars: [6, 7], rules })
  const others = [1, 2, 3, 4, 5]
  story.isHeld = ({ from, to }) => from === 0 || to === 0
  const [b, fence] = [story.batch(6, [7]), story.fence()]
  story.arrive(b, [0, 1, 2, 3, 4])
  story.give(story.fast(b, [0, 1, 2, 3, 4, 6, 7]), [0])
  story.arrive(fence, story.honest)
  story.arrive(b, [5])
  story.echo(story.honest)
  // A vote of signer 0 does not list B, and leaves too few votes that do.
  const hasVoted = story.cluster.recordsOf(0, 'vote').some(({ batchId }) => batchId === fence.id)
  const order = story.orderOfVotes(fence, story.votes(fence, [hasVoted ? 0 : 4, 1, 2, 3, 5, 6, 7]))
  story.prepare(b, 1, others)
  const recovered = story.orderOfPromises(b, 1, [], { blockers: [{ type: 'order', order }] })
  story.order(recovered, others)
  story.give(story.certified(recovered), [1])
  assert.ok(story.committed(b)[1] !== undefined, 'the batch was recovered')
  return story.disagree(b)
})

attack('fencesOrdered', 'two signers end the epoch with different fences', (rules) => {
  // The script decides both fences in ballot 0, which an early ballot would interrupt.
  const story = new FenceAttack({ n: 5, liars: [3, 4], deltaMs: DELTA_MS, rules: { ...rules, shortWaits: false } })
  const [first, second] = [story.fence(0), story.fence(1)]
  story.arrive(first, story.honest)
  story.arrive(second, story.honest)
  story.echo(story.honest)
  const [earlier, later] = [story.decide(first, [0, 1, 2, 3]), story.decide(second, [0, 1, 2, 3])]
  story.give(later, [0, 1])
  story.echo([0], true)
  story.give(earlier, [1, 2])
  story.echo([2], true)
  assert.equal(story.cluster.orderAt(2), [first.id])
  return story.cluster.orderAt(0).includes(second.id)
})

attack('fenceExecutedLast', 'a signer that is behind skips the rest of the epoch', (rules) => {
  const small = new SmallCluster({ n: 5, fanout: 4, rules })
  small.delay = ({ to }) => (to === 4 ? undefined : HOP_MS)
  const b = small.propose(0, ['k'])
  assert.ok(small.runUntil(() => small.orderAt(0).includes(b.id)))
  small.submit(0, renewal(small))
  assert.ok(small.runUntil(() => small.orderAt(0).length === 2))
  const [, fence] = small.executed[0] ?? []
  const [record] = small.recordsOf(0, 'closing')
  assert.ok(fence && record)
  small.inject(0, 4, { type: 'have', batch: fence.batch, certificate: fence.certificate })
  small.inject(0, 4, { ...record, type: 'closed' })
  small.run(HOP_MS)
  return small.orderAt(4).includes(fence.batch.id)
})

test('the votes of a quorum are not a certificate for a fence', () => {
  const story = new FenceAttack({ n: 8, liars: [6, 7] })
  const fence = story.fence()
  story.arrive(fence, story.honest)
  story.echo(story.honest)
  story.give(story.fast(fence, [...story.honest, 6, 7]), story.honest)
  assert.ok(story.committed(fence).every((value) => value === undefined))
})

test('the guard does not keep a fast certificate waiting for a fence that waits for its batch', () => {
  const { story, b, fence, secret } = secretCertificate(ALL_RULES)
  assert.not.ok(story.decide(fence, [0, 2, 3, 4]))
  story.give(secret, story.honest)
  for (const signer of story.honest) assert.equal(story.cluster.orderAt(signer), [b.id])
})

test('an invalid signature on a report does not keep the honest signers from closing the epoch', () => {
  const small = new SmallCluster({ n: 5, fanout: 4 })
  small.delay = ({ from, to, message }) => {
    if (from !== 4 || message.type !== 'executed' || !message.fence) return from === 3 ? 5 * HOP_MS : HOP_MS
    small.inject(from, to, { ...message, fence: { ...message.fence, signature: FAKE.bls.sign(key, key) } })
    return undefined
  }
  const key = small.keys[4]?.bls ?? new Uint8Array(32)
  small.submit(0, renewal(small))
  assert.ok(small.runUntil(() => small.executed.every((executed) => executed.length === 1), 1000))
  assert.equal([...new Set(small.suspicions.map(({ signer }) => signer))], [4])
})

test('a root signer cannot pile up decided batches behind a fence', () => {
  const story = new FenceAttack({ n: 5, liars: [4] })
  const fence = story.fence()
  story.arrive(fence, story.honest)
  let admitted = 0
  for (let sequence = 1; sequence <= 2 * LIMITS.undecidedPerInitiator; sequence++) {
    const late = story.batchWith(4, sequence, story.cluster.transaction([`key ${sequence}`]))
    story.arrive(late, story.honest)
    if (!story.cluster.signers[0]?.journal.hasArrived(late.id)) continue
    story.give(story.fast(late, story.honest), story.honest)
    admitted++
  }
  assert.is(admitted, LIMITS.undecidedPerInitiator - 1)
  assert.equal(story.cluster.orderAt(0), [])
})

longTest('with more keys than version 1 allows, a fence needs messages as small as with one key', () => {
  const largestMessage = (transactions: number) => {
    const small = new SmallCluster({ n: 4 })
    const keysOf = (i: number) => Array.from({ length: LIMITS.keysPerTransaction }, (_, k) => `${i}/${k}`)
    small.submitAll(
      0,
      Array.from({ length: transactions }, (_, i) => small.transaction(keysOf(i))),
    )
    small.run(3000)
    const before = small.orderAt(0).length
    small.forget()
    if (transactions > 1) small.submit(0, renewal(small, 1, 1))
    const replies = small.done.flatMap(({ effect }) => (effect.type === 'reply' ? [effect.status] : []))
    small.submit(0, renewal(small))
    assert.ok(small.runUntil(() => small.executed.every((executed) => executed.length === before + 1), 1000))
    const codec = messageCodec(small.manifest.clusterId)
    return { replies, bytes: Math.max(...small.sent.map(({ message }) => encodeMessage(codec, message).length)) }
  }
  const [few, many] = [largestMessage(1), largestMessage(520)]
  assert.equal(many.replies, ['rejected'])
  // The number of executed batches takes one more byte.
  assert.is(many.bytes, few.bytes + 1)
})

test('a signer that restarts at any point of the closing still ends the epoch', () => {
  for (let afterMs = 100; afterMs <= 400; afterMs += isLongRun ? HOP_MS : 5 * HOP_MS) {
    const small = new SmallCluster({ n: 4, deltaMs: DELTA_MS })
    small.run(3 * DELTA_MS)
    assert.ok(small.settle(small.propose(1, ['k']).id))
    small.submit(0, renewal(small))
    small.run(afterMs)
    small.crash(2)
    small.restart(2)
    const hasEnded = () => small.signers.every((signer) => signer?.journal.logs.count === 2)
    assert.ok(small.runUntil(hasEnded), `restart after ${afterMs} ms`)
  }
})

test('a snapshot that is taken after a fence was rolled back replays like the records', () => {
  const small = new SmallCluster({ n: 4 })
  small.submit(0, renewal(small))
  assert.ok(small.runUntil(() => small.orderAt(0).length === 1))
  const { manifest } = small
  const [live, restored] = [new Journal(manifest), new Journal(manifest)]
  for (const record of small.records[0] ?? []) if (record.type !== 'epoch') live.apply(record)
  live.apply({ type: 'forget', stands: 0 })
  restored.restore([], decodeSnapshot(manifest.clusterId, encodeSnapshot(manifest.clusterId, live.snapshot())))
  for (const record of [...small.recordsOf(0, 'certificate'), ...small.recordsOf(0, 'closing')])
    assert.is(restored.apply(record).length, live.apply(record).length)
  assert.is(restored.logs.count, 1)
})

test('the order that is shown for a fence omits a batch that was never executed', () => {
  const story = new FenceAttack({ n: 5, liars: [3, 4], deltaMs: DELTA_MS })
  const [b, fence] = [story.batch(3), story.fence()]
  story.arrive(b, [0, 1])
  story.arrive(fence, story.honest)
  story.arrive(b, [2])
  story.echo(story.honest)
  // The two batches list each other, and more votes put B first.
  for (const [batch, other, voter] of [
    [b, fence, 2],
    [fence, b, 1],
  ] as const) {
    const order = story.orderOfVotes(batch, story.votes(batch, [0, voter, 3, 4], [other]))
    story.order(order, story.honest, ROUND_MS)
    story.give(story.certified(order), story.honest)
  }
  story.echo(story.honest, true)
  const journal = story.cluster.signers[0]?.journal
  const known = journal?.get(fence.id)
  assert.ok(journal && known)
  assert.equal(journal.logs.executed, [fence.id])
  const group = neighboursOf(journal, known)
  const described = group.map((id) => describeBatch(journal.manifest, journal, journal.get(id) ?? known, undefined))
  assert.equal(orderDataOf(described, journal.manifest).order, [fence.id])
})

test('no batch waits for an added signer that is connected but still catching up', () => {
  const small = new SmallCluster({ n: 5 })
  const signer = signerEntry(FAKE, new Uint8Array(32).fill(7), new Uint8Array(32).fill(8), 'newcomer')
  const { transaction, next } = change(small, { type: 'admit', signer }, small.manifest, 2)
  small.submit(0, transaction)
  assert.ok(small.runUntil(() => small.done.filter(({ effect }) => effect.type === 'next-epoch').length === 5))
  small.crash(0)
  small.restart(0)
  const root = small.signers[0]
  assert.ok(root)
  for (let other = 0; other < next.n; other++)
    if (other !== root.self) root.step({ type: 'connected', now: small.now, signer: other })
  // Nobody responds, so the root signer reports each signer for which it has waited.
  const requests = [{ requestId: 1, transaction: small.transaction(['k']) }]
  const effects = root.step({ type: 'submit', now: small.now, requests, time: 1 })
  for (let second = 1; second <= 8; second++)
    effects.push(...root.step({ type: 'tick', now: small.now + 1000 * second }))
  const late = effects.flatMap((effect) => (effect.type === 'suspect' && effect.kind === 'late' ? [effect.signer] : []))
  const expected = [...next.signers.keys()].filter((i) => i !== root.self && next.signers[i]?.name !== 'newcomer')
  assert.equal(late.sort(), expected)
})

test.run()
