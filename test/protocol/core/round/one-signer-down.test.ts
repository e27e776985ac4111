// runs in CI
/** With the tolerance 1/3, a missing vote costs the lock round and nothing else. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { present } from '../../../../src/lib/base/errors.js'
import { encodeSnapshot } from '../../../../src/lib/protocol/core/journal/snapshot.js'
import { batchOf, HOP_MS, SmallCluster, type SmallClusterOptions } from '../small-cluster.js'

const DOWN = 3

function clusterOf(options: Partial<SmallClusterOptions> = {}): SmallCluster {
  return new SmallCluster({ n: 4, tolerance: '1/3', ...options })
}

/** Decides one batch, and returns the kind and ballot of its certificate. */
function decide(cluster: SmallCluster, root = 0, key = 'k'): { id: string; path: string } {
  const { id } = cluster.propose(root, [key])
  assert.ok(cluster.runUntil(() => cluster.orderAt(root).includes(id)))
  cluster.run(10 * HOP_MS)
  const { certificate } = present(cluster.signers[root]?.journal.get(id)?.committed, 'a decision')
  return { id, path: certificate.type === 'fast' ? 'fast' : `ballot ${certificate.ballot}` }
}

/** Whether the root signer sent its ORDER when a vote arrived, and not when a timer expired. */
function ordersAtOnce(cluster: SmallCluster, batchId: string): boolean {
  const [order] = cluster.sentOf('order', batchId)
  return cluster.sentOf('vote', batchId).some(({ at }) => at + HOP_MS === order?.at)
}

test('LOCK-1: all votes decide a batch, and a quorum of them needs the lock round', () => {
  for (const n of [4, 5, 7, 10]) {
    const cluster = clusterOf({ n })
    assert.is(decide(cluster).path, 'fast')
    assert.equal(cluster.sentOf('order'), [])
    for (let down = cluster.manifest.quorum; down < n; down++) cluster.crash(down)
    const { id, path } = decide(cluster)
    assert.is(path, 'ballot 0')
    assert.ok(ordersAtOnce(cluster, id))
    assert.is(cluster.sentOf('lock', id).length, cluster.manifest.quorum - 1)
    assert.equal(cluster.suspicions, [])
  }
})

test('LOCK-1: six signers have one to spare on the fast path', () => {
  const cluster = clusterOf({ n: 6 })
  cluster.crash(DOWN)
  assert.is(decide(cluster).path, 'fast')
})

test('LOCK-13: a silent signer is awaited once, and again after it has returned', () => {
  for (const absentVotersSkipped of [true, false]) {
    const cluster = clusterOf({ rules: { absentVotersSkipped } })
    cluster.delay = ({ from, to }) => (from === DOWN || to === DOWN ? undefined : HOP_MS)
    const waits = Array.from({ length: 8 }, () => !ordersAtOnce(cluster, decide(cluster).id))
    assert.equal(waits, [true, ...Array(7).fill(!absentVotersSkipped)])
    cluster.delay = () => HOP_MS
    cluster.run(5000)
    for (let i = 0; i < 3; i++) decide(cluster)
    assert.equal(cluster.sentOf('order', decide(cluster).id), [])
  }
})

/** Whether a conflicting batch gets its votes while the first one is in its lock round. */
function votesDuringLockRound(missingVotesExcused: boolean, root: number): boolean {
  const cluster = clusterOf({ rules: { missingVotesExcused } })
  cluster.crash(DOWN)
  const first = cluster.propose(0, ['k'])
  cluster.delay = ({ message }) => (message.type === 'accept' && message.batchId === first.id ? undefined : HOP_MS)
  assert.ok(cluster.runUntil(() => cluster.sentOf('lock', first.id).length === 2))
  cluster.submit(root, cluster.transaction(['k']))
  cluster.runUntil(() => cluster.sentOf('timeout').length > 0, 10 * HOP_MS)
  return cluster.sentOf('order').some(({ message }) => batchOf(message) !== first.id)
}

test('LOCK-14: a missing vote holds up no conflicting batch', () => {
  for (const root of [0, 1]) {
    assert.ok(votesDuringLockRound(true, root))
    assert.not.ok(votesDuringLockRound(false, root))
  }
})

