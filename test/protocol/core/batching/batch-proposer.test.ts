/**
 * Tests when a signer proposes its next batch (protocol/batches.md, *Transactions and batches*). An
 * idle signer proposes immediately. A busy signer proposes when its last batch is decided or needs
 * phase 3, and in any case after a bounded time.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { isReconfiguration } from '../../../../src/lib/protocol/model/dependency-keys.js'
import { longTest } from '../../../long-run.js'
import { conflict } from '../../original-design/conflict.js'
import { change as approved, eviction } from '../membership/eviction.js'
import { HOP_MS, SmallCluster } from '../small-cluster.js'

/** The number of transactions in each batch of signer 0. */
const sizes = (cluster: SmallCluster) =>
  cluster
    .recordsOf(0, 'batch')
    .filter(({ batch }) => batch.initiator === 0)
    .map(({ batch }) => batch.transactions.length)

/** Returns a cluster that has decided one batch of signer 0, and that batch's latency. */
function warm() {
  const cluster = new SmallCluster({ n: 7 })
  const { now } = cluster
  const { id } = cluster.propose(0, ['first'])
  assert.ok(cluster.runUntil(() => cluster.signers[0]?.journal.isDecided(id) === true))
  const tripMs = cluster.now - now
  assert.ok(cluster.settle(id))
  return { cluster, tripMs }
}

test('an idle signer signs its own vote after sending its batch, and before any other event', () => {
  const cluster = new SmallCluster({ n: 4, fanout: 3, delay: () => 0 })
  const records = () => cluster.records[0]?.map(({ type }) => type)
  cluster.submit(0, cluster.transaction(['k']))
  assert.is(cluster.sentOf('propose').length, 3)
  assert.equal(records(), ['batch'])
  // Another signer's batch arrives at the same time.
  cluster.submit(1, cluster.transaction(['k']))
  assert.ok(cluster.runUntil(() => (records()?.length ?? 0) > 3))
  assert.equal(records()?.slice(0, 4), ['batch', 'vote', 'batch', 'vote'])
})

test('transactions that are submitted together are proposed together', () => {
  const { cluster } = warm()
  cluster.submitAll(
    0,
    ['a', 'b', 'c'].map((key) => cluster.transaction([key])),
  )
  assert.equal(sizes(cluster), [1, 3])
})

test('transactions that arrive while a batch is in flight are proposed together when that batch is decided', () => {
  const { cluster } = warm()
  const { id } = cluster.propose(0, ['a'])
  for (const key of ['b', 'c', 'd']) {
    cluster.submit(0, cluster.transaction([key]))
    cluster.run(HOP_MS)
    assert.not.ok(cluster.signers[0]?.journal.isDecided(id))
    assert.equal(sizes(cluster), [1, 1])
  }
  assert.ok(cluster.runUntil(() => cluster.signers[0]?.journal.isDecided(id) === true))
  assert.equal(sizes(cluster), [1, 1, 3])
})

test('under a steady load each batch is proposed when the previous batch is decided, and no earlier', () => {
  const { cluster } = warm()
  let { id } = cluster.propose(0, ['a'])
  for (let made = 2; made < 12; made++) {
    cluster.submit(0, cluster.transaction([`${made}`]))
    assert.ok(cluster.runUntil(() => sizes(cluster).length > made))
    assert.ok(cluster.signers[0]?.journal.isDecided(id), `batch ${made}`)
    id = cluster.recordsOf(0, 'batch').at(-1)?.batch.id ?? ''
  }
})

test('400 queued transactions are proposed while one batch is in flight, and later transactions wait', () => {
  const { cluster } = warm()
  cluster.propose(0, ['a'])
  const hand = (count: number, name: string) =>
    cluster.submitAll(
      0,
      Array.from({ length: count }, (_, i) => cluster.transaction([`${name}${i}`])),
    )
  hand(399, 'b')
  assert.equal(sizes(cluster), [1, 1])
  hand(1, 'c')
  assert.equal(sizes(cluster), [1, 1, 400])
  hand(400, 'd')
  assert.equal(sizes(cluster), [1, 1, 400])
})

test('transactions do not wait for a batch that needs phase 3', () => {
  const { cluster, a, b } = conflict(8, (signer) => signer % 2 === 0)
  assert.ok(cluster.settle(a, b))
  assert.ok(cluster.settle(cluster.propose(0, ['fast']).id))
  cluster.forget()
  const { id } = cluster.propose(0, ['k'])
  cluster.propose(1, ['k'])
  cluster.submit(0, cluster.transaction(['other']))
  const before = sizes(cluster).length
  assert.ok(cluster.runUntil(() => cluster.sentOf('order').some(({ from }) => from === 0)))
  assert.not.ok(cluster.signers[0]?.journal.isDecided(id))
  assert.is(sizes(cluster).length, before + 1)
})

test('transactions wait for a stalled batch for at most four times the latency of the last batch', () => {
  const { cluster, tripMs } = warm()
  cluster.delay = () => undefined
  cluster.propose(0, ['a'])
  cluster.submit(0, cluster.transaction(['b']))
  cluster.run(4 * tripMs - 1)
  assert.equal(sizes(cluster), [1, 1])
  cluster.run(1)
  assert.equal(sizes(cluster), [1, 1, 1])
})

