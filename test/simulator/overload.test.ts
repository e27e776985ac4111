// runs in CI
/**
 * Overloaded signers: transactions on a few keys, one per batch, with slow signatures. No signer is
 * faulty, so no batch should need another ballot.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { Rules } from '../../src/lib/protocol/core/rules-that-tests-can-disable.js'
import { Signer } from '../../src/lib/protocol/core/signer.js'
import { DEFAULT_SCENARIO, type Scenario } from '../../src/lib/simulator/scenario.js'
import { type RunResult, simulate } from '../../src/lib/simulator/simulate.js'
import { longTest } from '../long-run.js'

/** About eighty times the cost of signing on an idle machine. */
const BUSY: Partial<Scenario> = { signMs: 52, verifyMs: 152, messageMs: 2 }

function overloaded(rules: Partial<Rules>): RunResult {
  const scenario = {
    ...DEFAULT_SCENARIO,
    ...BUSY,
    seed: 2,
    txs: 40,
    contention: 1,
    hotKeys: 5,
    deltaMs: 50,
    limitMs: 30_000,
  }
  const result = simulate(scenario, {
    countBytes: false,
    rules,
    make: (options) => new Signer({ ...options, batchSize: 1 }),
  })
  const { batches, virtualMs } = result
  console.log(
    `${batches.executed} batches executed, ${batches.recovered} of them in another ballot, after ${Math.round(virtualMs)} ms`,
  )
  return result
}

longTest('busy signers wait for one another as long as they need, and do their work', () => {
  const { verdict, batches } = overloaded({})
  assert.is(verdict, 'ok')
  assert.is(batches.recovered, 0)
})

test('with timeouts that are too short for the load, the signers stall because ballots add more work', () => {
  const { verdict, batches } = overloaded({ measuredWaits: false, shortWaits: false })
  assert.is(verdict, 'stuck')
  assert.ok(batches.executed < 25)
})

test.run()
