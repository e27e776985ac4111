// runs in CI
/** A coordinator adds a blocker only if it can supply the justification to the other signers. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { toCbor } from '../../../../src/lib/base/codec.js'
import { type Justification, type Order, signOrder } from '../../../../src/lib/protocol/model/certificate.js'
import { decodeMessage, type Message, messageCodec } from '../../../../src/lib/protocol/model/message.js'
import { LIMITS } from '../../../../src/lib/protocol/model/protocol-limits.js'
import type { Batch } from '../../../../src/lib/protocol/model/transaction.js'
import { Attack } from '../attack.js'
import { FAKE } from '../small-cluster.js'

const [ROOT, LIAR] = [10, 11]
const { largeMessageBytes } = LIMITS
test.after.each(() => void Object.assign(LIMITS, { largeMessageBytes }))

/**
 * Six honest signers receive B first, and four the other batches, so the votes on B omit these. The
 * Byzantine signers hold an ORDER for each that omits B, but each is decided with B before it.
 */
function withUnusedOrders(count: number) {
  const story = new Attack({ n: 12, liars: [ROOT, LIAR] })
  const b = story.batch(ROOT, [0])
  const others = Array.from({ length: count }, () => story.batch(ROOT, [LIAR]))
  story.isHeld = ({ message }) => message.type === 'timeout' && message.batchId === b.id
  story.arrive(b, story.honest.slice(0, 6))
  for (const other of others) story.arrive(other, story.honest)
  story.arrive(b, story.honest.slice(6))
  const orders = others.map((other) => {
    story.prepare(other, 1, story.honest.slice(2))
    return story.orderOfPromises(other, 1, [])
  })
  assert.ok(story.cluster.runUntil(() => others.every((other) => !story.committed(other).includes(undefined))))
  story.isHeld = () => false
  return { story, b, orders }
}

/** Pads an ORDER with values that no promise reports, until its response has this many bytes. */
function paddedResponse({ cluster: { manifest, keys } }: Attack, b: Batch, order: Order, bytes: number): Message {
  const codec = messageCodec(manifest.clusterId)
  const { proof } = order
  assert.ok(proof.type === 'promises')
  const responseOf = (one: Justification): Message => ({ type: 'justifications', batchId: b.id, backings: [one] })
  const withKeys = (lengths: number[]): Order => {
    const base = new Map(lengths.map((length, i) => [`${i}`.padStart(length, '-'), 1]))
    const values = [{ base, predecessors: [], tallies: null }]
    return { ...order, proof: { ...proof, promises: { ...proof.promises, values } } }
  }
  // A key of 24 to 128 bytes takes three more with its height, and the map's header grows by two.
  const room = bytes - toCbor(codec, responseOf({ type: 'order', order: withKeys([]) })).length - 2
  const count = Math.ceil(room / (LIMITS.keyBytes + 3))
  const lengths = Array.from({ length: count }, (_, i) => Math.floor((room + i) / count) - 3)
  const signed = signOrder(FAKE, manifest, keys[LIAR]?.link ?? new Uint8Array(), withKeys(lengths))
  const frame = toCbor(codec, responseOf({ type: 'order', order: signed }))
  assert.is(frame.length, bytes)
  return decodeMessage(codec, frame)
}

/**
 * Offers each coordinator of B another of the orders, in a response of this size. Returns the
 * predecessors with which B is committed within this many ballots.
 */
function recover(count: number, ballots: number, bytes: number) {
  const { story, b, orders } = withUnusedOrders(count)
  const { cluster } = story
  const isOver = () =>
    (cluster.signers[0]?.journal.get(b.id)?.promised ?? 0) > ballots || !story.committed(b).includes(undefined)
  while (!isOver()) {
    cluster.forget()
    assert.ok(cluster.runUntil(() => cluster.sent.length > 0))
    for (const { from, to, message } of [...cluster.sent]) {
      const order = orders[from]
      if (to !== LIAR || !order) continue
      if (message.type === 'prepare') {
        cluster.inject(LIAR, from, { type: 'blockers', batchId: b.id, ballot: message.ballot, ids: [order.batchId] })
      } else if (message.type === 'justifications-request')
        cluster.inject(LIAR, from, paddedResponse(story, b, order, bytes))
    }
  }
  return { committed: story.committed(b), blocker: orders[0]?.batchId }
}

test('a justification that is too large to pass on does not spoil the ballot', () => {
  Object.assign(LIMITS, { largeMessageBytes: LIMITS.messageBytes })
  assert.equal(recover(1, 1, LIMITS.largeMessageBytes).committed, Array(10).fill(''))
})

test('a padded justification that can be passed on counts', () => {
  const { committed, blocker } = recover(1, 1, 64 * 1024)
  assert.equal(committed, Array(10).fill(blocker))
})

test.run()
