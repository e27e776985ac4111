/**
 * A client that gets no response also submits its transaction to another signer. The transaction is
 * proposed only once, as long as the batch that contains it makes progress.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { Rules } from '../../../../src/lib/protocol/core/rules-that-tests-can-disable.js'
import { HOP_MS, SmallCluster } from '../small-cluster.js'

const PATIENCE_MS = 500

/**
 * Votes are slow, so that the batch of signer 0 is in flight while its client retries at signer 1.
 */
function secondTry(rules: Partial<Rules> = {}) {
  const cluster = new SmallCluster({
    n: 4,
    rules,
    delay: ({ message }) => (message.type === 'vote' ? 2 * PATIENCE_MS : HOP_MS),
  })
  assert.ok(cluster.settle(cluster.propose(0, ['first']).id))
  const transaction = cluster.transaction(['k'])
  cluster.submit(0, transaction)
  cluster.run(PATIENCE_MS)
  return { cluster, transaction }
}

/** How many batches each signer has proposed. */
const proposed = (cluster: SmallCluster) =>
  cluster.signers.map(
    (_, signer) =>
      cluster.recordsOf(signer, 'batch').filter(({ batch }) => batch.initiator === signer && batch.keys.includes('k'))
        .length,
  )

for (const proposedOnce of [true, false])
  test(`a retry at another signer creates ${proposedOnce ? 'no' : 'a'} second batch ${proposedOnce ? 'with' : 'without'} “proposedOnce”`, () => {
    const { cluster, transaction } = secondTry({ proposedOnce })
    cluster.submit(1, transaction)
    cluster.run(20 * PATIENCE_MS)
    assert.equal(proposed(cluster), [1, proposedOnce ? 0 : 1, 0, 0])
    assert.is(cluster.executed[1]?.length, proposedOnce ? 2 : 3)
  })

test('a transaction queued behind another batch is not proposed once it arrives in another signer’s batch', () => {
  const { cluster, transaction } = secondTry()
  const later = cluster.transaction(['k'])
  // Signer 0 is busy with its batch; signer 1 is not.
  cluster.submit(0, later)
  cluster.submit(1, later)
  cluster.run(20 * PATIENCE_MS)
  assert.equal(proposed(cluster), [1, 1, 0, 0])
  cluster.submit(2, transaction)
  assert.equal(cluster.done.at(-1)?.effect.type, 'reply')
  assert.equal(proposed(cluster), [1, 1, 0, 0])
})

test('a transaction is proposed again immediately if the signer whose batch contains it is gone', () => {
  const { cluster, transaction } = secondTry()
  cluster.crash(0)
  cluster.submit(1, transaction)
  assert.equal(proposed(cluster), [1, 1, 0, 0])
})

test('a transaction is proposed again if the batch that contains it makes no progress', () => {
  const { cluster, transaction } = secondTry()
  cluster.delay = ({ message }) => (message.type.startsWith('heads') ? HOP_MS : undefined)
  cluster.submit(1, transaction)
  cluster.run(cluster.manifest.timing.recoveryTimeoutMs - 2 * PATIENCE_MS)
  assert.equal(proposed(cluster), [1, 0, 0, 0])
  cluster.run(4 * PATIENCE_MS)
  assert.equal(proposed(cluster), [1, 1, 0, 0])
})

test('a signer immediately sheds only the transactions that would be executed too late for their client, and gives the reason', () => {
  const cluster = new SmallCluster({ n: 4, batchSize: 1, delay: () => PATIENCE_MS })
  const { window } = cluster.manifest
  assert.ok(cluster.settle(cluster.propose(0, ['first']).id))
  const answers = (count: number, limitMs: number) => {
    cluster.forget()
    const transactions = Array.from({ length: count }, (_, i) => cluster.transaction([`${i}`]))
    cluster.submitAll(0, transactions, undefined, limitMs)
    return cluster.done.flatMap(({ effect }) => (effect.type === 'reply' ? [effect] : []))
  }
  const replies = answers(10 * window, 30 * PATIENCE_MS)
  const reasons = replies.flatMap((reply) => ('reason' in reply ? [reply.reason] : []))
  assert.ok(reasons.length > 0 && reasons.length < replies.length, `${reasons.length} of ${replies.length}`)
  assert.match(
    reasons[0] ?? '',
    /^\d+ transactions wait here already, which takes about \d+ s; try another signer or later$/,
  )
  assert.ok(
    answers(1, 1000 * PATIENCE_MS).every(({ status }) => status === 'taken'),
    'who waits for longer is taken in',
  )
  cluster.run(30 * PATIENCE_MS)
  assert.is(cluster.executed[0]?.length, replies.length - reasons.length + 2, 'what was taken is executed in time')
  assert.ok(
    answers(1, PATIENCE_MS).every(({ status }) => status === 'taken'),
    'once it is, whatever comes is',
  )
})

test('an overloaded signer clears its backlog within seconds, however long the clients’ timeouts are', () => {
  const cluster = new SmallCluster({ n: 4, batchSize: 1 })
  assert.ok(cluster.settle(cluster.propose(0, ['first']).id))
  cluster.forget()
  const transactions = Array.from({ length: 1000 }, (_, i) => cluster.transaction([`${i}`]))
  cluster.submitAll(0, transactions, undefined, 1000 * PATIENCE_MS)
  const taken = cluster.done.filter(({ effect }) => effect.type === 'reply' && effect.status === 'taken').length
  assert.ok(taken > 2 * cluster.manifest.window && taken < transactions.length, `${taken}`)
  cluster.run(4000)
  assert.is(cluster.executed[0]?.length, 1 + taken)
})

test('a transaction that no client waits for is dropped, unless a batch of any signer contains it', () => {
  const { cluster, transaction } = secondTry()
  // Signer 0 is busy with its batch.
  const waiting = ['a', 'b'].map((key) => cluster.submit(0, cluster.transaction([key])))
  const begun = cluster.submit(1, transaction)
  assert.equal(cluster.withdraw(1, [begun]), [])
  assert.equal(cluster.withdraw(0, [begun, ...waiting]), waiting)
  cluster.run(20 * PATIENCE_MS)
  assert.equal(cluster.executed[0]?.flatMap(({ batch }) => batch.txIds).slice(1), [begun])
})

test.run()
