// runs in CI
/** The messages that a signer holds for later stay within a budget for each sender (MSG-6). */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { HeldMemory, HeldMessages, memoryOf } from '../../../src/lib/protocol/core/held-messages.js'
import { treeOf } from '../../../src/lib/protocol/model/aggregation-tree.js'
import { emptyView } from '../../../src/lib/protocol/model/arrival-view.js'
import { type Justification, type PromiseSet, signOrder } from '../../../src/lib/protocol/model/certificate.js'
import type { Message } from '../../../src/lib/protocol/model/message.js'
import { LIMITS } from '../../../src/lib/protocol/model/protocol-limits.js'
import { makeBatch } from '../../../src/lib/protocol/model/transaction.js'
import type { VoteSet } from '../../../src/lib/protocol/model/vote-set.js'
import { heldMb, newId } from '../../held-memory.js'
import { Attack } from './attack.js'
import { FAKE, SmallCluster } from './small-cluster.js'

const LIAR = 5
const IDS = Array.from({ length: 8192 }, newId)
const VIEW = { heights: new Map<string, number>(), pending: IDS }

/** Votes that would take more than a third of a budget if their equal views were not shared. */
function junkVotes(): VoteSet {
  const entries = Array.from({ length: 13 }, () => ({ view: VIEW, signers: new Uint8Array([1]) }))
  return { entries, signature: new Uint8Array(96) }
}

function junkCertificate(batchId: string, votes: VoteSet) {
  return { type: 'fast', epoch: 0, batchId, votes } as const
}

function junkOrder({ cluster }: Attack, batchId: string, votes: VoteSet): Message {
  const value = { base: new Map(), predecessors: [], tallies: null }
  const link = cluster.keys[LIAR]?.link ?? new Uint8Array(32)
  return {
    type: 'order',
    order: signOrder(FAKE, cluster.manifest, link, { batchId, ballot: 0, value, proof: { type: 'votes', votes } }),
  }
}

function ownBatch(story: Attack, i: number): string {
  const batch = story.batchWith(LIAR, i, story.cluster.transaction([`k${i}`]))
  story.arrive(batch, [0])
  return batch.id
}

/** Returns how many of the objects are still in memory. */
async function countAlive({ cluster }: { cluster: SmallCluster }, sent: readonly WeakRef<object>[]): Promise<number> {
  cluster.forget()
  await new Promise((resolve) => setImmediate(resolve))
  heldMb()
  assert.ok(cluster.signers[0]?.wakeAt)
  return sent.filter((one) => one.deref()).length
}

/** Returns how many of six sets of junk votes are still in memory after `send` has sent each. */
async function countRetained(
  send: (story: Attack, votes: VoteSet, i: number) => void,
  story = new Attack({ n: 6, liars: [LIAR] }),
): Promise<number> {
  const sent = Array.from({ length: 6 }, (_, i) => {
    const votes = junkVotes()
    send(story, votes, i)
    return new WeakRef(votes)
  })
  story.cluster.run(50)
  return countAlive(story, sent)
}

test('a sender displaces only its own oldest messages, and its newest one always stays', () => {
  const dropped: string[] = []
  const memory = new HeldMemory()
  const held = new HeldMessages<string>(
    () => memory,
    2,
    (name) => dropped.push(name),
  )
  const third = new Uint8Array(LIMITS.heldBytesPerSender / 3 + 1)
  held.hold(0, 'a', third, 'honest')
  for (const name of ['a', 'b', 'c']) held.hold(1, name, third, name)
  assert.equal(dropped, ['a'])
  held.hold(1, 'd', [third, third, third, third], 'large')
  assert.equal(held.takeAll(), ['honest', 'large'])
  for (const name of ['x', 'y', 'z']) held.hold(1, 'a', third.subarray(0, 1), name)
  assert.equal(held.take('a'), ['y', 'z'])
})

test('a sender’s purposes share a limit, which one large message does not use up', () => {
  const memory = new HeldMemory()
  const purposes = Array.from({ length: 8 }, () => new HeldMessages<string>(() => memory, 8))
  const most = new Uint8Array(0.9 * LIMITS.heldBytesPerSender)
  const huge = Array(10).fill(most)
  const heldNow = () => purposes.flatMap((held) => held.takeAll())
  purposes[7]?.hold(0, 'a', most, 'honest')
  for (const [i, held] of purposes.entries()) held.hold(1, 'a', most, `${i}`)
  assert.equal(heldNow(), ['4', '5', '6', 'honest', '7'])
  for (const [i, held] of purposes.entries()) held.hold(1, 'a', huge, `${i}`)
  assert.equal(heldNow(), ['7'])
  purposes[0]?.hold(1, 'a', huge, 'order')
  purposes[1]?.hold(1, 'a', most, 'justifications')
  assert.equal(heldNow(), ['order', 'justifications'])
})

