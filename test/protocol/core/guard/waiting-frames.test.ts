/** No wait of the guard ends while a frame that arrived before its end is unhandled (GUARD-45). */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { present } from '../../../../src/lib/base/errors.js'
import { Attack } from '../attack.js'
import { HOP_MS, SmallCluster } from '../small-cluster.js'

const DELTA_MS = 100
const BUSY = 4

for (const [field, repeatsOrder] of [
  ['waitingSince', false],
  ['waitingSince', true],
  ['unreadSince', false],
  ['unreadSince', true],
] as const)
  test(`${field}: a signer with an older frame in its queue does not accept ${repeatsOrder ? 'a repeated ORDER' : 'by a timer'}`, () => {
    const cluster = new SmallCluster({ n: 5, fanout: 4, deltaMs: DELTA_MS })
    const signer = present(cluster.signers[BUSY], 'a signer')
    const step = signer.step.bind(signer)
    const orderSent = () => cluster.sent.find(({ to, message }) => to === BUSY && message.type === 'order')
    let isHeld = true
    signer.step = (event) => {
      const order = isHeld && orderSent()
      return step(order ? { ...event, [field]: order.at + HOP_MS } : event)
    }
    // The test wakes this signer itself, because a held timer stays due.
    Object.defineProperty(signer, 'wakeAt', { value: undefined })
    cluster.delay = ({ from, to, message }) => {
      if (to === BUSY && message.type === 'certificate') return undefined
      return message.type === 'propose' && to % 2 !== from ? 2 * HOP_MS : HOP_MS
    }
    const runFor = (ms: number) => {
      for (let passed = 0; passed < ms; passed += HOP_MS) {
        cluster.run(HOP_MS)
        const order = repeatsOrder && orderSent()
        cluster.inject(order ? order.from : 0, BUSY, order ? order.message : { type: 'fetch', ids: [] })
      }
    }
    for (const root of [0, 1]) cluster.submit(root, cluster.transaction(['k'], `${root}`))
    runFor(8 * DELTA_MS)
    assert.ok(orderSent())
    assert.is(cluster.recordsOf(BUSY, 'accept').length, 0)
    assert.is(signer.awaitsUnreadFrames, field === 'unreadSince')
    isHeld = false
    runFor(2 * HOP_MS)
    assert.ok(cluster.recordsOf(BUSY, 'accept').length > 0)
  })

test('a restarted signer does not make do with fewer confirmations while another may be in its queue', () => {
  const cluster = new SmallCluster({ n: 5, fanout: 4, deltaMs: DELTA_MS })
  assert.ok(cluster.settle(cluster.propose(0, ['k']).id))
  for (const signer of [0, 3, 4]) cluster.crash(signer)
  cluster.restart(0)
  cluster.run(20 * DELTA_MS)
  const signer = present(cluster.signers[0], 'a signer')
  const now = cluster.now + cluster.manifest.timing.recoveryTimeoutMs
  signer.step({ type: 'tick', now, waitingSince: cluster.now + 4 * DELTA_MS })
  assert.is(signer.isVerifyingLog, true)
  signer.step({ type: 'tick', now: now + 4 * DELTA_MS })
  assert.is(signer.isVerifyingLog, false)
})

test('a link that waits for its turn holds back neither other timers nor the fast path', () => {
  const cluster = new SmallCluster({ n: 5, fanout: 4, deltaMs: DELTA_MS })
  assert.ok(cluster.settle(cluster.propose(0, ['k']).id))
  const unreadSince = cluster.now
  for (const signer of cluster.signers) {
    const step = present(signer, 'a signer').step.bind(signer)
    present(signer, 'a signer').step = (event) => step({ ...event, unreadSince })
  }
  assert.ok(cluster.settle(cluster.propose(0, ['k']).id))
  cluster.forget()
  cluster.run(cluster.manifest.timing.recoveryTimeoutMs * 4)
  assert.ok(cluster.sentOf('sync').length > 0)
})

test('a timeout does not overtake an accept that was due before it', () => {
  const story = new Attack({ n: 5, liars: [3, 4], deltaMs: DELTA_MS })
  const { cluster } = story
  const batch = story.batch(4)
  story.arrive(batch, story.honest)
  story.order(story.orderOfVotes(batch, story.votes(batch, [0, 1, 3, 4])), [0])
  const now = cluster.now + 4 * cluster.manifest.timing.recoveryTimeoutMs
  const sent = present(cluster.signers[0], 'a signer')
    .step({ type: 'tick', now })
    .flatMap((effect) => (effect.type === 'send' ? effect.message.type : []))
  assert.equal([...new Set(sent.filter((type) => type === 'accept' || type === 'timeout'))], ['accept', 'timeout'])
})

test('a conflict is decided although a flood holds back every wait for as long as it can', () => {
  const cluster = new SmallCluster({ n: 5, fanout: 4, deltaMs: DELTA_MS })
  cluster.run(6000)
  for (const signer of cluster.signers) {
    const step = present(signer, 'a signer').step.bind(signer)
    present(signer, 'a signer').step = (event) => step({ ...event, unreadSince: event.now - 5000 })
  }
  cluster.delay = ({ from, to, message }) => (message.type === 'propose' && to % 2 !== from ? 2 * HOP_MS : HOP_MS)
  assert.ok(cluster.settle(...[0, 1].map((root) => cluster.propose(root, ['k']).id)))
  assert.ok(cluster.sentOf('notice').length > 0)
})

for (const isUnread of [false, true])
  test(`VOTE-5: a silent child is ${isUnread ? 'not suspected while its vote may lie unread' : 'suspected'}`, () => {
    const cluster = new SmallCluster({ n: 4, fanout: 3 })
    const root = present(cluster.signers[0], 'a signer')
    const [step, unreadSince] = [root.step.bind(root), isUnread ? cluster.now : undefined]
    root.step = (event) => step({ ...event, unreadSince })
    cluster.delay = ({ from }) => (from === 3 ? undefined : HOP_MS)
    cluster.propose(0, ['k'])
    cluster.run(2 * cluster.manifest.timing.hopTimeoutMs)
    assert.is(cluster.suspicions.length > 0, !isUnread)
  })

test.run()
