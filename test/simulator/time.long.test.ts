// time limit: 600 s
/** A sweep with a time bound, wrong clocks, false timestamps, faults and reconfigurations. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { timeRun } from '../../scripts/fault-tests/time-scenarios.js'
import { simulate } from '../../src/lib/simulator/simulate.js'

test('no run violates an invariant', () => {
  for (let seed = 1; seed <= 100; seed++) {
    const { scenario, rules } = timeRun(seed)
    const { violations, command } = simulate(scenario, { rules, countBytes: false })
    assert.equal(violations, [], command)
  }
})

test.run()
