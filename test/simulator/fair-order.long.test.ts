// time limit: 900 s
/** A sweep with fair order, every attack strategy in this mode, and a censoring root signer. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { ATTACK_NAMES } from '../../src/lib/protocol/attacks/attack-catalog.js'
import { promisedPairsOf } from '../../src/lib/simulator/fair-order-checker.js'
import { DEFAULT_SCENARIO } from '../../src/lib/simulator/scenario.js'
import { simulate } from '../../src/lib/simulator/simulate.js'
import { fairOrderRun, withByzantineFirstRoot } from '../simulation/core/fair-order-scenarios.js'
import { censoredRun } from './censored-client.js'

test('no run of the sweep violates an invariant, and many pairs are promised', () => {
  let pairs = 0
  for (let seed = 1; seed <= 200; seed++) {
    const { scenario, rules } = fairOrderRun(seed)
    const { violations, command } = simulate(scenario, {
      rules,
      countBytes: false,
      history: (history) => (pairs += promisedPairsOf(history).length),
    })
    assert.equal(violations, [], command)
  }
  assert.ok(pairs > 1000, `${pairs} pairs`)
})

for (const lie of ATTACK_NAMES)
  test(`a fair cluster tolerates a root signer with the strategy ${lie}`, () => {
    const scenario = { ...DEFAULT_SCENARIO, order: 'fair', txs: 8, windowMs: 300, liars: 1, lie } as const
    const { verdict, command } = simulate(withByzantineFirstRoot(scenario), { countBytes: false })
    assert.is(verdict, 'ok', command)
  })

for (const n of [6, 7, 13, 31])
  test(`a root of ${n} signers delays a censored client by less than the recovery timeout`, () => {
    const runs = [1, 2, 3, 4, 5].map((seed) => censoredRun({ n, seed }))
    const longestMs = Math.max(...runs.flatMap(({ latenciesMs }) => latenciesMs))
    console.log(`n = ${n}: the censored client waited for at most ${Math.round(longestMs)} ms`)
    for (const { violations, recoveryTimeoutMs } of runs) {
      assert.equal(violations, [])
      assert.ok(longestMs < recoveryTimeoutMs)
    }
  })

test.run()
