/** One signer's frames get a bounded share of a driver's time, and none is lost (LINK-27, LINK-28, MSG-7). */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { list, object, text, toCbor, uint } from '../../../src/lib/base/codec.js'
import { LinkTurns } from '../../../src/lib/node/replica/link-turns.js'
import type { Signing } from '../../../src/lib/node/storage/interfaces.js'
import type { Message } from '../../../src/lib/protocol/model/message.js'
import type { Transaction } from '../../../src/lib/protocol/model/transaction.js'
import { CLUSTER, FLOODER, N, setUp, shareOf, WorkClock } from './turns-fixture.js'

for (const flooders of [[FLOODER], [5, FLOODER]])
  test(`${flooders.length} flooding signers get a small share each while there is other work`, async () => {
    const signer = await setUp()
    await signer.clock.run(5000, () => {
      for (const flooder of flooders) signer.flood(flooder)
      signer.work(1, 0, true)
    })
    for (const flooder of flooders) assert.ok(shareOf(signer, flooder) < 0.2, `${shareOf(signer, flooder)}`)
    assert.equal([...signer.paused].sort(), flooders)
  })

test('frames that each block the thread for long are charged in full', async () => {
  const signer = await setUp()
  for (let i = 0; i < 20; i++) signer.work(FLOODER, 800)
  await signer.clock.run(20_000, () => {
    signer.clock.ms += 9
    signer.work(1, 0, true)
  })
  assert.ok(shareOf(signer, FLOODER) < 1 / 3, `${shareOf(signer, FLOODER)}`)
})

test('a sender does not pay for the time in which the process was frozen', async () => {
  const { clock, steppable, work, unreadSince } = await setUp()
  const { step } = steppable
  steppable.step = (event) => {
    clock.frozenMs += 5000
    return step(event)
  }
  work(2, 5000)
  steppable.step = step
  work(1, 0, true)
  work(2, 0)
  assert.is(unreadSince(), undefined)
})

test('a link over its share is not held up while nothing else waits, and loses no frame', async () => {
  const signer = await setUp()
  for (let i = 0; i < 1000; i++) signer.work(FLOODER, 10)
  signer.transport.handlers?.disconnected(FLOODER)
  assert.ok(signer.paused.has(FLOODER))
  await signer.clock.run(11_500)
  assert.equal([signer.usedMs[FLOODER], signer.events.at(-1)?.type, signer.paused.size], [10_000, 'disconnected', 0])
})

test('a root signer whose frames lead to records may take all the time', async () => {
  const signer = await setUp()
  await signer.clock.run(5000, () => {
    signer.work(1, 20, true)
    signer.work(1, 10)
    signer.work(2, 0)
    assert.is(signer.unreadSince(), undefined)
  })
})

test('signers that are equally busy with reads may take all the time', async () => {
  const signer = await setUp()
  await signer.clock.run(5000, () => {
    for (const from of [1, 2, 3]) signer.work(from, 10)
    assert.is(signer.unreadSince(), undefined)
  })
})

test('a sender has one share of a process, however many of its signers it floods', async () => {
  const clock = new WorkClock()
  const turns = new LinkTurns(clock)
  const signers = await Promise.all([0, 1, 2, 3].map(() => setUp(clock, turns)))
  await clock.run(5000, () => {
    for (const signer of signers) signer.flood(FLOODER)
    signers[0]?.work(1, 0, true)
  })
  assert.ok(signers.reduce((sum, signer) => sum + shareOf(signer, FLOODER), 0) < 0.2)
})

test('a flood of pings pauses its link', async () => {
  const { transport, paused } = await setUp()
  for (let i = 0; i < 10_000; i++) transport.handlers?.pinged?.(FLOODER)
  assert.ok(paused.has(FLOODER))
})

test('GUARD-49: frames count as unread until those that a pause has held back have arrived', async () => {
  const signer = await setUp()
  for (let i = 0; i < 20; i++) signer.work(FLOODER, 10)
  const floodedAt = signer.clock.ms
  for (let i = 0; i < 5000 && !signer.paused.has(FLOODER); i++) signer.work(FLOODER, 0)
  await signer.clock.run(1, () => signer.work(1, 0))
  assert.is(signer.unreadSince(), floodedAt)
  await signer.clock.run(1000)
  assert.equal([signer.paused.size, signer.unreadSince()], [0, floodedAt])
  signer.catchUps[0]?.()
  assert.is(signer.unreadSince(), undefined)
})

test('a sender that never catches up holds back the waits for a limited time', async () => {
  const signer = await setUp()
  for (let i = 0; i < 5000 && !signer.paused.has(FLOODER); i++) signer.work(FLOODER, 1)
  await signer.clock.run(4000)
  assert.type(signer.unreadSince(), 'number')
  await signer.clock.run(3000)
  assert.is(signer.unreadSince(), undefined)
})

test('a link gets its turns beyond its share while a wait of the guard depends on it', async () => {
  const signer = await setUp()
  signer.steppable.awaitsUnreadFrames = true
  await signer.clock.run(2000, () => {
    signer.flood(FLOODER)
    signer.work(1, 0, true)
  })
  assert.ok(shareOf(signer, FLOODER) > 0.8)
})

test('a wait also gets its frames if they lie behind those for another signer of the process', async () => {
  const clock = new WorkClock()
  const turns = new LinkTurns(clock)
  const [other, waiting] = [await setUp(clock, turns), await setUp(clock, turns)]
  for (let i = 0; i < 100; i++) other.work(FLOODER, 10)
  waiting.work(FLOODER, 1)
  waiting.steppable.awaitsUnreadFrames = true
  await clock.run(1500, () => other.work(1, 0, true))
  assert.is(waiting.usedMs[FLOODER], 1)
})

