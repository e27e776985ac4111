// runs in CI
/** Tests the result protocol in simulated runs, and that its checkers notice a removed rule. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { ResultRules } from '../../src/lib/protocol/results/result-rules.js'
import { DEFAULT_SCENARIO, type Scenario } from '../../src/lib/simulator/scenario.js'
import { simulate } from '../../src/lib/simulator/simulate.js'
import { resultRun } from '../simulation/core/result-scenarios.js'

const BASE: Scenario = {
  ...DEFAULT_SCENARIO,
  seed: 11,
  n: 5,
  txs: 4,
  results: true,
  deltaMs: 50,
  liars: 1,
  lie: 'silent',
  limitMs: 30_000,
}

function violationsOf(settings: Partial<Scenario>, rules: Partial<ResultRules> = {}): string[] {
  let proofs = 0
  const { violations } = simulate(
    { ...BASE, ...settings },
    {
      rules,
      countBytes: false,
      history({ results }) {
        proofs = results?.proofs ?? 0
      },
    },
  )
  assert.ok(proofs > 0 || violations.length > 0, 'a node obtained a proof')
  return violations.map(({ id }) => id)
}

test('honest nodes get their certificates although a Byzantine signer attacks the result protocol', () => {
  assert.equal(violationsOf({}), [])
})

test('signers and a peer get their certificates across a restart and a replacement', () => {
  assert.equal(violationsOf({ liars: 0, restarts: 1, replaces: 1, peers: 1, confirm: 3, bytes: true }), [])
})

const BROKEN_INVARIANTS: [keyof ResultRules, string][] = [
  ['resultSharesVerified', 'C2'],
  ['asksAllForShares', 'L1'],
  ['announcementsVerified', 'C3'],
  ['announcedSignersCounted', 'C3'],
]
for (const [rule, id] of BROKEN_INVARIANTS)
  test(`without “${rule}” the first run breaks ${id}`, () =>
    assert.ok(violationsOf({}, { [rule]: false }).includes(id)))

test('beyond the bounds, contradictory results can be certified', () => {
  const split = { seed: 1, n: 4, liars: 2, lie: 'split', deltaMs: 0, contention: 1, hotKeys: 1, limitMs: 3000 }
  assert.ok(violationsOf(split).includes('C1'))
})

test('a batch that only one signer has executed does not hold up the proofs of other batches', () => {
  const { scenario, rules } = resultRun(8547)
  assert.equal(simulate(scenario, { rules, countBytes: false }).violations, [])
})

test.run()