test('a message for an unknown batch is not held if it alone exceeds the budget', async () => {
  const send = (story: Attack, votes: VoteSet) => {
    votes.entries.push(...votes.entries, ...votes.entries)
    story.cluster.inject(LIAR, 0, junkOrder(story, newId(), votes))
  }
  assert.is(await countRetained(send), 0)
})

test('signers that share a process divide the budget', async () => {
  const story = new Attack({ n: 6, liars: [LIAR] })
  story.cluster.signers[0]?.step({ type: 'start', now: story.cluster.now, signersInProcess: 2 })
  const send = (_: Attack, votes: VoteSet) => story.cluster.inject(LIAR, 0, junkOrder(story, newId(), votes))
  assert.is(await countRetained(send, story), 1)
})

test('ORDER messages for unknown batches stay within the budget', async () => {
  const send = (story: Attack, votes: VoteSet) => story.cluster.inject(LIAR, 0, junkOrder(story, newId(), votes))
  assert.is(await countRetained(send), 2)
})

test('invalid ORDER messages for a root signer’s own batches stay within the budget', async () => {
  const send = (story: Attack, votes: VoteSet, i: number) =>
    story.cluster.inject(LIAR, 0, junkOrder(story, ownBatch(story, i), votes))
  assert.is(await countRetained(send), 2)
})

test('deferred certificates stay within the budget', async () => {
  const send = ({ cluster }: Attack, votes: VoteSet) => {
    const certificate = junkCertificate(newId(), votes)
    cluster.signers[0]?.components.attestations.defer(LIAR, certificate, () => assert.ok(certificate))
  }
  assert.ok((await countRetained(send)) <= 2)
})

test('responses with invalid justifications stay within the budget', async () => {
  const send = (story: Attack, votes: VoteSet, i: number) => {
    const [batchId, blockerId] = [ownBatch(story, i), newId()]
    story.cluster.signers[0]?.components.justifications.request(LIAR, batchId, 1, [blockerId], () => {})
    const backings: Justification[] = [{ type: 'certificate', certificate: junkCertificate(blockerId, votes) }]
    story.cluster.inject(LIAR, 0, { type: 'justifications', batchId, backings })
  }
  assert.is(await countRetained(send), 2)
})

test('an accepted ORDER is stored without large justifications', () => {
  const story = new Attack({ n: 6, liars: [4, LIAR] })
  const batch = story.batch(4, [LIAR])
  story.arrive(batch, story.honest)
  story.prepare(batch, 1, story.honest)
  const order = story.orderOfPromises(batch, 1, [])
  assert.ok(order.proof.type === 'promises')
  const backings: Justification[] = [{ type: 'certificate', certificate: junkCertificate(newId(), junkVotes()) }]
  story.order({ ...order, proof: { type: 'promises', promises: { ...order.proof.promises, backings } } }, [0])
  const stored = story.cluster
    .recordsOf(0, 'accept')
    .map(({ order: { proof } }) => proof.type === 'promises' && proof.promises.backings.length)
  assert.equal(stored, [0])
})

test('a flood of messages about a missing batch does not displace the ORDER of another signer', () => {
  const story = new Attack({ n: 6, liars: [4, LIAR] })
  const { cluster } = story
  const batch = story.batch(4)
  story.arrive(batch, [1, 2, 3])
  const order = story.orderOfVotes(batch, story.votes(batch, [1, 2, 3, 4, LIAR]))
  const timeout = { type: 'timeout', batchId: batch.id, ballot: 1, signature: new Uint8Array(96) } as const
  for (let i = 0; i < 100; i++) cluster.inject(LIAR, 0, timeout)
  cluster.inject(4, 0, { type: 'order', order })
  for (let i = 0; i < 100; i++) cluster.inject(LIAR, 0, timeout)
  story.arrive(batch, [0])
  assert.is(cluster.recordsOf(0, 'accept').length, 1)
})

test('batches that a signer rejects stay within the budget, also in the middle of a tree', async () => {
  const cluster = new SmallCluster({ n: 7, fanout: 2 })
  const { manifest } = cluster
  cluster.delay = () => undefined
  const payload = new Uint8Array(LIMITS.payloadBytes - 1024)
  const transactions = [0, 1, 2, 3].map(() => cluster.transaction([], '', { payload }))
  const sent: WeakRef<object>[] = []
  const propose = (sequence: number) => {
    const body = { epoch: 0, initiator: LIAR, sequence, time: 1, transactions }
    const batch = makeBatch(FAKE.ed25519, manifest.clusterId, new Uint8Array(32), body)
    if (treeOf(batch.id, LIAR, manifest).childrenOf(0).length === 0) return
    cluster.inject(LIAR, 0, { type: 'propose', batch, reference: emptyView() })
    sent.push(new WeakRef(batch))
  }
  for (let sequence = 0; sent.length < 24; sequence++) propose(sequence)
  assert.ok((await countAlive({ cluster }, sent)) <= 17)
})

