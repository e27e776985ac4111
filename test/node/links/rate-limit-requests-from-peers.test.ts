/** Scheduling of peers: one at a time, the least demanding first, and within a shared budget. */
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { PeerScheduler, type ScheduledPeer } from '../../../src/lib/node/links/rate-limit-requests-from-peers.js'
import { inOneStep } from '../../../src/lib/node/replica/link-turns.js'
import { until } from '../../until.js'

const RATES = { bytesPerSecond: 100_000, burstBytes: 100_000, unreadBytes: 1000 }

class TestPeer implements ScheduledPeer {
  isPaused = false
  queuedBytes = 0
  readonly done: string[] = []

  constructor(readonly share?: string) {}

  pause(): void {
    this.isPaused = true
  }

  resume(): void {
    this.isPaused = false
  }
}

let turns: PeerScheduler | undefined
let now = 0
test.before.each(() => {
  now = 0
  turns = new PeerScheduler(
    () => false,
    RATES,
    () => now,
  )
})
test.after.each(() => turns?.stop())

function theTurns(): PeerScheduler {
  if (!turns) throw new Error('no turns')
  return turns
}

/**
 * Simulates a peer that sends a chunk with these requests. `told` records each request that is
 * served.
 */
function ask(peer: TestPeer, names: string[], told: string[] = [], bytes = 10): void {
  theTurns().received(peer, bytes)
  for (const name of names)
    theTurns().enqueue(
      peer,
      inOneStep(() => {
        peer.done.push(name)
        told.push(name)
      }),
    )
}

/** Runs all pending work without advancing the clock. */
async function settle(): Promise<void> {
  for (let i = 0; i < 50; i++) await new Promise((resolve) => setImmediate(resolve))
}

test('a peer is not read again until its requests have been served', async () => {
  const peer = new TestPeer()
  ask(peer, ['one', 'two'])
  assert.ok(peer.isPaused)
  assert.equal(peer.done, [])
  await settle()
  assert.equal(peer.done, ['one', 'two'])
  assert.not.ok(peer.isPaused)
  // A chunk without a request, such as part of a frame, only takes a turn.
  theTurns().received(peer, 10)
  assert.ok(peer.isPaused)
  await settle()
  assert.not.ok(peer.isPaused)
})

test('requests are served one at a time, the peer with the least usage goes first, and usage decays', async () => {
  const [greedy, modest] = [new TestPeer(), new TestPeer()]
  const told: string[] = []
  theTurns().sent(greedy, 20_000)
  ask(greedy, ['g1', 'g2'], told)
  ask(modest, ['m1', 'm2'], told)
  await settle()
  assert.equal(told, ['m1', 'm2', 'g1', 'g2'])
  now += 60_000
  theTurns().sent(modest, 5000)
  ask(modest, ['m3'], told)
  ask(greedy, ['g3'], told)
  await settle()
  assert.equal(told.slice(4), ['g3', 'm3'])
})

test('the many peers of one member get as many turns as the one peer of another', async () => {
  const served: string[] = []
  for (let i = 0; i < 10; i++) ask(new TestPeer('dan'), Array(5).fill('dan'), served, 0)
  ask(new TestPeer('alice'), Array(10).fill('alice'), served, 0)
  await until('twenty turns', () => served.length >= 20)
  assert.is(served.slice(0, 20).filter((name) => name === 'alice').length, 10)
})

test('all peers share a budget of bytes per second, in which received bytes count many times', async () => {
  const peers = [new TestPeer(), new TestPeer(), new TestPeer()]
  // 32 × 4,000 bytes exceed the initial budget.
  for (const peer of peers) ask(peer, ['x'], [], 4000)
  await settle()
  await sleep(60)
  assert.equal(
    peers.map(({ done, isPaused }) => [done.length, isPaused]),
    [
      [0, true],
      [0, true],
      [0, true],
    ],
  )
  // Advance until the budget has recovered.
  now += 3000
  await until('all are served', () => peers.every(({ isPaused }) => !isPaused))
  assert.equal(
    peers.map(({ done }) => done.length),
    [1, 1, 1],
  )
})

