/** The turns of links delay no message on which the guard relies (LINK-29 and LINK-30). */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { decodeMessage, type Message, messageCodec } from '../../../src/lib/protocol/model/message.js'
import { Attack } from '../../protocol/core/attack.js'
import { HOP_MS } from '../../protocol/core/small-cluster.js'
import { FLOODER, setUp, shareOf } from './turns-fixture.js'

const DELTA_MS = 50
const VICTIM = 0
const RELAYS = [1, 2]

/**
 * Plays the example of protocol/guard.md, while the attackers have both other honest signers relay costly
 * messages to the victim. Those take half of its time, so without turns every message is in time.
 * The victim's driver is told `deltaMs`. Returns whether honest signers have committed different values.
 */
async function forksAfterRelayedFlood(deltaMs: number): Promise<boolean> {
  const story = new Attack({ n: 5, liars: [3, 4], deltaMs: DELTA_MS })
  const { cluster } = story
  const { clock, steppable, receive, work } = await setUp(undefined, undefined, { deltaMs })
  const { step } = steppable
  const inFlight: Message[][] = [[], [], []]
  const MARKER: Message = { type: 'rest' }
  steppable.step = (event) => {
    const message = event.type === 'message' && event.message.type === MARKER.type && inFlight[event.from]?.shift()
    if (message) cluster.inject(event.from, VICTIM, message)
    return step(event)
  }
  story.isHeld = ({ from, to, message }) => {
    if (to !== VICTIM) return false
    inFlight[from]?.push(message)
    clock.setTimer(HOP_MS, () => receive(from, MARKER))
    return true
  }
  const offsetMs = cluster.now - clock.ms
  let relayAt = 0
  const run = (ms: number) =>
    clock.run(ms, () => {
      for (; relayAt <= clock.ms; relayAt += 40) for (const relay of RELAYS) work(relay, 10)
      work(3, 0, true)
      cluster.run(offsetMs + clock.ms - cluster.now)
    })
  await run(2000)
  const [u, b] = [story.batch(3), story.batch(4)]
  story.arrive(u, [0, 1])
  story.arrive(b, story.honest)
  story.arrive(u, [2])
  story.give({ type: 'fast', epoch: 0, batchId: b.id, votes: story.votes(b, [0, 1, 3, 4], [u]) }, [VICTIM])
  assert.is(story.committed(b)[VICTIM], u.id)
  const order = story.orderOfVotes(b, story.votes(b, [1, 2, 3, 4]))
  story.order(order, RELAYS, 0)
  await run(3 * DELTA_MS)
  story.give(story.certified(order), RELAYS)
  return story.disagree(b)
}

test('attackers that spend the shares of honest relays cannot hide their NOTICE messages', async () => {
  assert.not.ok(await forksAfterRelayedFlood(DELTA_MS))
})

test('that attack succeeds if the links take turns as they do without the guard', async () => {
  assert.ok(await forksAfterRelayedFlood(0))
})

test('a flood that makes its own pong late gets a small share', async () => {
  const signer = await setUp(undefined, undefined, { deltaMs: DELTA_MS })
  await signer.clock.run(20_000, () => {
    for (let i = 0; i < 600 && !signer.paused.has(FLOODER); i++) signer.work(FLOODER, 2)
    signer.clock.ms += 4
    signer.work(1, 0, true)
  })
  assert.ok(shareOf(signer, FLOODER) < 0.2, `${shareOf(signer, FLOODER)}`)
})

test('a sender that was late is served at once again when it has caught up', async () => {
  const signer = await setUp(undefined, undefined, { deltaMs: DELTA_MS })
  for (let i = 0; i < 50; i++) signer.work(2, 10)
  assert.type(signer.unreadSince(), 'number')
  await signer.clock.run(1000)
  await signer.clock.run(2000, () => {
    signer.work(2, 10)
    signer.work(1, 0, true)
    assert.is(signer.unreadSince(), undefined)
  })
})

/**
 * Returns the share of a sender whose messages about one batch would take most of the time, although each
 * pong is in time, and whether any of them has waited. `supplies` says whether it responds to FETCH.
 */
async function pacedFlood(type: 'refuse' | 'shares', { supplies = false, isLacking = true } = {}) {
  const story = new Attack({ n: 5, liars: [3, 4], deltaMs: DELTA_MS })
  const batch = story.batch(3)
  const { clusterId } = story.cluster.manifest
  const signer = await setUp(undefined, undefined, { deltaMs: DELTA_MS, clusterId })
  const { clock, steppable, transport, usedMs, receive, work, unreadSince } = signer
  const { step } = steppable
  steppable.lacks = () => isLacking
  steppable.step = (event) => {
    if (event.type === 'message' && event.message.type === type) {
      clock.ms += 20
      usedMs[FLOODER] = (usedMs[FLOODER] ?? 0) + 20
    }
    return step(event)
  }
  const junk: Message =
    type === 'refuse'
      ? { type, batchId: batch.id, ballot: 0, backings: [] }
      : { type, batchId: batch.id, votes: [], accepts: [] }
  let hasWaited = false
  await clock.run(20_000, () => {
    for (const { frame } of transport.sent.splice(0)) {
      assert.equal(decodeMessage(messageCodec(clusterId), frame), { type: 'fetch', ids: [batch.id] })
      if (supplies) clock.setTimer(2 * DELTA_MS, () => receive(FLOODER, { type: 'have', batch, certificate: null }))
    }
    if (unreadSince() === undefined) receive(FLOODER, junk)
    else hasWaited = true
    clock.ms += 4
    work(1, 0, true)
  })
  return { share: shareOf(signer, FLOODER), hasWaited }
}

test('a flood about an invented batch gets a small share, although its pongs are in time', async () => {
  const { share } = await pacedFlood('refuse')
  assert.ok(share < 0.2, `${share}`)
})

test('a relay that supplies the batch never waits', async () => {
  assert.not.ok((await pacedFlood('refuse', { supplies: true })).hasWaited)
})

test('a relay need not supply a batch that it may have pruned or turned away', async () => {
  assert.not.ok((await pacedFlood('refuse', { isLacking: false })).hasWaited)
  assert.not.ok((await pacedFlood('shares')).hasWaited)
})

test.run()
