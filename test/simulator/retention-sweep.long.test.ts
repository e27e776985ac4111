// time limit: 900 s
/** Sweeps seeds with faults over clusters whose signers start epochs by themselves. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { DEFAULT_SCENARIO, type Scenario } from '../../src/lib/simulator/scenario.js'
import { scenarioForSeed } from '../../src/lib/simulator/seed-sweep.js'
import { simulate } from '../../src/lib/simulator/simulate.js'

const SEEDS = 20
const STORIES: readonly [name: string, scenario: Partial<Scenario>][] = [
  ['no operator', {}],
  ['operators evict and admit', { evicts: 1, admits: 1 }],
  ['a Byzantine signer', { liars: 1, deltaMs: 50 }],
  ['signers prune, and one is replaced', { snapshotEvery: 3, replaces: 1 }],
  ['a peer follows, and an operator starts an epoch too', { peers: 1, renews: 1, deltaMs: 50 }],
]

for (const [i, [name, story]] of STORIES.entries())
  test(name, () => {
    const base = { ...DEFAULT_SCENARIO, n: 5, txs: 10, retentionSeconds: 2, ...story }
    const verdicts = Array.from({ length: SEEDS }, (_, run) => {
      const scenario = { ...scenarioForSeed({ base, crashes: 1 }, i + run * STORIES.length), windowMs: 8000 }
      const { verdict, violations, command } = simulate(scenario, { countBytes: false })
      assert.equal(violations, [], command)
      return verdict
    })
    assert.ok(verdicts.includes('ok'), 'every run was inconclusive')
  })

test.run()
