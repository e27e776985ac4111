/**
 * A learner executes the same batches as the signers, or nothing. The tests cover a new learner, a
 * restart from records, Byzantine signers, and confirmation.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { Rules } from '../../../src/lib/protocol/core/rules-that-tests-can-disable.js'
import { Learner } from '../../../src/lib/protocol/following/learner.js'
import type { Message, MessageOf } from '../../../src/lib/protocol/model/message.js'
import type { DurableRecord } from '../../../src/lib/protocol/model/write-ahead-log-records.js'
import { FAKE, SmallCluster } from '../core/small-cluster.js'

const N = 4
/** The number of the learner's link at the signers. */
const PEER = N

/**
 * A learner attached to a small cluster, in the cluster's virtual time. `bend` modifies a signer's
 * message to the learner, or returns undefined to drop it.
 */
class Beside {
  readonly executed: string[] = []
  readonly records: DurableRecord[] = []
  readonly suspected: { signer: number; reason: string }[] = []
  readonly learner: Learner
  #read = 0

  constructor(
    readonly cluster: SmallCluster,
    readonly bend: (from: number, message: Message) => Message | undefined = (_, message) => message,
    {
      confirm = 0,
      rules = {},
      earlier = [],
    }: { confirm?: number; rules?: Partial<Rules>; earlier?: DurableRecord[] } = {},
  ) {
    this.#read = cluster.sent.length
    this.learner = new Learner({ manifest: cluster.manifest, crypto: FAKE, confirm, rules })
    for (const { batch } of this.learner.restore(earlier)) this.executed.push(batch.id)
    this.#step({ type: 'start', now: cluster.now })
    for (let signer = 0; signer < N; signer++) this.#step({ type: 'connected', now: cluster.now, signer })
  }

  #step(event: Parameters<Learner['step']>[0]): void {
    for (const effect of this.learner.step(event)) {
      if (effect.type === 'persist') this.records.push(effect.record)
      if (effect.type === 'execute') this.executed.push(effect.executed.batch.id)
      if (effect.type === 'suspect') this.suspected.push(effect)
      if (effect.type === 'send') this.cluster.inject(PEER, effect.to, effect.message)
    }
  }

  /** Advances time by `ms`, and delivers the signers' messages to the learner. */
  run(ms: number): void {
    for (const end = this.cluster.now + ms; this.cluster.now < end; ) {
      this.cluster.run(5)
      for (; this.#read < this.cluster.sent.length; this.#read++) {
        const sent = this.cluster.sent[this.#read]
        const message = sent?.to === PEER ? this.bend(sent.from, sent.message) : undefined
        if (sent && message) this.#step({ type: 'message', now: this.cluster.now, from: sent.from, message })
      }
      if ((this.learner.wakeAt ?? Number.POSITIVE_INFINITY) <= this.cluster.now)
        this.#step({ type: 'tick', now: this.cluster.now })
    }
  }
}

function withBatches(count: number): { cluster: SmallCluster; ids: string[] } {
  const cluster = new SmallCluster({ n: N })
  const ids: string[] = []
  for (let i = 0; i < count; i++) {
    const { id } = cluster.propose(i % N, ['k'])
    assert.ok(cluster.settle(id))
    ids.push(id)
  }
  return { cluster, ids }
}

/** A certificate with the signature of something else. */
function forged(message: Message): Message {
  if (message.type !== 'have' || !message.certificate) return message
  const signature = new Uint8Array(96).fill(7)
  const { certificate } = message
  return {
    ...message,
    certificate:
      certificate.type === 'fast'
        ? { ...certificate, votes: { ...certificate.votes, signature } }
        : { ...certificate, signature },
  }
}

test('a new learner executes every batch, old and new, in the signers’ order', () => {
  const { cluster, ids } = withBatches(5)
  const beside = new Beside(cluster)
  beside.run(3000)
  assert.equal(beside.executed, ids)
  const next = cluster.propose(1, ['k']).id
  beside.run(200)
  // The learner had to request nothing, because signers push batches to the nodes that have
  // compared logs with them.
  assert.equal(beside.executed, [...ids, next])
  assert.is(beside.learner.journal.logs.orderDigest, cluster.signers[0]?.journal.logs.orderDigest)
  assert.is(beside.suspected.length, 0)
})

test('a restarted learner immediately has its earlier batches, and fetches the rest', () => {
  const { cluster, ids } = withBatches(3)
  const before = new Beside(cluster)
  before.run(3000)
  assert.equal(before.executed, ids)
  const next = cluster.propose(2, ['k']).id
  assert.ok(cluster.settle(next))
  const after = new Beside(cluster, undefined, { earlier: before.records })
  assert.equal(after.executed, ids)
  after.run(3000)
  assert.equal(after.executed, [...ids, next])
})

test('forged certificates of one signer, or of all but one, are not executed, and other signers are asked; without verification they are executed', () => {
  const lying = (liars: number[]) => (from: number, message: Message) =>
    liars.includes(from) ? forged(message) : message
  for (const liars of [[0], [0, 1, 3]]) {
    const { cluster, ids } = withBatches(4)
    const beside = new Beside(cluster, lying(liars))
    beside.run(8000)
    assert.equal(beside.executed, ids)
    assert.ok(beside.suspected.length > 0)
    assert.ok(beside.suspected.every(({ signer }) => liars.includes(signer)))
  }
  const { cluster } = withBatches(2)
  const strict = new Beside(cluster, lying([0, 1, 2, 3]))
  strict.run(4000)
  assert.equal(strict.executed, [])
  const credulous = new Beside(cluster, lying([0, 1, 2, 3]), { rules: { learnerVerifies: false } })
  credulous.run(4000)
  assert.is(credulous.executed.length, 2)
})

