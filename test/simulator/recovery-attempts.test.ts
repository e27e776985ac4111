/** The number of recovery attempts for which the message bound (L2) allows. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { Order } from '../../src/lib/protocol/model/certificate.js'
import { DEFAULT_SCENARIO } from '../../src/lib/simulator/scenario.js'
import { historyOf, startRun } from '../../src/lib/simulator/set-up-simulation.js'

/** Returns the attempts of an idle run of four signers, after some hop timeouts and an ORDER of this ballot. */
function attemptsAfter(hops: number, ballot: number): number {
  const run = startRun({ ...DEFAULT_SCENARIO, n: 4, txs: 0 })
  const { timeline, recorder } = run.world
  const { hopTimeoutMs, recoveryTimeoutMs } = run.manifest.timing
  assert.is(recoveryTimeoutMs, 5 * hopTimeoutMs)
  timeline.at(hops * hopTimeoutMs, () => undefined)
  while (timeline.now < hops * hopTimeoutMs) timeline.step()
  recorder.orders.push({ ballot } as Order)
  return historyOf(run).attempts
}

test('in a finished run, ballots that start before the recovery timeout count', () => {
  assert.is(attemptsAfter(5, 3), 1 + 3)
})

test('without such ballots, only the recovery timeouts count', () => {
  assert.is(attemptsAfter(5, 0), 1 + 1)
})

test('a storm of ballots counts only once for each hop timeout, and once for each signer', () => {
  assert.is(attemptsAfter(2, 1000), 1 + 2)
  assert.is(attemptsAfter(10, 1000), 1 + 4)
})

test.run()