longTest('a root signer has no more undecided batches than other signers admit, whatever its window', () => {
  // The trees are deep, so some signers learn of a decision only after the next batches arrive.
  const cluster = new SmallCluster({ n: 15, window: 1024, batchSize: 1 })
  const keys = Array.from({ length: 300 }, (_, i) => `${i}`)
  cluster.submitAll(
    0,
    keys.map((key) => cluster.transaction([key])),
  )
  assert.ok(cluster.runUntil(() => cluster.executed.every((executed) => executed.length === keys.length)))
  assert.equal(cluster.suspicions, [])
})

/**
 * Signer 1 has a batch in flight when signer 0 receives a reconfiguration, and signer 2 receives a
 * transaction right after. Returns the batches that had arrived when all signers had executed the
 * reconfiguration, and how the reconfiguration was decided.
 */
function change(pauses: boolean) {
  const cluster = new SmallCluster({ n: 5, rules: { pauses } })
  const before = cluster.propose(1, ['a']).id
  const { transaction } = eviction(cluster)
  cluster.submit(0, transaction)
  cluster.run(HOP_MS)
  cluster.submit(2, cluster.transaction(['b']))
  assert.ok(
    cluster.runUntil(() =>
      cluster.executed.every((executed) => executed.some(({ batch }) => isReconfiguration(batch.keys))),
    ),
  )
  const proposed = cluster
    .recordsOf(1, 'batch')
    .map(({ batch }) => (batch.id === before ? 'before' : isReconfiguration(batch.keys) ? 'change' : 'other'))
  return {
    proposed,
    paths: cluster.executed.map(
      (executed) => executed.find(({ batch }) => isReconfiguration(batch.keys))?.certificate.type,
    ),
  }
}

test('before a reconfiguration, batches in flight are finished and no new batches are proposed', () => {
  const { proposed, paths } = change(true)
  assert.equal(proposed, ['before', 'change'])
  assert.ok(paths.every((path) => path === 'fast'))
  // Without the rule, other batches race with the reconfiguration.
  assert.ok(change(false).proposed.includes('other'))
})

test('a signer that repeatedly requests pauses is ignored, and the cluster keeps making progress', () => {
  const cluster = new SmallCluster({ n: 4 })
  const restMs = () => {
    for (let to = 1; to < 4; to++) cluster.inject(0, to, { type: 'rest' })
    cluster.run(HOP_MS)
    const { now } = cluster
    const count = cluster.recordsOf(1, 'batch').length
    cluster.submit(1, cluster.transaction(['k']))
    assert.ok(cluster.runUntil(() => cluster.recordsOf(1, 'batch').length > count))
    return cluster.now - now
  }
  const first = restMs()
  assert.ok(first > 1000 && first < 3000, `${first} ms`)
  assert.is(restMs(), 0)
})

test('signers that request pauses in turn cannot keep a signer from proposing', () => {
  // A cluster of 64 can tolerate 21 Byzantine signers, whose pauses last 42 s together.
  const senders = 21
  const cluster = new SmallCluster({ n: senders + 1 })
  for (let turn = 0; turn < 2 * senders && sizes(cluster).length === 0; turn++) {
    cluster.inject(1 + (turn % senders), 0, { type: 'rest' })
    if (turn === 0) cluster.submit(0, cluster.transaction(['k']))
    cluster.run(1950)
  }
  assert.equal(sizes(cluster), [1])
})

test('a client that withdraws a reconfiguration again and again cannot keep a signer from proposing', () => {
  const cluster = new SmallCluster({ n: 4, entersEpochs: true })
  const { transaction } = approved(cluster, { type: 'renew', time: 0 }, cluster.manifest, 2)
  const ordinary = cluster.transaction(['k'])
  for (let turn = 0; turn < 10; turn++) {
    cluster.withdraw(0, [cluster.submit(0, transaction)])
    cluster.submit(0, ordinary)
    cluster.run(1500)
  }
  assert.ok(cluster.executed[0]?.some(({ batch }) => batch.keys.includes('k')))
})

test('copies of a version 1 reconfiguration keep to the window, which only a fence may exceed (BATCH-11)', () => {
  const window = 2
  const cluster = new SmallCluster({ n: 4, window, entersEpochs: true })
  const ofVersion = (version: 1 | 2) => approved(cluster, { type: 'renew', time: 0 }, cluster.manifest, version)
  const { transaction } = ofVersion(1)
  cluster.delay = () => undefined
  for (let copy = 0; copy < 10; copy++) {
    cluster.submit(0, { ...transaction, nonce: Uint8Array.of(copy) })
    cluster.run(300)
  }
  assert.is(sizes(cluster).length, window)
  cluster.submit(0, ofVersion(2).transaction)
  cluster.run(1500)
  assert.is(cluster.signers[0]?.journal.fences.length, 1)
  cluster.delay = () => HOP_MS
  assert.ok(cluster.runUntil(() => cluster.signers.every((signer) => signer?.journal.manifest.epoch === 1)))
})

test('a signer rejects a client transaction that fails its admission check, but executes it if another signer admitted it', () => {
  const cluster = new SmallCluster({ n: 4, objection: (signer) => (signer === 0 ? 'write it otherwise' : undefined) })
  const replies = () => cluster.done.flatMap(({ effect }) => (effect.type === 'reply' ? [effect] : []))
  const transaction = cluster.transaction(['k'])
  cluster.submit(0, transaction)
  assert.equal(
    replies().map(({ status, ...more }) => [status, 'reason' in more && more.reason]),
    [['rejected', 'write it otherwise']],
  )
  cluster.submit(1, transaction)
  assert.ok(cluster.runUntil(() => cluster.executed.every((executed) => executed.length === 1)))
  cluster.submit(0, transaction)
  assert.is(replies().at(-1)?.status, 'known', 'what was executed is no more refused')
})

test.run()
