// time limit: 600 s
// runs in CI
/** Runs with reconfigurations that once failed, each with its cause. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { reconfigurationRun } from '../../scripts/fault-tests/reconfiguration-scenarios.js'
import { DEFAULT_SCENARIO, type Scenario } from '../../src/lib/simulator/scenario.js'
import { simulate } from '../../src/lib/simulator/simulate.js'

const LOST_RECORDS: Partial<Scenario> = { n: 5, txs: 7, hotKeys: 1, delay: 'exp:8', losses: 1 }

const REGRESSIONS: [cause: string, scenario: Partial<Scenario>][] = [
  [
    'signers that verified their logs did not report the fence as final to the signer that they waited for',
    { seed: 518, windowMs: 20, contention: 0.7, duplicate: 0.1, deltaMs: 50, evicts: 2 },
  ],
  [
    'a signer that could not sign never asked for the certificate of a batch that the epoch left unexecuted',
    {
      seed: 1089,
      windowMs: 150,
      contention: 0.3,
      disk: '0',
      cuts: 3,
      pauses: 1,
      renews: 1,
      reconfigurationVersion: 'mixed',
    },
  ],
]

for (const [cause, scenario] of REGRESSIONS)
  test(cause, () => {
    const options = { countBytes: false, rules: { pauses: false } }
    const { verdict, violations } = simulate({ ...DEFAULT_SCENARIO, ...LOST_RECORDS, ...scenario }, options)
    assert.equal([verdict, violations], ['ok', []])
  })

const SEEDS_OF_THE_SWEEP: [cause: string, seed: number][] = [
  ['the write-ahead checker had the wrong epoch for a signer that began from a snapshot', 1753],
  ['signers that verified their logs waited for a new signer, which waited for their snapshot', 2027],
  ['they also waited for a signer with lost records that was ending its epoch under version 1', 8512],
  ['signers that verified their logs did not report the fence that would have brought a new signer in', 9801],
]

for (const [cause, seed] of SEEDS_OF_THE_SWEEP)
  test(cause, () => {
    const { scenario, rules } = reconfigurationRun(seed)
    const { verdict, violations } = simulate(scenario, { countBytes: false, rules })
    assert.equal([verdict, violations], ['ok', []])
  })

test('the order checker lacked the priority of a batch that was durable as soon as its epoch began', () => {
  const { scenario, rules } = reconfigurationRun(461)
  const { verdict, violations } = simulate({ ...scenario, priority: 'epoch' }, { countBytes: false, rules })
  assert.equal([verdict, violations], ['ok', []])
})

test('a simulated new signer took a snapshot of its own epoch, which a real one discards', () => {
  const { scenario, rules } = reconfigurationRun(192)
  const { verdict, violations } = simulate({ ...scenario, priority: 'epoch' }, { countBytes: false, rules })
  assert.equal([verdict, violations], ['ok', []])
})

test.run()
