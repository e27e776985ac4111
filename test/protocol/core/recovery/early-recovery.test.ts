// runs in CI
/** A batch that holds up others is recovered early, but only a few such batches at a time. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { MAX_RECOVERIES } from '../../../../src/lib/protocol/core/recovery/early-recovery.js'
import { LIMITS } from '../../../../src/lib/protocol/model/protocol-limits.js'
import { THRESHOLDS } from '../../../../src/lib/protocol/model/thresholds.js'
import { makeBatch } from '../../../../src/lib/protocol/model/transaction.js'
import { FAKE, HOP_MS, SmallCluster } from '../small-cluster.js'

const ROOT = 4

/** Hands all other signers one batch for each key, about which its root signer does nothing. */
function withAbandonedBatches(keys: readonly string[], length = 1, shortWaits = true): SmallCluster {
  const cluster = new SmallCluster({ n: 5, rules: { shortWaits } })
  abandon(cluster, keys, length)
  return cluster
}

function abandon(cluster: SmallCluster, keys: readonly string[], length = 1): void {
  const linkKey = cluster.keys[ROOT]?.link ?? new Uint8Array()
  for (const key of keys) {
    const sequence = cluster.signers[0]?.journal.nextSequence(ROOT) ?? 0
    const transactions = Array.from({ length }, () => cluster.transaction([key]))
    const body = { epoch: 0, initiator: ROOT, sequence, time: 0, transactions }
    const batch = makeBatch(FAKE.ed25519, cluster.manifest.clusterId, linkKey, body)
    for (let to = 0; to < ROOT; to++) cluster.inject(ROOT, to, { type: 'have', batch, certificate: null })
  }
}

/** Proposes a batch on these keys, and returns whether it is executed within a hop timeout. */
function executesSoon(cluster: SmallCluster, keys: readonly string[]): boolean {
  const { id } = cluster.propose(0, keys)
  cluster.run(cluster.manifest.timing.hopTimeoutMs)
  return cluster.orderAt(0).includes(id)
}

function countRecoveries(cluster: SmallCluster): number {
  return new Set(cluster.sentOf('timeout').map(({ message }) => message.batchId)).size
}

const MANY_KEYS = Array.from({ length: 2 * MAX_RECOVERIES }, (_, i) => `k${i}`)

test('only the abandoned batch for which another batch waits is recovered early', () => {
  const cluster = withAbandonedBatches(['a', 'b'])
  assert.ok(executesSoon(cluster, ['a']))
  assert.is(countRecoveries(cluster), 1)
})

test('with the tolerance 1/3, a blocking batch is recovered sooner if its root signer is disconnected', () => {
  const recoveries = [false, true].map((isGone) => {
    const cluster = new SmallCluster({ n: 5, tolerance: '1/3', fanout: 4 })
    abandon(cluster, ['a'])
    cluster.run(HOP_MS)
    if (isGone) cluster.crash(ROOT)
    cluster.propose(0, ['a'])
    cluster.run(cluster.manifest.timing.hopTimeoutMs / 6)
    return countRecoveries(cluster)
  })
  assert.equal(recoveries, [0, 1])
})

test('without short waits, the waiting batch is not executed soon', () => {
  assert.not.ok(executesSoon(withAbandonedBatches(['a'], 1, false), ['a']))
})

for (const deltaMs of [0, 50])
  for (const isRetryFirst of [false, true])
    test(`a client's retry ${isRetryFirst ? 'before' : 'after'} the batch of a frozen signer recovers it early, Δ = ${deltaMs}`, () => {
      const cluster = new SmallCluster({ n: 7, deltaMs, fanout: 6, window: 1 })
      const { hopTimeoutMs } = cluster.manifest.timing
      cluster.run(hopTimeoutMs)
      const transaction = cluster.transaction(['k'])
      // The retry stays in the queue while its signer has another batch in flight.
      if (isRetryFirst) cluster.submitAll(1, [cluster.transaction(['other'])])
      if (isRetryFirst) cluster.submit(1, transaction)
      const txId = cluster.submit(0, transaction)
      cluster.run(0)
      cluster.delay = ({ from, to }) => (from === 0 || to === 0 ? undefined : HOP_MS)
      cluster.run(hopTimeoutMs / 2)
      cluster.submit(1, transaction)
      assert.ok(cluster.runUntil(() => cluster.signers[1]?.journal.hasExecuted(txId) === true, 1.5 * hopTimeoutMs))
      assert.is(countRecoveries(cluster), 1)
    })

test('a full batch gets more time', () => {
  const cluster = withAbandonedBatches(['a'], LIMITS.transactionsPerBatch)
  assert.not.ok(executesSoon(cluster, ['a']))
  assert.is(countRecoveries(cluster), 0)
})

test('ballots that do not finish keep further early recoveries from starting', () => {
  const cluster = withAbandonedBatches(MANY_KEYS)
  cluster.delay = ({ message }) => (message.type === 'promise' ? undefined : HOP_MS)
  assert.not.ok(executesSoon(cluster, MANY_KEYS))
  assert.is(countRecoveries(cluster), MAX_RECOVERIES)
})

test('each finished recovery makes room for the next', () => {
  assert.ok(executesSoon(withAbandonedBatches(MANY_KEYS), MANY_KEYS))
})

test('a root signer is distrusted for one period, which its short waits do not renew', () => {
  const cluster = new SmallCluster({ n: 5 })
  const blockedMs = (key: string): number => {
    const from = cluster.now
    abandon(cluster, [key])
    assert.ok(cluster.settle(cluster.propose(0, [key]).id))
    return cluster.now - from
  }
  const trustedMs = blockedMs('a')
  cluster.run(4 * cluster.manifest.timing.recoveryTimeoutMs - 12 * HOP_MS)
  assert.ok(blockedMs('b') < trustedMs / 2)
  assert.ok(blockedMs('c') > trustedMs / 2)
})

const PILE = Array.from({ length: THRESHOLDS.recoveryWindow + 4 }, (_, i) => `k${i}`)

test('ordinary timeouts recover a window of batches, and each commit makes room', () => {
  const cluster = withAbandonedBatches(PILE)
  cluster.run(1.5 * cluster.manifest.timing.recoveryTimeoutMs)
  assert.is(cluster.orderAt(0).length, PILE.length)
})

test('a window of batches that cannot be decided holds up the others only for a while', () => {
  const cluster = withAbandonedBatches(PILE, 1, false)
  const { recoveryTimeoutMs } = cluster.manifest.timing
  const stuck = [...(cluster.signers[0]?.journal.undecided ?? [])].slice(0, THRESHOLDS.recoveryWindow)
  cluster.delay = ({ message }) => (message.type === 'prepare' && stuck.includes(message.batchId) ? undefined : HOP_MS)
  cluster.run(1.5 * recoveryTimeoutMs)
  assert.is(countRecoveries(cluster), THRESHOLDS.recoveryWindow)
  cluster.run(recoveryTimeoutMs)
  assert.is(cluster.orderAt(0).length, PILE.length - THRESHOLDS.recoveryWindow)
})

test.run()
