// runs in CI
/** With the guard, a crash at the wrong moment makes a signer roll back. Its sinks and subscribers go on. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { present } from '../../../src/lib/base/errors.js'
import { platform } from '../../../src/lib/client/platform/node.js'
import { Subscription } from '../../../src/lib/client/subscribing/subscription.js'
import { SinkFeeder } from '../../../src/lib/node/replica/sinks/sink-delivery.js'
import type { Message } from '../../../src/lib/protocol/model/message.js'
import { Dice } from '../../simulation/dice.js'
import type { Write } from '../../simulation/replicas/client.js'
import { type Scenario, scenario } from '../../simulation/replicas/scenario.js'
import { Subscriber } from '../../simulation/replicas/subscriber.js'
import { VirtualApi } from '../../simulation/replicas/virtual-api.js'
import { virtualizeGlobals } from '../../simulation/replicas/virtual-globals.js'
import { MemoryPlace, MemorySink } from './sinks/memory-sink.js'

const GUARDED = { deltaMs: 100, retentionSeconds: 0, writesHistory: true }
const DECISIONS: ReadonlySet<Message['type']> = new Set(['certificate', 'have', 'page', 'finals'])

/** Signer 0 executes a write, whose certificate reaches nobody else. */
async function executeAlone(s: Scenario): Promise<Write> {
  s.cluster.network.tamper = (from, _, message) =>
    from === 'signer 0' && DECISIONS.has(message.type) ? undefined : message
  const write = s.submit(0)
  await s.expectExecuted(write)
  await s.advance(100)
  return write
}

/** Signer 0 crashes, and returns while the others are recovering its batch. The function ends that recovery. */
async function rollBack(s: Scenario): Promise<() => void> {
  const { network } = s.cluster
  let isAnnounced = false
  s.kill(0)
  network.tamper = (_from, _to, message) => {
    isAnnounced ||= message.type === 'notice'
    return message.type === 'accept' ? undefined : message
  }
  await s.expect('the others begin a recovery', () => isAnnounced)
  await s.start(0)
  await s.expectLog(0, /rolls back 1 of its executed batches/)
  await s.advance(3000)
  return () => {
    network.tamper = undefined
  }
}

/** Feeds a sink from the current replica of signer 0, as its start does for a configured sink. */
function feed(s: Scenario, place: MemoryPlace): SinkFeeder {
  const feeder = new SinkFeeder({
    label: { name: 'sink', type: 'jsonl', target: 'memory' },
    sink: new MemorySink(place),
    log: present(s.replica(0).executor.log, 'the log'),
    clusterId: s.cluster.manifest.clusterId,
  })
  feeder.start()
  return feeder
}

test('a sink waits until the batch is back at its place, and holds every transaction once', () =>
  scenario(GUARDED, async (s) => {
    const place = new MemoryPlace()
    const before = feed(s, place)
    const writes = [await s.commit(0), await executeAlone(s)]
    assert.is(place.records.length, 2)
    await before.stop(0)
    const endRecovery = await rollBack(s)
    const after = feed(s, place)
    await s.expect('the sink waits', () => after.status.state === 'waiting')
    endRecovery()
    writes.push(await s.commit(1))
    await s.expect('the sink gets the next write', () => place.records.length >= writes.length)
    assert.equal([after.status.state, place.records.map(({ txId }) => txId)], ['ready', writes.map(({ txId }) => txId)])
    await after.stop(0)
  }))

test('a verifying subscriber receives every transaction once', () =>
  scenario(GUARDED, async (s) => {
    const subscriber = new Subscriber(s.cluster, s.client)
    await s.advance(3000)
    await s.commit(0)
    await executeAlone(s)
    const endRecovery = await rollBack(s)
    assert.is(s.cluster.totals['streamed transactions'], 1)
    endRecovery()
    await s.commit(1)
    await subscriber.check()
    assert.is(s.cluster.totals['streamed transactions'], 3)
  }))

/** Subscribes without verification at the first so many signers. Returns the ids and the gaps in their order. */
async function subscribeUnverified(s: Scenario, nodes: number): Promise<string[]> {
  const api = new VirtualApi(s.cluster)
  const real = { ...platform }
  Object.assign(platform, api.platform)
  const restoreGlobals = virtualizeGlobals(s.cluster.time, new Dice('subscriber'))
  const seen: string[] = []
  const options = { missed: ({ message }: Error) => seen.push(message), warning: () => {} }
  const subscription = new Subscription(api.endpoints.slice(0, nodes), ({ txId }) => seen.push(txId), options)
  s.cluster.cleanUps.push(() => {
    subscription.close()
    Object.assign(platform, real)
    restoreGlobals()
  })
  await subscription.opened
  return seen
}

for (const [nodes, where] of [
  [1, 'has no other node'],
  [5, 'can move to another node'],
] as const)
  test(`an unverified subscriber that ${where} receives the transaction before the rollback, and not again`, () =>
    scenario(GUARDED, async (s) => {
      const seen = await subscribeUnverified(s, nodes)
      const writes = [await s.commit(0), await executeAlone(s)]
      assert.is(seen.length, 2)
      const endRecovery = await rollBack(s)
      endRecovery()
      writes.push(await s.commit(1))
      await s.expect('the subscriber gets the next write', () => seen.length >= writes.length)
      await s.advance(5000)
      assert.equal(
        seen,
        writes.map(({ txId }) => txId),
      )
    }))

test.run()