test('a learner survives pages with gaps, unknown or repeated batches, an unresponsive signer, and a certificate with a wrong batch', () => {
  const { cluster, ids } = withBatches(6)
  const { cluster: other } = withBatches(1)
  const foreign = other.recordsOf(0, 'batch')[0]?.batch
  assert.ok(foreign)
  const page = (message: Message, change: (page: MessageOf<'page'>) => MessageOf<'page'>) =>
    message.type === 'page' ? change(message) : message
  const lies: ((message: Message) => Message | undefined)[] = [
    (message) => page(message, (one) => ({ ...one, ids: one.ids.filter((_, i) => i % 2 === 1) })),
    (message) =>
      page(message, (one) => ({ ...one, ids: one.ids.map((_, i) => `${i}${i}`.padStart(64, 'a')), executed: 2 ** 40 })),
    (message) =>
      page(message, (one) => ({ ...one, ids: Array.from({ length: 500 }, () => one.ids[0] ?? ''), executed: 2 ** 40 })),
    () => undefined,
    (message) => (message.type === 'have' ? { ...message, batch: foreign } : message),
  ]
  for (const lie of lies) {
    const beside = new Beside(cluster, (from, message) => (from === 2 ? message : lie(message)))
    beside.run(20_000)
    assert.equal(beside.executed, ids, `lie ${lies.indexOf(lie)}`)
    assert.ok(beside.suspected.every(({ signer }) => signer !== 2))
  }
})

test('a learner executes when k signers confirm, and not before; signers that report a different log do not count', () => {
  const { cluster, ids } = withBatches(3)
  const other = (message: Message): Message =>
    message.type === 'heads'
      ? {
          ...message,
          heads: new Map([...message.heads].map(([key, { height }]) => [key, { height, head: 'ab'.repeat(32) }])),
        }
      : message
  const enough = new Beside(cluster, (from, message) => (from === 3 ? other(message) : message), { confirm: 3 })
  enough.run(4000)
  assert.equal(enough.executed, ids)
  const tooFew = new Beside(cluster, (from, message) => (from === 3 ? other(message) : message), { confirm: 4 })
  tooFew.run(4000)
  assert.equal(tooFew.executed, [])
  assert.equal(tooFew.learner.journal.logs.executed, ids)
  const restored = new Beside(cluster, undefined, { confirm: 3, earlier: enough.records })
  assert.equal(restored.executed, ids)
})

test('if more signers than can be Byzantine contradict it, a learner rebuilds its log, and delivers nothing twice', () => {
  const { cluster, ids } = withBatches(3)
  let lying = true
  const other = (message: Message): Message =>
    lying && message.type === 'heads'
      ? {
          ...message,
          heads: new Map([...message.heads].map(([key, { height }]) => [key, { height, head: 'cd'.repeat(32) }])),
        }
      : message
  const beside = new Beside(cluster, (_, message) => other(message), { confirm: 2 })
  beside.run(2000)
  assert.ok(beside.records.some(({ type }) => type === 'forget'))
  assert.equal(beside.executed, [])
  lying = false
  beside.run(20_000)
  assert.equal(beside.executed, ids)
  assert.equal(new Beside(cluster, undefined, { confirm: 2, earlier: beside.records }).executed, ids)
})

test('signers accept no vote, timeout or proposal from a peer, and do not count the peer', () => {
  const { cluster, ids } = withBatches(1)
  const batch = cluster.recordsOf(0, 'batch')[0]?.batch
  assert.ok(batch)
  cluster.forget()
  for (let to = 0; to < N; to++) {
    cluster.inject(PEER, to, { type: 'timeout', batchId: ids[0] ?? '', ballot: 1, signature: new Uint8Array(96) })
    cluster.inject(PEER, to, { type: 'vote', batchId: ids[0] ?? '', votes: null, postponed: new Uint8Array([1]) })
    cluster.inject(PEER, to, { type: 'finals', items: [{ batchId: ids[0] ?? '', valueDigest: ids[0] ?? '' }] })
    cluster.inject(PEER, to, { type: 'have', batch, certificate: null })
  }
  cluster.run(1000)
  assert.is(cluster.sent.filter(({ to }) => to === PEER).length, 0)
  assert.is(cluster.suspicions.length, 0)
  assert.ok(cluster.settle(cluster.propose(0, ['k']).id))
})

test('a batch that a signer of a later epoch pushes does not interrupt catching up', () => {
  const { cluster, ids } = withBatches(1)
  const learner = new Learner({ manifest: cluster.manifest, crypto: FAKE })
  const receive = (message: Message) => learner.step({ type: 'message', now: 0, from: 0, message })
  learner.step({ type: 'start', now: 0 })
  learner.step({ type: 'connected', now: 0, signer: 0 })
  receive({ type: 'page', from: 0, ids, executed: 1, pruned: 0 })
  // The learner looks only at the id and the epoch of such a batch.
  const id = 'f'.repeat(64)
  receive({ type: 'have', batch: { id, epoch: 1 }, certificate: { batchId: id } } as MessageOf<'have'>)
  const effects = learner.step({ type: 'tick', now: cluster.manifest.timing.catchUpWaitMs })
  assert.ok(effects.some((effect) => effect.type === 'send' && effect.message.type === 'fetch'))
})

test.run()
