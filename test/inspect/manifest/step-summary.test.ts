/** A reconfiguration is described by its step, and no other transaction is. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { toHex } from '../../../src/lib/base/bytes.js'
import { stepSummaryOf } from '../../../src/lib/inspect/manifest/step-summary.js'
import { EPOCH_KEY } from '../../../src/lib/protocol/model/dependency-keys.js'
import { makeReconfigurationTransaction } from '../../../src/lib/protocol/model/reconfiguration.js'
import { FAKE, SmallCluster } from '../../protocol/core/small-cluster.js'

test('an upgrade names its state machine, unless its keys or its payload are wrong', () => {
  const { manifest } = new SmallCluster({ n: 1 })
  const approvals = new Map([[0, FAKE.bls.sign(new Uint8Array(32).fill(1), new Uint8Array(1))]])
  const step = { type: 'upgrade', machine: 'counters' } as const
  const transaction = makeReconfigurationTransaction(FAKE, manifest, step, approvals, new Uint8Array(16), 2)
  assert.ok(transaction)
  const payload = toHex(transaction.payload)
  assert.equal(stepSummaryOf(transaction.deps, payload), { op: 'upgrade the state machine', to: 'counters', epoch: 1 })
  assert.is(stepSummaryOf(['k'], payload), undefined)
  for (const malformed of [payload.slice(2), 'xyz']) assert.is(stepSummaryOf([EPOCH_KEY], malformed), undefined)
})

test.run()
