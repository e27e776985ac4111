// runs in CI
/** A signer proposes the transactions of its unexecuted batches again in later epochs (EPOCH-21). */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { present } from '../../../../src/lib/base/errors.js'
import { signOrder } from '../../../../src/lib/protocol/model/certificate.js'
import type { ReconfigurationStep } from '../../../../src/lib/protocol/model/reconfiguration.js'
import { makeBatch } from '../../../../src/lib/protocol/model/transaction.js'
import { FAKE, HOP_MS, SmallCluster, START_MS } from '../small-cluster.js'
import { change } from './eviction.js'

const ROOT = 0

/** Returns a cluster that has executed a step while nobody had received the root signer's batch. */
function abandon(step: ReconfigurationStep, lifetimeSeconds: number, count = 1) {
  const options = { n: 5, retentionSeconds: 3600, timeBoundMs: 10_000, entersEpochs: true, batchSize: count }
  const cluster = new SmallCluster(options)
  const journalOf = (signer: number) => present(cluster.signers[signer], 'a running signer').journal
  const transactionOn = (key: string) => cluster.transaction([key], '', { expiry: START_MS / 1000 + lifetimeSeconds })
  const isExecuted = (txId: string) =>
    cluster.executed.every((all) =>
      all.some(({ batch, skipped }) => batch.txIds.some((id, index) => id === txId && !skipped.has(index))),
    )
  cluster.submit(ROOT, transactionOn('starts the first renewal'))
  assert.ok(cluster.runUntil(() => cluster.signers.every((signer) => signer?.journal.manifest.epoch === 1)))
  const { manifest } = journalOf(ROOT)
  cluster.delay = ({ from }) => (from === ROOT ? undefined : HOP_MS)
  const transactions = Array.from({ length: count }, (_, i) => transactionOn(`key ${i}`))
  cluster.submitAll(ROOT, transactions)
  // The next epoch needs a batch for each transaction, so those beyond the window stay queued.
  options.batchSize = 1
  cluster.submit(1, change(cluster, step, manifest, 2).transaction)
  assert.ok(cluster.runUntil(() => journalOf(ROOT).manifest.epoch > manifest.epoch))
  const { txIds } = present(journalOf(ROOT).abandonedBatches()[0], 'the abandoned batch').batch
  cluster.delay = () => HOP_MS
  return { cluster, txIds, isExecuted }
}

test('after a step shortens the period, an idle cluster renews until a distant expiry fits', () => {
  const { cluster, txIds, isExecuted } = abandon({ type: 'retention', seconds: 20 }, 150)
  assert.ok(cluster.runUntil(() => txIds.every(isExecuted), 150_000))
})

test('a queued transaction of an abandoned batch is not withdrawn, because a restart would queue it again', () => {
  const { cluster, txIds, isExecuted } = abandon({ type: 'retention', seconds: 7200 }, 50, 5)
  assert.ok(cluster.signers[ROOT]?.components.proposer.waiting.length)
  const withdrawn = cluster.withdraw(ROOT, txIds)
  cluster.crash(ROOT)
  cluster.restart(ROOT)
  assert.ok(cluster.runUntil(() => txIds.every(isExecuted)))
  assert.equal(withdrawn, [])
})

test('without retention, a queued transaction of an abandoned batch survives pruning and a restart', () => {
  const options = { n: 5, entersEpochs: true, batchSize: 40, window: 1, snapshotEvery: () => 1 }
  const cluster = new SmallCluster(options)
  const journal = () => present(cluster.signers[ROOT], 'the root signer').journal
  cluster.delay = ({ from }) => (from === ROOT ? undefined : HOP_MS)
  const transactions = Array.from({ length: options.batchSize }, (_, i) => cluster.transaction([`key ${i}`]))
  cluster.submitAll(ROOT, transactions)
  options.batchSize = 1
  cluster.submit(1, change(cluster, { type: 'renew', time: 1 }, cluster.manifest, 2).transaction)
  assert.ok(cluster.runUntil(() => journal().manifest.epoch === 1))
  const { txIds } = present(journal().abandonedBatches()[0], 'the abandoned batch').batch
  cluster.delay = () => 10 * HOP_MS
  assert.ok(cluster.runUntil(() => cluster.bases[ROOT] !== undefined))
  assert.ok(cluster.signers[ROOT]?.components.proposer.waiting.length)
  cluster.crash(ROOT)
  cluster.restart(ROOT)
  assert.ok(
    cluster.runUntil(() => txIds.every((txId) => journal().hasExecuted(txId))),
    'a transaction is lost',
  )
})

test('an ORDER that claims the current epoch for an abandoned batch holds nothing back (EPOCH-29)', () => {
  const cluster = new SmallCluster({ n: 5, entersEpochs: true })
  const root = () => present(cluster.signers[ROOT], 'the root signer')
  const attacker = 1
  const { link } = present(cluster.keys[attacker], 'the keys of the attacker')
  const content = { epoch: 0, initiator: attacker, sequence: 0, time: 1, transactions: [cluster.transaction(['k'])] }
  const batch = makeBatch(FAKE.ed25519, cluster.manifest.clusterId, link, content)
  cluster.submit(2, change(cluster, { type: 'renew', time: 1 }, cluster.manifest, 2).transaction)
  assert.ok(cluster.runUntil(() => root().journal.fences.some((id) => root().journal.isDecided(id))))
  cluster.inject(attacker, ROOT, { type: 'have', batch, certificate: null })
  assert.ok(cluster.runUntil(() => cluster.signers.every((signer) => signer?.journal.manifest.epoch === 1)))
  const { journal, components } = root()
  assert.ok(journal.get(batch.id) && !journal.isDecided(batch.id))

  const order = signOrder(FAKE, journal.manifest, link, {
    batchId: batch.id,
    ballot: 0,
    value: { base: new Map(), predecessors: [], tallies: null },
    proof: { type: 'votes', votes: { entries: [], signature: new Uint8Array(96) } },
  })
  cluster.inject(attacker, ROOT, { type: 'order', order })
  assert.equal([...components.voter.slowPathKeys()], [])
})

test.run()
