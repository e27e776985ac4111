/** Tests the order in which a peer delivers confirmed batches around a reconfiguration. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { ExecutedBatch } from '../../../src/lib/protocol/core/events-and-effects.js'
import { NodeContext } from '../../../src/lib/protocol/core/node-context.js'
import { Confirmations } from '../../../src/lib/protocol/following/log-confirmation.js'
import { EPOCH_KEY, FENCE_KEYS } from '../../../src/lib/protocol/model/dependency-keys.js'
import type { Batch } from '../../../src/lib/protocol/model/transaction.js'
import { FAKE } from '../core/small-cluster.js'
import { batchOn, headsOf, idsOf, manifest } from './lone-learner.js'

/** A peer that needs one confirmation, and has ordered these batches. No two share a key. */
function peerWith(...batches: Batch[]) {
  const ctx = new NodeContext({ manifest, crypto: FAKE })
  const delivered: string[] = []
  const confirmations = new Confirmations(ctx, 1, {
    signers: () => [0],
    byzantineBound: () => 0,
    confirmed: ({ batch }) => delivered.push(batch.id),
    contradicted: () => assert.unreachable(),
  })
  for (const batch of batches) {
    ctx.journal.logs.append(batch.id, batch.keys)
    const heights: ExecutedBatch['heights'] = new Map(batch.keys.map((key) => [key, 1]))
    confirmations.onBatchOrdered({ batch, heights } as ExecutedBatch)
  }
  confirmations.deliverConfirmed()
  const confirm = (batch: Batch) =>
    confirmations.onHeads(0, headsOf(Object.fromEntries(batch.keys.map((key) => [key, [batch]]))))
  return { delivered, confirm }
}

const inNextEpoch = (batch: Batch): Batch => ({ ...batch, epoch: 1 })

for (const [version, keys] of [[EPOCH_KEY], FENCE_KEYS].entries()) {
  test(`a version ${version + 1} reconfiguration waits for earlier batches on other keys`, () => {
    const [earlier, reconfiguration] = [batchOn('k'), batchOn(...keys)]
    const { delivered, confirm } = peerWith(earlier, reconfiguration)
    confirm(reconfiguration)
    assert.equal(delivered, [])
    confirm(earlier)
    assert.equal(delivered, idsOf(earlier, reconfiguration))
  })

  test(`batches of the next epoch wait for a version ${version + 1} reconfiguration`, () => {
    const [reconfiguration, keyed, keyless] = [batchOn(...keys), inNextEpoch(batchOn('k')), inNextEpoch(batchOn())]
    const { delivered, confirm } = peerWith(reconfiguration, keyed, keyless)
    confirm(keyed)
    assert.equal(delivered, [])
    confirm(reconfiguration)
    assert.equal(delivered, idsOf(reconfiguration, keyed, keyless))
  })
}

test('within an epoch, a batch does not wait for an unconfirmed batch on another key', () => {
  const [earlier, later] = [batchOn('k'), batchOn('m')]
  const { delivered, confirm } = peerWith(earlier, later)
  confirm(later)
  assert.equal(delivered, [later.id])
})

test.run()
