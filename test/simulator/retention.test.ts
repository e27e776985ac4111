// runs in CI
/**
 * Tests automatic garbage-collection epochs and expiries in the simulator (protocol/retention.md).
 * Each safety rule is shown to matter by a run without it.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { Rules } from '../../src/lib/protocol/core/rules-that-tests-can-disable.js'
import { transactionId } from '../../src/lib/protocol/model/transaction.js'
import { PERIOD, proposing, requesting, START, type Step, tampered, transactionWith, watch } from './retention-runs.js'

test('a cluster without retention never sends the messages, and a new idle one starts no epoch', () => {
  for (const scenario of [{ retentionSeconds: 0, txs: 3, windowMs: 1000 }, { txs: 0 }]) {
    const { until, sent } = watch(scenario)
    assert.equal([until(15), sent.filter((type) => type.startsWith('renewal'))], [[], []])
  }
})

test('without a quorum of correct clocks, a transaction waits until a clock is corrected', () => {
  let offset = 1000
  const wrong: Step = (event, honest) =>
    honest('time' in event ? { ...event, time: (event.time ?? 0) + offset } : event)
  const { until, submit, journal, run } = watch(
    { txs: 0 },
    tampered(() => wrong),
  )
  run.world.faultInjector.plan([{ type: 'crash', signer: 1, atMs: 1, atRelease: null, backAfterMs: null }])
  const txId = submit(2, transactionWith(START + 50))
  assert.equal([until(15).length, journal(2).hasExecuted(txId)], [0, false])
  offset = 0
  assert.equal([until(23).length, journal(2).hasExecuted(txId)], [1, true])
})

test('cutOffPassed: a Byzantine signer cannot move the cut-off into the future', () => {
  const isAhead = (rules: Partial<Rules>) =>
    watch(
      { txs: 0 },
      requesting((time) => time + 3600, rules),
    )
      .until(5)
      .some(({ cutOff, at }) => cutOff > at)
  assert.equal([isAhead({}), isAhead({ cutOffPassed: false })], [false, true])
})

test('cutOffsApart: a Byzantine signer cannot start epochs more often than once per period', () => {
  const count = (rules: Partial<Rules>) =>
    watch(
      { txs: 0 },
      requesting((time) => time - 4, rules),
    ).until(13).length
  assert.is(count({}), 2)
  assert.ok(count({ cutOffsApart: false }) > 3)
})

test('cutOffRecent: a Byzantine signer cannot make up for the epochs of an idle time', () => {
  const count = (rules: Partial<Rules>) =>
    watch(
      { txs: 0 },
      requesting((_, renewedAt) => renewedAt + PERIOD, rules),
    ).until(PERIOD).length
  assert.is(count({}), 0)
  assert.ok(count({ cutOffRecent: false }) > 2)
})

test('yieldsOnce: a Byzantine signer that collects approvals and never submits prevents nothing', () => {
  const count = (rules: Partial<Rules>) =>
    watch(
      { txs: 10, windowMs: 40_000 },
      requesting((time) => time - 4, rules, false),
    ).until(40).length
  assert.ok(count({}) >= 2)
  assert.ok(count({ yieldsOnce: false }) <= 1)
})

test('a transaction that expires late or never is rejected with the reason', () => {
  const { submit, replies, until } = watch({ txs: 0 })
  for (const expiry of [null, START + 3600]) submit(1, transactionWith(expiry))
  until(1)
  const [never = '', late = ''] = replies.map((reply) => (reply.status === 'rejected' ? reply.reason : ''))
  assert.match(never, /needs an expiry; give it one at most 60 s from now/)
  assert.match(late, /too far ahead/)
})

for (const expiry of [null, START + 3600])
  test(`expiriesBounded: a Byzantine root signer cannot order a transaction with the expiry ${expiry}`, () => {
    const isExecuted = (rules: Partial<Rules>) => {
      const left = [transactionWith(expiry)]
      const txId = (clusterId: string) => transactionId(clusterId, transactionWith(expiry))
      const { until, journal, run } = watch(
        { txs: 0 },
        proposing(() => left.pop(), rules),
      )
      until(15)
      return journal(1).hasExecuted(txId(run.manifest.clusterId))
    }
    assert.equal([isExecuted({}), isExecuted({ expiriesBounded: false })], [false, true])
  })

test.run()
