// time limit: 240 s
// runs in CI
/**
 * State sync succeeds with idle signers, and with signers under load that are never at the same
 * point, but not with too few signers.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { SeededRandom } from '../../../src/lib/base/prng.js'
import { SNAPSHOT_REFUSAL } from '../../../src/lib/protocol/state-sync/snapshot-refusal.js'
import { freshSeed } from '../../fresh-seed.js'
import { isLongRun } from '../../long-run.js'
import { HOP_MS, SmallCluster } from '../core/small-cluster.js'
import { BeginningBeside, type BesideOptions } from './joining-peer.js'

const N = 7

function withBatches(count: number, deltaMs = 0): SmallCluster {
  const cluster = new SmallCluster({ n: N, deltaMs })
  for (let i = 0; i < count; i++) assert.ok(cluster.settle(cluster.propose(i % N, [`k${i % 3}`]).id))
  return cluster
}

/** Checks that the base and the batches after it produce the state of signer 0. */
function isTrue(beside: BeginningBeside, cluster: SmallCluster): void {
  const { executor, learner } = beside.nextLife(cluster.executed[0] ?? [])
  const { orderDigest, machineDigest, executed } = beside.digestsOf(0)
  assert.equal(
    [learner.journal.logs.orderDigest, executor.machineDigest, executor.executedBatches],
    [orderDigest, machineDigest, executed],
  )
}

const fetched = ({ asked }: BeginningBeside) =>
  asked.flatMap(({ message }) => (message.type === 'fetch' ? message.ids : []))

for (const [deltaMs, needed] of [
  [0, 2],
  [50, 4],
] as const) {
  test(`a peer syncs the state of idle signers, with Δ ${deltaMs}, and fetches none of the history`, () => {
    const cluster = withBatches(12, deltaMs)
    const beside = new BeginningBeside(cluster, { first: 3 })
    assert.is(beside.beginning.needed, needed)
    beside.run(20_000)
    assert.ok(beside.isOver)
    assert.is(fetched(beside).length, 0)
    assert.equal(beside.suspected, [])
    isTrue(beside, cluster)
    assert.ok(cluster.settle(cluster.propose(1, ['k1']).id))
    isTrue(beside, cluster)
  })
}

test('state sync succeeds in a cluster that has executed nothing', () => {
  const cluster = withBatches(0)
  const beside = new BeginningBeside(cluster)
  beside.run(20_000)
  assert.ok(beside.isOver)
  isTrue(beside, cluster)
})

/**
 * Runs state sync against busy signers. Returns whether the confirming signers were at more than
 * one point.
 */
function beginsUnderLoad(deltaMs: number, seed: number): boolean {
  const random = new SeededRandom(seed)
  const cluster = new SmallCluster({ n: N, deltaMs, delay: () => 1 + random.upTo(30) })
  const submit = () => cluster.submit(random.upTo(N - 1), cluster.transaction([`k${random.upTo(60)}`]))
  for (let i = 0; i < 100; i++) {
    submit()
    cluster.run(5)
  }
  const beside = new BeginningBeside(cluster, { first: random.upTo(N - 1), lateMs: () => random.upTo(200) })
  beside.run(60_000, () => {
    if (random.upTo(1) === 1) submit()
  })
  assert.ok(beside.isOver, 'it has not begun')
  assert.equal(beside.suspected, [])
  cluster.run(20_000)
  isTrue(beside, cluster)
  const points = beside.heard.flatMap(({ message }) =>
    message.type === 'state' || message.type === 'snapshot' ? [message.executed] : [],
  )
  return new Set(points).size > 1
}

for (const [deltaMs, first] of (isLongRun ? [0, 50] : [50]).map((delta) => [delta, freshSeed()] as const)) {
  test(`state sync succeeds with signers under load, in independent groups, with Δ ${deltaMs}, seeds from ${first} on`, () => {
    // If two signers are enough, they may happen to be at the same point. Such a run shows nothing,
    // so the test tries the next seed.
    let seed = first
    while (seed < first + 5 && !beginsUnderLoad(deltaMs, seed)) seed++
    assert.ok(seed < first + 5, 'no load')
  })
}