test('LOCK-14: an ORDER that lacked only a vote is not gossiped', () => {
  for (const missingVotesExcused of [true, false]) {
    const cluster = clusterOf({ rules: { missingVotesExcused } })
    cluster.crash(DOWN)
    decide(cluster)
    cluster.run(2000)
    assert.is(cluster.sentOf('heard').length === 0, missingVotesExcused)
  }
})

test('endorsements and accepts are signed and verified on the signing thread', () => {
  const cluster = clusterOf({ signingMs: () => 1 })
  cluster.crash(DOWN)
  assert.is(decide(cluster).path, 'ballot 0')
  const tasksOf = (signer: number) =>
    cluster.done.flatMap(({ signer: by, effect: { type } }) =>
      by === signer && (type === 'sign' || type === 'verify') ? [type] : [],
    )
  assert.equal(tasksOf(0), ['sign', 'sign', 'verify', 'sign', 'verify'])
  assert.equal(tasksOf(1), ['sign', 'sign', 'verify', 'sign'])
})

test('a root signer that restarts during the lock round finishes ballot 0', () => {
  for (const lost of ['endorse', 'lock', 'accept']) {
    const cluster = clusterOf()
    cluster.crash(DOWN)
    cluster.delay = ({ message }) => (message.type === lost ? undefined : HOP_MS)
    const { id } = cluster.propose(0, ['k'])
    cluster.run(15 * HOP_MS)
    cluster.delay = () => HOP_MS
    cluster.crash(0)
    cluster.restart(0)
    assert.ok(cluster.runUntil(() => cluster.orderAt(1).includes(id)))
    assert.equal(cluster.sentOf('prepare'), [])
  }
})

test('LOCK-15: endorsed ORDER messages and the accepted lock are part of a checkpoint', () => {
  const cluster = clusterOf()
  const { id } = cluster.propose(0, ['held'])
  cluster.delay = ({ from, message }) =>
    batchOf(message) === id && (from === DOWN || message.type === 'accept') ? undefined : HOP_MS
  assert.ok(cluster.runUntil(() => cluster.recordsOf(1, 'accept-lock').length > 0))
  const snapshot = present(cluster.signers[1], 'a signer').journal.snapshot()
  assert.is(snapshot.records, cluster.records[1]?.length)
  const journal = encodeSnapshot(cluster.manifest.clusterId, snapshot)
  cluster.bases[1] = { records: snapshot.records, history: [], journal }
  cluster.crash(1)
  cluster.restart(1)
  const known = cluster.signers[1]?.journal.get(id)
  assert.equal(known?.endorsed, [cluster.recordsOf(1, 'endorse')[0]?.order])
  assert.equal(known?.acceptedLock, cluster.recordsOf(1, 'accept-lock')[0]?.lock)
})

test('ACCEPT-1: a forged ORDER from a parent does not keep a signer from endorsing', () => {
  const cluster = clusterOf()
  const { id, tree } = cluster.propose(0, ['k'])
  const parent = present(
    tree.childrenOf(0).find((child) => tree.childrenOf(child).length > 0),
    'an inner signer',
  )
  const child = present(tree.childrenOf(parent)[0], 'its child')
  cluster.delay = ({ from }) => (from === parent ? undefined : HOP_MS)
  assert.ok(cluster.runUntil(() => cluster.recordsOf(0, 'order').length > 0))
  const { order } = present(cluster.recordsOf(0, 'order')[0], 'an ORDER')
  cluster.inject(parent, child, { type: 'order', order: { ...order, value: { ...order.value, untimely: true } } })
  assert.ok(cluster.runUntil(() => cluster.orderAt(0).includes(id)))
  assert.equal(cluster.sentOf('timeout'), [])
})

test('a large cluster sums endorsements and accepts along the tree of ballot 1', () => {
  const cluster = clusterOf({ n: 19 })
  const { id } = cluster.propose(0, ['k'])
  cluster.run(HOP_MS)
  cluster.crash(0)
  assert.ok(cluster.runUntil(() => cluster.orderAt(1).includes(id)))
  const phases = new Set(cluster.sentOf('sums').map(({ message }) => message.phase))
  assert.equal([...phases], ['timeout', 'promise', 'endorse', 'accept'])
  assert.equal([...cluster.sentOf('endorse'), ...cluster.sentOf('accept')], [])
})

test.run()
