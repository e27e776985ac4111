/**
 * Callers that wait for a transaction that will not be executed, and the number of listed
 * transactions.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { SignerStatusSource } from '../../../src/lib/node/api/status/signer-status.js'
import { SignerWriteHandler } from '../../../src/lib/node/api/writes/handle-write-requests.js'
import { Executor } from '../../../src/lib/node/execution/executor.js'
import { loadMachine } from '../../../src/lib/node/execution/state-machine-loader.js'
import type { Batch } from '../../../src/lib/protocol/model/transaction.js'

const txId = 'ab'.repeat(32)
const batch = { id: 'cd'.repeat(32), keys: [], txIds: [txId] } as unknown as Batch

test('a wait for a transaction ends when its batch is permanently abandoned', async () => {
  const executor = new Executor(await loadMachine('ledger'))
  executor.waiting.submit(txId, 0)
  executor.waiting.onBatchArrived(batch)
  let isOver = false
  const waiting = executor.waiting.wait([txId], 60_000).then(() => {
    isOver = true
  })
  executor.waiting.onBatchRemoved(batch, 'another change of the signers was made before it')
  await new Promise((resolve) => setImmediate(resolve))
  assert.ok(isOver)
  await waiting
})

test('listing the latest 0 transactions returns none, even if some are pending', async () => {
  const executor = new Executor(await loadMachine('ledger'))
  executor.waiting.submit(txId, 0)
  assert.equal(executor.latest(0), [])
})

test('a transaction that is already in a batch is not reported as rejected', async () => {
  const executor = new Executor(await loadMachine('ledger'))
  const state = { executor } as unknown as SignerStatusSource
  const changes = new SignerWriteHandler({ state, token: 'f'.repeat(64) } as unknown as ConstructorParameters<
    typeof SignerWriteHandler
  >[0])
  const late = { type: 'reply', requestId: 1, txId, status: 'rejected', reason: 'past its expiry' } as const
  assert.match(String(changes.recordReply(late).error), /past its expiry/)
  executor.waiting.onBatchArrived(batch)
  assert.equal(changes.recordReply(late), { txId })
})

test.run()