test('a peer that does not read its responses gets no more, and does not block other peers', async () => {
  const [deaf, other] = [new TestPeer(), new TestPeer()]
  deaf.queuedBytes = RATES.unreadBytes + 1
  ask(deaf, ['x'])
  await settle()
  ask(other, ['y'])
  await until('the other peer is served', () => !other.isPaused)
  assert.equal([deaf.done, deaf.isPaused, other.done], [[], true, ['y']])
  deaf.queuedBytes = 0
  await until('the peer is served', () => !deaf.isPaused)
  assert.equal(deaf.done, ['x'])
})

test('a response stops between two steps while the peer does not read it', async () => {
  const peer = new TestPeer()
  function* respond(): Generator<void> {
    for (const part of ['one', 'two']) {
      peer.done.push(part)
      peer.queuedBytes += RATES.unreadBytes + 1
      if (part === 'one') yield
    }
  }
  theTurns().enqueue(peer, respond())
  await settle()
  assert.equal(peer.done, ['one'])
  peer.queuedBytes = 0
  await until('the second step', () => peer.done.length === 2)
})

test('a long queue of old requests does not keep another peer waiting', async () => {
  const [greedy, modest] = [new TestPeer(), new TestPeer()]
  const served: string[] = []
  ask(
    greedy,
    Array.from({ length: 30 }, () => 'old'),
    served,
  )
  // The charge for the bytes of these requests decays while they wait.
  now += 60_000
  ask(modest, ['new'], served)
  await settle()
  assert.is(served.length, 31)
  assert.ok(served.indexOf('new') <= 1, served.join())
})

test('a new link is not read before its turn, which comes after those of older links', async () => {
  const [older, fresh] = [new TestPeer(), new TestPeer()]
  ask(older, ['x'])
  theTurns().sent(older, RATES.burstBytes)
  theTurns().add(fresh)
  await settle()
  assert.ok(fresh.isPaused)
  let servedFirst: string[] | undefined
  fresh.resume = () => {
    servedFirst = [...older.done]
  }
  now += 1000
  await until('the first turn', () => servedFirst !== undefined)
  assert.equal(servedFirst, ['x'])
})

test('a member whose peer keeps reconnecting does not come before the two peers of another', async () => {
  const served: string[] = []
  for (const peer of [new TestPeer('alice'), new TestPeer('alice')]) {
    theTurns().sent(peer, 10_000)
    ask(peer, Array(10).fill('alice'), served, 0)
  }
  function reconnect(): void {
    const peer = new TestPeer('dan')
    theTurns().add(peer)
    peer.resume = () => {
      served.push('dan')
      theTurns().remove(peer)
      reconnect()
    }
  }
  reconnect()
  await until('ten turns', () => served.length >= 10)
  assert.ok(served.slice(0, 10).filter((name) => name === 'alice').length >= 5, served.slice(0, 10).join())
})

test('a member’s new links do not delay the link that it has already', async () => {
  const served: string[] = []
  const [busy, modest] = [new TestPeer('dan'), new TestPeer('alice')]
  theTurns().sent(busy, 50_000)
  ask(busy, ['dan'], served, 0)
  ask(modest, ['alice'], served, 0)
  for (let i = 0; i < 3; i++) theTurns().add(new TestPeer('alice'))
  await settle()
  assert.equal(served, ['alice', 'dan'])
})

test('a waiting peer is paused again if its closing WebSocket has resumed the socket', () => {
  const peer = new TestPeer()
  theTurns().received(peer, RATES.burstBytes)
  peer.resume()
  theTurns().received(peer, 10)
  assert.ok(peer.isPaused)
})

test('the requests of a disconnected peer are dropped', async () => {
  const peer = new TestPeer()
  ask(peer, ['x'])
  theTurns().remove(peer)
  await settle()
  assert.equal(peer.done, [])
})

test.run()
