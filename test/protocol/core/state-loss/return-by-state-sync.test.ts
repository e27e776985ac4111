/** A signer votes straight after state sync only in an epoch in which it cannot have signed. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { present } from '../../../../src/lib/base/errors.js'
import {
  encodeSnapshot,
  snapshotAfterStateSync,
  summarizeBatch,
} from '../../../../src/lib/protocol/core/journal/snapshot.js'
import { Signer } from '../../../../src/lib/protocol/core/signer.js'
import {
  judgeReturn,
  judgeWithinEpoch,
  ownUnexecutedBatches,
} from '../../../../src/lib/protocol/core/state-loss/return-by-state-sync.js'
import type { BatchSummary } from '../../../../src/lib/protocol/model/transaction.js'
import { intactSnapshotOf } from '../../../../src/lib/protocol/pruning/pruning-policy.js'
import { journalWhen, renewedCluster } from '../renewed-records.js'
import { FAKE, SmallCluster } from '../small-cluster.js'

const inEpochOne = () => journalWhen(({ manifest, undecided }) => manifest.epoch === 1 && undecided.size > 0)

test('records that end before the epoch of the snapshot let the signer vote', () => {
  assert.is(judgeReturn(inEpochOne(), { epoch: 2, hasOwnBatch: false }), 'vote')
})

test('a signer never drops its statements of the snapshot’s epoch or a later one, even after a rollback', () => {
  const journal = inEpochOne()
  for (const epoch of [0, 1]) assert.is(judgeReturn(journal, { epoch, hasOwnBatch: false }), 'discard')
  journal.apply({ type: 'forget', stands: 1 })
  assert.is(journal.manifest.epoch, 0)
  assert.is(judgeReturn(journal, { epoch: 1, hasOwnBatch: false }), 'discard')
})

test('a signer that has recovered in an epoch never votes in it, even after a rollback', () => {
  const journal = journalWhen(({ manifest }) => manifest.epoch === 1)
  for (const type of ['loss', 'recovered'] as const) journal.apply({ type })
  journal.apply({ type: 'forget', stands: 1 })
  assert.equal([journal.manifest.epoch, journal.hasBatchFrom(1)], [0, false])
  assert.is(judgeReturn(journal, { epoch: 2, hasOwnBatch: false }), 'vote')
  assert.is(judgeReturn(journal, { epoch: 1, hasOwnBatch: false }), 'discard')
})

test('a recovery before the first batch need not be repeated', () => {
  const journal = journalWhen(() => true)
  for (const type of ['loss', 'recovered'] as const) journal.apply({ type })
  assert.is(judgeReturn(journal, { epoch: 1, hasOwnBatch: false }), 'vote')
})

test('an empty store, or an own batch that the store does not know, requires a recovery', () => {
  const empty = journalWhen(() => true)
  assert.is(judgeReturn(empty, { epoch: 2, hasOwnBatch: false }), 'recover')
  assert.is(judgeReturn(inEpochOne(), { epoch: 2, hasOwnBatch: true }), 'recover')
})

test('an empty first store lets the signer vote, unless the snapshot shows that the key has signed', () => {
  const empty = journalWhen(() => true)
  assert.is(judgeReturn(empty, { epoch: 2, hasOwnBatch: false }, true), 'vote')
  assert.is(judgeReturn(empty, { epoch: 2, hasOwnBatch: true }, true), 'recover')
  assert.is(judgeReturn(empty, { epoch: 0, hasOwnBatch: false }, true), 'discard')
})

/** Signer 0 has executed two batches on one key, and voted on a third, which the others never hear of. */
function withOpenVote() {
  const cluster = new SmallCluster({ n: 5 })
  for (const root of [0, 1]) assert.ok(cluster.settle(cluster.propose(root, ['k']).id))
  cluster.delay = () => undefined
  cluster.propose(0, ['k'])
  cluster.run(500)
  const { journal } = present(cluster.signers[0], 'signer 0')
  const executed = journal.logs.from(0).map((batchId) => present(journal.summaryOf(batchId), 'a batch'))
  const open = present(journal.unexecutedBatches()[0], 'the open batch')
  const missed = (initiator: number) => ({ id: 'ab'.repeat(32), initiator, keys: ['k'] })
  return { journal, executed, open, missed }
}

test('a snapshot of its own epoch leaves a signer its statements about the unexecuted batches', () => {
  const { journal, executed, open, missed } = withOpenVote()
  const votesAfter = (batches: BatchSummary[]) => {
    const kept = judgeWithinEpoch(journal, 0, batches)
    return typeof kept === 'object' ? kept.open.map(({ vote }) => vote) : kept
  }
  assert.ok(open.vote)
  assert.equal(votesAfter([...executed, missed(1)]), [open.vote])
  assert.equal(votesAfter([...executed, open.batch]), [])
  assert.is(votesAfter([...executed, missed(0)]), 'recover')
})

test('a snapshot of its own epoch must continue a signer’s log', () => {
  const { journal, executed, missed } = withOpenVote()
  for (const batches of [[...executed.slice(0, 1), missed(1)], [...executed].reverse(), [missed(1), ...executed]])
    assert.is(judgeWithinEpoch(journal, 0, batches), 'discard')
  journal.apply({ type: 'recovered' })
  assert.is(judgeWithinEpoch(journal, 0, executed), 'discard')
})

test('a signer that starts from a snapshot has lost its records, unless the snapshot says otherwise', () => {
  const { manifest, keys, executed, signers } = renewedCluster
  const history = (executed[1] ?? []).slice(0, 3).map((one) => ({ ...summarizeBatch(one), isFast: null }))
  const changes = signers[1]?.journal.epochs.reconfigurations.slice(0, 1) ?? []
  const begun = snapshotAfterStateSync({ records: 0, executed: history.length, changes })
  const { bls = new Uint8Array(), link = new Uint8Array() } = keys[0] ?? {}
  const restored = (snapshot: typeof begun) => {
    const signer = new Signer({
      self: 0,
      manifest,
      crypto: FAKE,
      blsSecretKey: bls,
      linkSecretKey: link,
      check: () => undefined,
    })
    signer.restoreSnapshot(history, encodeSnapshot(manifest.clusterId, snapshot))
    return signer
  }
  assert.is(restored(begun).hasLostRecords, true)
  assert.is(restored({ ...begun, isIntact: true }).hasLostRecords, false)
  const later = intactSnapshotOf(restored({ ...begun, isIntact: true }).journal)
  assert.is(restored(later).hasLostRecords, false, 'its own later snapshots say so too')
})

test('the signer keeps its own unexecuted batches, without its statements about them', () => {
  const journal = inEpochOne()
  const kept = ownUnexecutedBatches(journal, () => 0)
  assert.equal(
    kept.map(({ batch, vote }) => [batch.id, vote]),
    [...journal.undecided].map((batchId) => [batchId, undefined]),
  )
  assert.is(ownUnexecutedBatches(journal, () => 2).length, 0)
})

test.run()