test('state sync succeeds even if a signer disconnects while or after sending its snapshot', () => {
  const cluster = withBatches(12)
  for (const type of ['snapshot', 'part', 'state'] as const) {
    const gone = new Set<number>()
    const bend: BesideOptions['bend'] = (from, message) => {
      if (gone.has(from)) return undefined
      if (message.type !== type || gone.size > 0) return message
      gone.add(from)
      return undefined
    }
    const beside = new BeginningBeside(cluster, { bend })
    beside.run(300_000)
    assert.ok(beside.isOver, type)
    isTrue(beside, cluster)
  }
})

test('state sync succeeds only if the peer is linked to more signers than can be Byzantine', () => {
  const cluster = withBatches(6, 50)
  const few = new BeginningBeside(cluster, { linked: [1, 3, 6] })
  few.run(isLongRun ? 600_000 : 60_000)
  assert.not(few.isOver)
  assert.equal(few.suspected, [])
  const enough = new BeginningBeside(cluster, { linked: [1, 3, 4, 6] })
  enough.run(20_000)
  assert.ok(enough.isOver)
})

test('the confirm option sets how many signers must confirm a snapshot', () => {
  const cluster = withBatches(6)
  const few = new BeginningBeside(cluster, { linked: [0, 1, 2], confirm: 4 })
  few.run(isLongRun ? 300_000 : 60_000)
  assert.not(few.isOver)
  const enough = new BeginningBeside(cluster, { linked: [0, 1, 2, 4], confirm: 4 })
  enough.run(20_000)
  assert.ok(enough.isOver)
  isTrue(enough, cluster)
})

test('a transaction without keys that two signers admitted has no position in a snapshot, and is executed once', () => {
  const cluster = withBatches(3)
  const twice = cluster.transaction([])
  const txId = cluster.submit(0, twice)
  cluster.submit(1, twice)
  cluster.run(2000)
  const places = new Set(cluster.signers.map((_, signer) => cluster.orderAt(signer).join()))
  assert.ok(places.size > 1, 'all signers executed the two batches in one order')
  const beside = new BeginningBeside(cluster)
  beside.run(20_000)
  assert.ok(beside.isOver)
  const { executor, learner } = beside.nextLife()
  assert.equal(executor.outcome(txId), {
    batchId: null,
    index: null,
    receipt: { ok: true, result: 0 },
    isKeyless: true,
  })
  assert.ok(learner.journal.hasExecuted(txId))
  assert.ok(cluster.settle(cluster.propose(1, ['k1']).id))
  isTrue(beside, cluster)
})

/** A new signer verifies a snapshot while only signer 6 has executed a further batch. */
function joinBesideHiddenBatch(keys: string[], isSigner: boolean) {
  const cluster = withBatches(3, 50)
  const beside = new BeginningBeside(cluster, {
    isSigner,
    linked: [0, 1, 2, 6],
    lateMs: (signer) => (signer === 6 ? 1000 : 0),
  })
  cluster.delay = ({ to, message }) =>
    to < N && ['certificate', 'have', 'timeout', 'page'].includes(message.type) ? undefined : HOP_MS
  const { id } = cluster.propose(6, keys)
  beside.run(10_000)
  assert.equal(
    [0, 6].map((signer) => cluster.orderAt(signer).includes(id)),
    [false, true],
  )
  return { cluster, beside }
}

for (const keys of [['k0'], []])
  test(`a signer’s snapshot takes in a batch on ${keys.length} keys only after more signers than can be Byzantine`, () => {
    assert.ok(joinBesideHiddenBatch(keys, false).beside.isOver)
    const { cluster, beside } = joinBesideHiddenBatch(keys, true)
    assert.not.ok(beside.isOver)
    cluster.delay = () => HOP_MS
    beside.run(60_000)
    assert.is(beside.nextLife().executor.executedBatches, 4)
    isTrue(beside, cluster)
  })

test('a peer asks the next signer after a refusal, and soon asks again if all have refused', () => {
  const cluster = withBatches(2)
  let refusals = 0
  const beside = new BeginningBeside(cluster, {
    bend: (_, message) => (message.type === 'snapshot' && refusals++ < N ? SNAPSHOT_REFUSAL : message),
  })
  beside.run(10_000)
  assert.ok(beside.isOver)
  assert.equal(beside.suspected, [])
  isTrue(beside, cluster)
})

test.run()
