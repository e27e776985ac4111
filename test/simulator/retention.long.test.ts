// time limit: 600 s
/** Tests automatic garbage-collection epochs over many periods (protocol/retention.md). */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { Transaction } from '../../src/lib/protocol/model/transaction.js'
import { findViolations } from '../../src/lib/simulator/invariant-checkers.js'
import { historyOf } from '../../src/lib/simulator/set-up-simulation.js'

import { PERIOD, proposing, START, type Step, shortestGap, tampered, transactionWith, watch } from './retention-runs.js'

test('under load, one signer starts an epoch per period, and an idle cluster stops', () => {
  const { until, proposed, run } = watch({})
  const renewals = until(75)
  assert.ok(renewals.length >= 6, `${renewals.length} renewals`)
  assert.ok(shortestGap(renewals.map(({ cutOff }) => cutOff)) >= PERIOD)
  assert.ok(renewals.every(({ cutOff, at }) => cutOff < at))
  assert.is(proposed.size, renewals.length)
  assert.is(until(130).length, renewals.length)
  assert.ok(run.world.isDone)
  assert.equal(findViolations(historyOf(run)), [])
})

test('epochs continue while n − q signers are down and the others restart in turn', () => {
  const { until, run } = watch({})
  const { faultInjector, hosts } = run.world
  faultInjector.plan([{ type: 'crash', signer: 0, atMs: 1, atRelease: null, backAfterMs: null }])
  for (let second = 2; second < 60; second += 2) {
    until(second)
    const host = hosts[1 + ((second / 2) % 4)]
    // This restarts the signer from its records at once.
    if (host) faultInjector.nextEpoch(host.index)
  }
  assert.ok(until(62).length >= 4)
})

for (const offset of [-1_000_000, 1_000_000])
  test(`a clock that is wrong by ${offset} s neither moves nor prevents the cut-offs`, () => {
    const wrong: Step = (event, honest) =>
      honest('time' in event ? { ...event, time: (event.time ?? 0) + offset } : event)
    const renewals = watch(
      {},
      tampered(() => wrong),
    ).until(62)
    assert.ok(renewals.length >= 4 && renewals.length <= 7, `${renewals.length} renewals`)
    assert.ok(renewals.every(({ cutOff, at }) => cutOff < at && cutOff > at - PERIOD))
  })

test('ids and old epochs are discarded, and a replay after that is not executed', () => {
  const replays: Transaction[] = []
  const { until, submit, journal, run } = watch(
    { txs: 40, windowMs: 90_000, snapshotEvery: 2 },
    proposing(() => replays.pop()),
  )
  const transactions = [transactionWith(START + 20), transactionWith(START + 20, [])]
  const txIds = transactions.map((transaction) => submit(1, transaction))
  const held = () => txIds.map((txId) => journal(1).hasExecuted(txId))
  until(10)
  assert.equal(held(), [true, true])
  until(95)
  assert.equal(held(), [false, false])
  const { manifest, epochs } = journal(1)
  assert.ok(manifest.epoch >= 8 && epochs.reconfigurations.length <= 4, `${epochs.reconfigurations.length} are listed`)
  assert.is(epochs.chain.length, 1)
  for (const [i, transaction] of transactions.entries()) {
    replays.push(transaction)
    until(115 + 20 * i)
  }
  const { batches, signers } = run.world.recorder
  for (const txId of txIds) {
    const executions = signers[1]?.executed.filter(({ batchId }) => batches.get(batchId)?.transactions.includes(txId))
    assert.equal(
      executions?.map(({ applied }) => applied.includes(txId)),
      [true, false],
    )
  }
})

test.run()
