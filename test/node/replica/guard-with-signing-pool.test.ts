// runs in CI
/** The guard takes silence for consent, so no message may wait for the signing pool (GUARD-45). */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { scenario } from '../../simulation/replicas/scenario.js'

const SLOW_POOL = { deltaMs: 100, hasSigningThread: true, verifyAheadMs: 4000 }

test('a signer handles messages while a submission waits for the pool', () =>
  scenario(SLOW_POOL, async (s) => {
    const executedAt = (signer: number) => s.replica(signer).journal.logs.count
    const before = executedAt(1)
    s.submit(0)
    await s.advance(3000)
    const waiting = s.submit(1)
    assert.is(executedAt(0), before)
    await s.advance(3000)
    assert.is(executedAt(1), before + 1)
    await s.expectExecuted(waiting)
  }))

test('with fair order, submissions do not wait either, so that no message overtakes them', () =>
  scenario({ ...SLOW_POOL, isFair: true }, async (s) => {
    const { txId } = s.submit(0)
    await s.advance(3000)
    assert.ok(s.cluster.history.results.has(txId))
  }))

test.run()
