/**
 * Tests the chain of reconfigurations before a snapshot. A quorum of each epoch must have approved
 * the next epoch, and the reconfigurations must match those in the snapshot.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { fromHex, utf8 } from '../../../src/lib/base/bytes.js'
import type { EntrySummary } from '../../../src/lib/protocol/core/journal/execution-history-entries.js'
import { ReconfigurationChain } from '../../../src/lib/protocol/following/chain-verification.js'
import type { Manifest } from '../../../src/lib/protocol/model/manifest.js'
import {
  approve,
  makeReconfigurationTransaction,
  manifestAfter,
  type ReconfigurationStep,
} from '../../../src/lib/protocol/model/reconfiguration.js'
import { type Transaction, transactionId } from '../../../src/lib/protocol/model/transaction.js'
import { FAKE, SmallCluster } from '../core/small-cluster.js'

const { manifest, keys } = new SmallCluster({ n: 5 })
const evicts = ({ signers }: Manifest): ReconfigurationStep => ({
  type: 'evict',
  publicKey: signers.at(-1)?.publicKey ?? new Uint8Array(),
})

/**
 * Builds a reconfiguration of this manifest that the first `approving` signers approve, or a quorum
 * by default.
 */
function changeOf(before: Manifest, step: ReconfigurationStep, approving = before.quorum): Transaction {
  const approvals = new Map(
    keys.slice(0, approving).map(({ bls }, signer) => [signer, approve(FAKE.bls, before, step, bls)]),
  )
  const transaction = makeReconfigurationTransaction(FAKE, before, step, approvals, utf8(`${before.epoch}`))
  assert.ok(transaction)
  return transaction as Transaction
}

const first = changeOf(manifest, evicts(manifest))
const second = manifestAfter(manifest, evicts(manifest))
const renewal = changeOf(second, { type: 'renew', time: 7 })
const third = manifestAfter(second, { type: 'renew', time: 7 })

function batchOf(id: string, transaction?: Transaction): EntrySummary & { type: 'batch' } {
  const txIds = transaction ? fromHex(transactionId(manifest.clusterId, transaction)) : new Uint8Array()
  return { type: 'batch', id, initiator: 0, isFast: null, keys: transaction?.deps ?? ['a'], transactions: { txIds } }
}

/**
 * Returns what a garbage-collection epoch retains of a history that ends with its reconfiguration.
 */
function leftOf(past: (EntrySummary & { type: 'batch' })[]): EntrySummary[] {
  const [change = batchOf('')] = past.slice(-1)
  const before = past.slice(0, -1).map(({ id, transactions }) => ({ type: 'before' as const, id, transactions }))
  const renewal = { change: change.id, executed: past.length, digest: change.id, forgotten: 0 }
  return [...before, { type: 'renewal', ...renewal }, change, batchOf('later')]
}

function told(changes: Transaction[], from = manifest): ReconfigurationChain {
  const one = new ReconfigurationChain(from)
  one.verify(FAKE, { changes })
  return one
}

test('the reconfigurations lead to the manifest of the current epoch, from any starting epoch', () => {
  const batches = [batchOf('x'), batchOf('y', first), batchOf('z', renewal)]
  for (const [from, made] of [
    [manifest, ['y', 'z']],
    [second, ['z']],
    [third, []],
  ] as const) {
    const changes = told([first, renewal], from)
    assert.is(changes.manifest.manifestId, third.manifestId)
    for (const past of [batches, leftOf(batches)])
      assert.equal(
        changes.matchWithHistory(past).map(({ batchId }) => batchId),
        made,
      )
  }
})

test('a reconfiguration that has too few approvals, is missing, or is not a reconfiguration is rejected', () => {
  assert.throws(() => told([changeOf(manifest, evicts(manifest), manifest.quorum - 1)]), /signers approve/)
  assert.throws(() => told([renewal]), /leads to epoch 2, but the current epoch is 0/)
  assert.throws(() => told([{ ...first, deps: ['a'] }]), /no change of the signers/)
})

test('reconfigurations that differ from those in the snapshot are rejected', () => {
  const other = changeOf(manifest, { type: 'renew', time: 9 })
  assert.throws(
    () => told([other]).matchWithHistory([batchOf('y', first)]),
    /differ from the reconfigurations in the snapshot/,
  )
  assert.throws(() => told([first]).matchWithHistory([]), /differ from the reconfigurations in the snapshot/)
  assert.throws(
    () => told([]).matchWithHistory([batchOf('y', first)]),
    /differ from the reconfigurations in the snapshot/,
  )
  const [one, two] = [batchOf('y', first), batchOf('z', renewal)]
  for (const past of [leftOf([one]), leftOf([two]), leftOf([two, one])])
    assert.throws(
      () => told([first, renewal]).matchWithHistory(past),
      /differ from the reconfigurations in the snapshot/,
    )
})

test.run()
