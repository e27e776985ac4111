// runs in CI
/** Runs that once failed, and that no scripted test replaces (test/simulation/README.md, *A failed seed*). */
import { mock } from 'node:test'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { ImmediateFinality } from '../../src/lib/protocol/core/finality/immediate-finality.js'
import { DEFAULT_SCENARIO, type Scenario } from '../../src/lib/simulator/scenario.js'
import { simulate } from '../../src/lib/simulator/simulate.js'

test.after.each(() => mock.restoreAll())

test('a signer that cannot sign asks for the certificate of a batch that the epoch left unexecuted', () => {
  const scenario: Scenario = {
    ...DEFAULT_SCENARIO,
    ...{ seed: 1089, n: 5, txs: 7, hotKeys: 1, windowMs: 150, contention: 0.3, delay: 'exp:8', disk: '0' },
    ...{ losses: 1, cuts: 3, pauses: 1, renews: 1, reconfigurationVersion: 'mixed' },
  }
  const run = () => simulate(scenario, { countBytes: false, rules: { pauses: false } })
  const { verdict, violations } = run()
  assert.equal([verdict, violations], ['ok', []])
  mock.method(ImmediateFinality.prototype, 'requestOutcome', () => {})
  assert.is(run().verdict, 'stuck', 'this seed no longer needs the rule; find one that does')
})

test.run()
