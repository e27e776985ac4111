// time limit: 7200 s
/**
 * The full search for planted bugs. Each rule is disabled for up to 2,000 seeds or a few minutes,
 * and a violation must appear within these limits. The first seed that shows one is printed. The
 * test also runs more Byzantine signers than the bound.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { DEFAULT_SCENARIO, type Scenario } from '../../src/lib/simulator/scenario.js'
import { scenarioForSeed } from '../../src/lib/simulator/seed-sweep.js'
import { simulate } from '../../src/lib/simulator/simulate.js'
import { PLANTED, planted, type Search } from './planted-rules.js'

const SEEDS = 2000
/**
 * The time limit for one rule, so that an undetectable rule does not delay the others. It counts
 * processor time, so other load does not shorten the search.
 */
const SEARCH_S = 240

function processorSeconds(): number {
  const { user, system } = process.cpuUsage()
  return (user + system) / 1e6
}

function search({ rule, base, change = {} }: Search): { seed: number; broke: string } | undefined {
  const until = processorSeconds() + SEARCH_S
  let seed = 1
  for (; seed <= SEEDS && processorSeconds() < until; seed++) {
    const [first] = planted({ base, change, seed }, { rules: { [rule]: false } })
    if (!first) continue
    console.log(`${rule}: seed ${seed}, ${first.id} ${first.text}`)
    return { seed, broke: first.id }
  }
  console.log(`${rule}: none of ${seed - 1} seeds`)
  return undefined
}

for (const one of PLANTED) test(`random search detects the removal of ${one.rule}`, () => assert.ok(search(one)))

/** Five Byzantine signers of seven, because fewer need more seeds. */
const TOO_MANY: [what: string, base: Partial<Scenario>][] = [
  ['without the guard', { liars: 5 }],
  ['with the guard', { liars: 5, deltaMs: 50 }],
]

for (const [what, more] of TOO_MANY)
  test(`more Byzantine signers than the bound, ${what}: the checkers detect a violation and accuse no honest signer`, () => {
    let caught = 0
    for (let seed = 1; seed <= SEEDS && caught === 0; seed++) {
      const base = { ...DEFAULT_SCENARIO, txs: 5, lie: 'collude', limitMs: 90_000, ...more }
      const { violations } = simulate(
        { ...scenarioForSeed({ base, crashes: 0 }, seed), liars: base.liars ?? 0 },
        // A rollback would repair the fork, and these runs are not all timely enough to report it.
        { countBytes: false, rules: { replacementsTaken: false } },
      )
      assert.equal(
        violations.filter(({ id }) => id === 'K2'),
        [],
      )
      if (violations.some(({ id }) => id === 'A1')) caught = seed
    }
    console.log(`${what}: seed ${caught}`)
    assert.ok(caught > 0)
  })

test.run()
