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

test('a signer asks for two batches of queued transactions, and executes all that it has accepted beyond them', () => {
  const cluster = new SmallCluster({ n: 4, batchSize: 5 })
  const room = () => cluster.signers[0]?.components.proposer.queueRoom
  assert.ok(cluster.settle(cluster.propose(0, ['first']).id))
  assert.is(room(), 10)
  const transactions = Array.from({ length: 5 * (cluster.manifest.window + 3) }, (_, i) =>
    cluster.transaction([`${i}`]),
  )
  cluster.submitAll(0, transactions)
  assert.is(room(), 0)
  cluster.run(4000)
  assert.equal([room(), cluster.executed[0]?.flatMap(({ batch }) => batch.txIds).length], [10, 1 + transactions.length])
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