test('votes on rejected batches stay within the budget of their sender', async () => {
  const cluster = new SmallCluster({ n: 7, fanout: 2 })
  const { manifest } = cluster
  cluster.delay = () => undefined
  const sent: WeakRef<object>[] = []
  const vote = (sequence: number) => {
    const body = { epoch: 0, initiator: LIAR, sequence, time: 1, transactions: [cluster.transaction([])] }
    const batch = makeBatch(FAKE.ed25519, manifest.clusterId, new Uint8Array(32), body)
    if (!treeOf(batch.id, LIAR, manifest).isAncestor(0, 6)) return
    cluster.inject(LIAR, 0, { type: 'propose', batch, reference: emptyView() })
    const signers = Uint8Array.of(1 << 6)
    const view = { heights: new Map(), pending: IDS.slice(0, LIMITS.pendingPerView) }
    const votes = { entries: [{ view, signers }], signature: new Uint8Array(96).fill(1) }
    cluster.inject(6, 0, { type: 'vote', batchId: batch.id, votes, postponed: new Uint8Array(1) })
    sent.push(new WeakRef(view))
  }
  for (let sequence = 0; sent.length < 400; sequence++) vote(sequence)
  assert.ok((await countAlive({ cluster }, sent)) < 320)
})

for (const isKnown of [false, true])
  test(`RECALLED messages about ${isKnown ? 'known' : 'unknown'} batches stay within the budget`, async () => {
    const story = new Attack({ n: 6, liars: [LIAR] })
    const { cluster } = story
    cluster.crash(0)
    cluster.records[0] = [{ type: 'loss' }, { type: 'risk' }]
    cluster.restart(0)
    const asked = () => cluster.sentOf('recall').find(({ to }) => to === LIAR)?.message.question
    assert.ok(cluster.runUntil(() => asked() !== undefined))
    const response = { type: 'recalled', question: asked() ?? 0, needs: 0, batches: 100, hasRecords: true } as const
    const send = (_: Attack, votes: VoteSet, i: number) => {
      const batchId = isKnown ? ownBatch(story, i) : newId()
      const junk = junkOrder(story, batchId, votes)
      assert.ok(junk.type === 'order')
      cluster.inject(LIAR, 0, { ...response, said: [{ batchId, halves: [], orders: [junk.order] }] })
    }
    assert.is(await countRetained(send, story), isKnown ? 0 : 2)
  })

test('restated views count towards the limit on observed statements', async () => {
  const story = new Attack({ n: 6, liars: [LIAR] })
  const sent = Array.from({ length: 40 }, () => {
    const restated = { ...VIEW }
    const statements = [{ voteDigest: newId(), accepted: null, blockers: [], restated, signers: Uint8Array.of(1) }]
    const promises = { ballot: 1, statements, signature: new Uint8Array(96) }
    story.cluster.inject(LIAR, 0, { type: 'halves', items: [{ type: 'promises', batchId: newId(), promises }] })
    return new WeakRef(restated)
  })
  assert.ok((await countAlive(story, sent)) <= 21)
})

test('an ORDER is not accepted with a large value that is not forced, or a base for other keys', () => {
  const isAccepted = (keyCount: number, padded: (heights: Map<string, number>) => Partial<PromiseSet> = () => ({})) => {
    const story = new Attack({ n: 6, liars: [4, LIAR] })
    const { manifest, keys } = story.cluster
    const batch = story.batch(4, [LIAR])
    story.arrive(batch, story.honest)
    const first = story.orderOfVotes(batch, story.votes(batch, [0, 1, 2, 3, 4]))
    const heights = new Map(IDS.slice(0, keyCount).map((key) => [key, 1]))
    const isValuePadded = !padded(heights).base
    if (!isValuePadded) story.order(first, story.honest)
    story.prepare(batch, 1, story.honest)
    const value = { ...first.value, base: heights }
    const order = story.orderOfPromises(batch, 1, [], { accepted: isValuePadded ? { ...first, value } : first })
    assert.ok(order.proof.type === 'promises')
    const promises = { ...order.proof.promises, ...(isValuePadded && { values: [value] }), ...padded(heights) }
    const link = keys[LIAR]?.link ?? new Uint8Array(32)
    story.order(signOrder(FAKE, manifest, link, { ...order, proof: { type: 'promises', promises } }), [0])
    return story.cluster.recordsOf(0, 'accept').some((record) => record.order.ballot === 1)
  }
  assert.equal([isAccepted(10), isAccepted(8192)], [true, false])
  const withBase = (base: Map<string, number>) => ({ base })
  assert.equal([isAccepted(0, withBase), isAccepted(8192, withBase)], [true, false])
})

test('text with a character outside Latin-1 counts two bytes for each character', () => {
  const bytesOf = (last: string) => memoryOf('k'.repeat(99) + last) - memoryOf('')
  assert.equal(['k', 'é', '€'].map(bytesOf), [100, 100, 200])
})

test.run()