test('GUARD-49: one pack of costly requests holds back the waits for a limited time', async () => {
  const signer = await setUp()
  signer.steppable.awaitsUnreadFrames = true
  for (let i = 0; i < 4096; i++) signer.work(FLOODER, 50)
  await signer.clock.run(8000)
  assert.is(signer.unreadSince(), signer.clock.ms - 5000)
})

test('GUARD-49: a frame counts as unread since it entered the queue of a shared process', async () => {
  const { clock, transport, work, unreadSince } = await setUp()
  work(FLOODER, 300)
  transport.waitingSince = clock.ms - 200
  work(FLOODER, 0)
  transport.waitingSince = undefined
  assert.is(unreadSince(), clock.ms - 200)
})

test('costly requests that have waited behind client signatures take turns too, and stay in order', async () => {
  let verified = () => {}
  const verifyAhead: Signing['verifyAhead'] = (_clusterId, _transactions, done) => {
    verified = done
    return true
  }
  const signer = await setUp(undefined, undefined, { signing: { sign() {}, verify() {}, verifyAhead } })
  void signer.driver.submit([{} as Transaction])
  for (let i = 0; i < 1000; i++) signer.work(FLOODER, 10)
  signer.transport.handlers?.disconnected(FLOODER)
  verified()
  signer.transport.handlers?.connected(FLOODER)
  await signer.clock.run(5000, () => signer.work(1, 0, true))
  assert.ok(shareOf(signer, FLOODER) < 0.2, `${shareOf(signer, FLOODER)}`)
  await signer.clock.run(12_000)
  assert.equal(
    [signer.usedMs[FLOODER], ...signer.events.slice(-2).map(({ type }) => type)],
    [10_000, 'disconnected', 'connected'],
  )
})

/** Returns how many of 100 short requests are handled at once, and how many responses of 1 MiB they get. */
async function askForMegabytes(deltaMs: number): Promise<{ handled: number; sent: number }> {
  const { clock, steppable, transport, receive } = await setUp(undefined, undefined, { deltaMs })
  const bytes = new Uint8Array(1024 * 1024)
  let handled = 0
  steppable.step = () => [
    { type: 'send', to: FLOODER, message: { type: 'part', snapshot: CLUSTER, at: handled++, bytes } },
  ]
  for (let i = 0; i < 100; i++) receive(FLOODER, { type: 'fetch', ids: [] })
  const atOnce = handled
  steppable.step = () => []
  await clock.run(5)
  return { handled: atOnce, sent: transport.sent.length }
}

test('a sender pays for the size of the responses that it asks for', async () => {
  assert.ok((await askForMegabytes(0)).handled < 80)
})

test('the responses that wait for a signer are limited, even while it takes no turns', async () => {
  assert.equal(await askForMegabytes(50), { handled: 100, sent: 31 })
})

function certificateWith(votes: number): Message {
  const heights = new Map(Array.from({ length: 4000 }, (_, i) => [`key ${1000 + i}`, 1]))
  const entries = Array.from({ length: votes }, () => ({ view: { heights, pending: [] }, signers: Uint8Array.of(1) }))
  const signature = new Uint8Array(96)
  return {
    type: 'certificate',
    certificate: { type: 'fast', epoch: 0, batchId: CLUSTER, votes: { entries, signature } },
  }
}

test('the frames of others overtake a long frame while it is decoded, and those of its sender do not', async () => {
  const { clock, events, receive, work } = await setUp()
  const long = certificateWith(N)
  events.length = 0
  clock.readingMs = 1
  receive(FLOODER, long)
  work(FLOODER, 0)
  work(1, 0)
  await clock.run(1000)
  const received = events.flatMap((event) => (event.type === 'message' ? event : []))
  assert.equal(
    received.map(({ from, message }) => `${from} ${message.type}`),
    ['1 sync', '6 certificate', '6 sync'],
  )
  assert.equal(received[1]?.message, long)
})

test('the frames of others overtake a long malformed frame too', async () => {
  const { clock, transport, refused, usedMs, work } = await setUp()
  // A list of a million zeros comes before the field `type`, so each search for that field passes it.
  const frame = toCbor(object({ a: list(uint(), 1e6), type: text(16) }), { a: Array(1e6).fill(0), type: 'order' })
  clock.readingMs = 1
  transport.handlers?.message(FLOODER, frame)
  work(1, 1)
  assert.equal([usedMs[1], refused.length], [1, 0])
  await clock.run(5000)
  assert.is(refused.length, 1)
})

test('MSG-7: a frame with more votes than signers is refused', async () => {
  const { events, refused, receive } = await setUp()
  events.length = 0
  receive(FLOODER, certificateWith(N + 1))
  assert.equal([events, refused], [[], ['a message has a set of more than 7 votes']])
})

test('MSG-8: a sender is reported only for a frame that no honest signer sends or relays', async () => {
  const signer = await setUp()
  const ofLaterRelease = toCbor(object({ type: text(16) }), { type: 'unheard-of' })
  signer.transport.handlers?.message(1, ofLaterRelease)
  signer.receive(2, certificateWith(N + 1))
  await signer.clock.run(1000, () => signer.flood(3))
  signer.transport.handlers?.message(FLOODER, new Uint8Array(100_000))
  assert.equal([signer.refused.length, signer.reported], [3, [FLOODER]])
})

test.run()
