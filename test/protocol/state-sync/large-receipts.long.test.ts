// runs in CI
/** A client of a sandboxed state machine cannot make the history unfit for state sync. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { MAX_SANDBOXED_RECEIPT_BYTES } from '../../../src/lib/protocol/machines/receipt-validation.js'
import type { Position, Receipt } from '../../../src/lib/protocol/machines/state-machine.js'
import { LIMITS } from '../../../src/lib/protocol/model/protocol-limits.js'
import type { Transaction } from '../../../src/lib/protocol/model/transaction.js'
import { MixingMachine } from '../../../src/lib/simulator/order-sensitive-state-machine.js'
import { SmallCluster } from '../core/small-cluster.js'
import { BeginningBeside } from '../following/joining-peer.js'

const LARGEST: Receipt = {
  ok: true,
  result: 'x'.repeat(MAX_SANDBOXED_RECEIPT_BYTES - '{"ok":true,"result":""}'.length),
}

class VerboseMachine extends MixingMachine {
  override apply(transaction: Transaction, position: Position): Receipt {
    super.apply(transaction, position)
    return LARGEST
  }
}

test('state sync accepts a full batch of the largest receipts that the sandbox allows', () => {
  const length = LIMITS.transactionsPerBatch
  const cluster = new SmallCluster({ n: 4, batchSize: length })
  const transactions = Array.from({ length }, (_, i) => cluster.transaction([`${i}`.padEnd(16, 'k')]))
  cluster.submitAll(0, transactions)
  cluster.run(1000)
  const txIds = cluster.executed[0]?.[0]?.batch.txIds ?? []
  assert.is(txIds.length, length)
  const beside = new BeginningBeside(cluster, { linked: [0, 1], machineOf: () => new VerboseMachine() })
  beside.run(20_000)
  assert.is(beside.suspected[0]?.reason, undefined)
  assert.ok(beside.isOver)
  assert.equal(beside.nextLife().executor.outcome(txIds.at(-1) ?? '')?.receipt, LARGEST)
})

test.run()
