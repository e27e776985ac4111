/** Tests a cluster with retention in which all clocks jump ahead together. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { Signer, type SignerOptions } from '../../src/lib/protocol/core/signer.js'
import { CLOCK_PROBATION_MS, ClockJumps } from '../../src/lib/protocol/model/clock-jumps.js'
import { START, transactionWith, watch } from './retention-runs.js'

const DAY = 86_400
const YEAR = 365 * DAY

/** Starts a cluster that has executed a transaction after 5 s, and whose clocks share one error. */
function started() {
  const clock = { error: 0 }
  const make = (options: SignerOptions) => {
    const signer = new Signer(options)
    const step = signer.step.bind(signer)
    signer.step = (event) => step('time' in event && event.time ? { ...event, time: event.time + clock.error } : event)
    return signer
  }
  const cluster = watch({ n: 3, txs: 0, retentionSeconds: DAY, timeBoundMs: 10_000 }, { make })
  cluster.submit(0, transactionWith(START + 3600))
  assert.is(cluster.until(5).length, 1)
  return { ...cluster, clock }
}

for (const situation of ['idle', 'busy', 'restarted'])
  test(`clocks that are corrected leave no trace in a cluster that is ${situation}`, () => {
    const { clock, until, submit, journal, run, time } = started()
    // The second transaction is still queued when the clocks jump.
    const txIds = situation === 'busy' ? [1, 2].map((i) => submit(0, transactionWith(START + 3600 + i))) : []
    if (situation === 'restarted')
      run.world.faultInjector.plan(
        [0, 1, 2].map((signer) => ({ type: 'crash', signer, atMs: 5001, atRelease: null, backAfterMs: 100 })),
      )
    clock.error = YEAR
    assert.is(until(25).length, 1)
    clock.error = 0
    txIds.push(submit(1, transactionWith(START + 3700)))
    until(30)
    assert.ok(txIds.every((txId) => journal(2).hasExecuted(txId)))
    assert.ok(journal(2).logs.latestTimeMs <= 1000 * time())
  })

test('a client with the new time is served at once, and a correction then leads to a clear rejection', () => {
  const { clock, until, submit, journal, replies } = started()
  clock.error = YEAR
  const txId = submit(0, transactionWith(START + YEAR + 3600))
  assert.equal([until(10).length, journal(2).hasExecuted(txId)], [2, true])
  clock.error = 0
  submit(0, transactionWith(START + 3600, ['other']))
  until(11)
  assert.match(JSON.stringify(replies.at(-1)), /past its expiry, because the cluster’s cut-off time is \d+ s ahead/)
})

test('a probation ends with the correction, after the size of the jump, or after an hour', () => {
  const isOnProbation = (changesMs: number[], now: number) => {
    const jumps = new ClockJumps()
    for (const changeMs of changesMs) jumps.note(changeMs, 0)
    return jumps.isOnProbation(now)
  }
  assert.equal([isOnProbation([60_000], 59_999), isOnProbation([60_000], 60_000)], [true, false])
  assert.ok(isOnProbation([1e9, -60_000], CLOCK_PROBATION_MS - 1))
  assert.not.ok(isOnProbation([1e9], CLOCK_PROBATION_MS))
  for (const changesMs of [[9999], [-1e9], [1e9, -1e9], [-1e9, 1e9]]) assert.not.ok(isOnProbation(changesMs, 1))
})

test.run()
