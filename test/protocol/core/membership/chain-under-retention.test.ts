/**
 * Tests that renewals under retention keep operators' approvals valid and do not accumulate in the
 * list of reconfigurations or in the retained history (protocol/retention.md).
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { toHex } from '../../../../src/lib/base/bytes.js'
import { retainedEntryFilter } from '../../../../src/lib/node/replica/checkpoints/retained-history.js'
import { Epochs } from '../../../../src/lib/protocol/core/journal/epochs.js'
import { entryOf, type HistoryEntry } from '../../../../src/lib/protocol/core/journal/execution-history-entries.js'
import { KeyLogs } from '../../../../src/lib/protocol/core/ordering/dependency-key-logs.js'
import { ReconfigurationChain } from '../../../../src/lib/protocol/following/chain-verification.js'
import { FENCE_KEYS } from '../../../../src/lib/protocol/model/dependency-keys.js'
import type { Manifest } from '../../../../src/lib/protocol/model/manifest.js'
import {
  approve,
  decodeReconfiguration,
  makeReconfigurationTransaction,
  type ReconfigurationStep,
  validateReconfiguration,
} from '../../../../src/lib/protocol/model/reconfiguration.js'
import { validateRetentionInBatch } from '../../../../src/lib/protocol/model/retention.js'
import { type Transaction, transactionId } from '../../../../src/lib/protocol/model/transaction.js'
import { getSigners } from '../../../../src/lib/simulator/signer-keys.js'
import { FAKE } from '../small-cluster.js'

const { manifest: genesis, keys } = getSigners(FAKE, {
  ...{ n: 3, tolerance: '1/2', deltaMs: 0, fanout: 2 },
  ...{ regions: [], timing: {} },
})
const retention = (seconds: number): ReconfigurationStep => ({ type: 'retention', seconds })
const renewals = (from: number, count: number) =>
  Array.from({ length: count }, (_, i): ReconfigurationStep => ({ type: 'renew', time: from + i }))
/** Epochs 1 and 2 have no retention. Epochs 3 and 9 are made by operators. */
const STEPS = [...renewals(1, 2), retention(60), ...renewals(10, 5), retention(90), ...renewals(20, 5)]

/** Builds a reconfiguration of `manifest` from approvals that were given under `approvedIn`. */
function reconfiguration(manifest: Manifest, step: ReconfigurationStep, approvedIn = manifest): Transaction {
  const approvals = new Map(keys.map(({ bls }, signer) => [signer, approve(FAKE.bls, approvedIn, step, bls, 2)]))
  return makeReconfigurationTransaction(FAKE, manifest, step, approvals, Uint8Array.of(0), 2) as Transaction
}

const batchIdOf = (epoch: number) => epoch.toString(16).padStart(64, '0')

function epochsAfter(steps: readonly ReconfigurationStep[]): Epochs {
  const epochs = new Epochs(genesis)
  for (const [i, step] of steps.entries())
    epochs.begin({ batchId: batchIdOf(i + 1), transaction: reconfiguration(epochs.manifest, step) })
  return epochs
}

const numbersOf = (list: Epochs['reconfigurations']) =>
  list.map(({ transaction }) => decodeReconfiguration(transaction).epoch)

test('an approval outlives renewals, but not a step of the operators, and cannot be replayed', () => {
  const { manifests } = epochsAfter([...STEPS, retention(60)])
  const isValid = (step: ReconfigurationStep, approvedIn: number, epoch: number) => {
    const manifest = manifests[epoch] as Manifest
    return validateReconfiguration(FAKE, manifest, reconfiguration(manifest, step, manifests[approvedIn])) === undefined
  }
  assert.equal(
    [3, 8, 9].map((epoch) => isValid(retention(5), 3, epoch)),
    [true, true, false],
  )
  // Epoch 15 has the same signers and period as epoch 8, in which this step was made.
  assert.equal(
    [8, 15].map((epoch) => isValid(retention(90), 8, epoch)),
    [true, false],
  )
  assert.equal(
    [4, 5].map((epoch) => isValid({ type: 'renew', time: 99 }, 4, epoch)),
    [true, false],
  )
  assert.not.ok(isValid(retention(5), 0, 1), 'without retention, a renewal invalidates approvals')
})

test('a node that drops collected renewals keeps the same chain, manifests and cut-off time', () => {
  const [whole, dropping] = [epochsAfter(STEPS), epochsAfter(STEPS)]
  dropping.dropCollected((batchId) => batchId <= batchIdOf(12))
  assert.equal(numbersOf(dropping.reconfigurations), [1, 2, 3, 8, 9, 12, 13, 14])
  for (const epochs of [whole, dropping]) assert.equal(numbersOf(epochs.chain), [1, 2, 3, 8, 9, 14])
  for (const { epoch, manifestId } of whole.manifests) assert.is(dropping.manifestOf(epoch)?.manifestId, manifestId)
  assert.is(dropping.manifestOf(15), undefined)
  dropping.rollBackTo((batchId) => batchId <= batchIdOf(12))
  assert.equal([dropping.manifest.epoch, dropping.renewedAt], [12, 22])
})

test('a chain verifies with gaps only directly before a renewal under retention', () => {
  const epochs = epochsAfter(STEPS)
  const verify = (numbers: readonly number[], trusted = 0) => {
    const chain = new ReconfigurationChain(epochs.manifests[trusted] as Manifest)
    chain.verify(FAKE, { changes: numbers.flatMap((epoch) => epochs.reconfigurations[epoch - 1]?.transaction ?? []) })
    return chain.manifest.manifestId
  }
  for (const trusted of [0, 5, 11]) assert.is(verify([1, 2, 3, 8, 9, 14], trusted), epochs.manifest.manifestId)
  assert.throws(() => verify([2]), /leads to epoch 2/)
  assert.throws(() => verify([1, 2, 3, 9]), /leads to epoch 9/)
  assert.throws(() => verify([1, 2, 3, 8, 14]), /does not result from its step/)
})

test('a batch may hold no reconfiguration that lowers the cut-off time or that expires', () => {
  const { manifest, renewedAt } = epochsAfter(STEPS)
  const problemOf = (time: number, expiry: number | null = null) =>
    validateRetentionInBatch(manifest, renewedAt, { ...reconfiguration(manifest, { type: 'renew', time }), expiry })
  assert.is(problemOf(renewedAt), undefined)
  assert.match(problemOf(renewedAt - 1) ?? '', /earlier than/)
  assert.match(problemOf(renewedAt, 5) ?? '', /must not have an expiry/)
})

test('garbage collection under retention keeps no id without an expiry, except those of the chain', () => {
  const retainedAt = (horizon: number) => {
    const epochs = epochsAfter(STEPS.slice(0, horizon))
    const logs = new KeyLogs(genesis.clusterId)
    const batches = [
      { id: 'aa'.repeat(32), keys: ['key'], txId: 'bb'.repeat(32) },
      ...epochs.reconfigurations.map(({ batchId, transaction }) => ({
        ...{ id: batchId, keys: [...FENCE_KEYS] },
        txId: transactionId(genesis.clusterId, transaction),
      })),
    ]
    for (const { id, keys } of batches) logs.append(id, keys)
    const retain = retainedEntryFilter({ logs, epochs }, { change: batchIdOf(horizon), time: epochs.renewedAt })
    const entries = batches.flatMap(({ id, keys, txId }): HistoryEntry[] =>
      [
        ...retain(
          entryOf({ id, initiator: 0, keys }, true, [{ txId, index: 0, isKeyless: false, expiry: null, receipt: '' }]),
        ),
      ].filter((entry) => entry !== undefined),
    )
    const txIds = entries.flatMap((entry) => ('transactions' in entry ? toHex(entry.transactions.txIds) : []))
    return txIds.map((txId) => batches.findIndex((batch) => batch.txId === txId))
  }
  assert.equal(retainedAt(2), [0, 1, 2])
  assert.equal(retainedAt(14), [1, 2, 3, 8, 9, 14])
})

test.run()
