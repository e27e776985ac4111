// time limit: 240 s
// runs in CI
/**
 * Byzantine signers in the simulator: each attack strategy alone, and colluding signers that see
 * all messages. Up to f_a of them break no invariant however slow the network is. Up to f_s break
 * none with the synchrony guard while messages are timely. More than that are shown to break one.
 * Seeds are fixed here; the swarm uses fresh seeds, and a long run uses more.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { DEFAULT_SCENARIO } from '../../src/lib/simulator/scenario.js'
import { scenarioForSeed } from '../../src/lib/simulator/seed-sweep.js'
import { simulate } from '../../src/lib/simulator/simulate.js'
import { isLongRun } from '../long-run.js'
import { liarsThatBreakNothing } from './byzantine-sweeps.js'

if (isLongRun) liarsThatBreakNothing(40, 120)
else liarsThatBreakNothing(1, 1)

const beyond = { ...DEFAULT_SCENARIO, liars: 5, lie: 'collude' }

// Each search starts at or just before a seed that breaks an invariant, and every seed is also
// checked for false accusations. Any change to the order of random draws moves that seed. With the
// guard, about one in forty of these short runs breaks an invariant.
for (const [what, scenarioOf, first] of [
  [
    'than f_a without the guard',
    (seed: number) => ({ ...scenarioForSeed({ base: beyond, crashes: 0 }, seed), liars: 5 }),
    40,
  ],
  [
    'than f_s with the guard',
    (seed: number) => ({ ...beyond, txs: 3, contention: 1, hotKeys: 1, deltaMs: 50, seed }),
    isLongRun ? 36 : 38,
  ],
] as const)
  test(`more Byzantine signers ${what}: the checkers detect a violation, and no honest signer is accused`, () => {
    let broken: number | undefined
    for (let seed = first; seed < first + 200 && broken === undefined; seed++) {
      const { violations } = simulate(
        { ...scenarioOf(seed), ...(!isLongRun && { limitMs: 3000 }) },
        { countBytes: false },
      )
      if (violations.some(({ id }) => id === 'A1')) broken = seed
      assert.equal(
        violations.filter(({ id }) => id === 'K2'),
        [],
      )
    }
    console.log(`more liars ${what}: seed ${broken}, from ${first} on`)
    assert.ok(broken !== undefined)
  })

test('f_s Byzantine signers fork the order in most runs without the guard, and no honest signer is accused', () => {
  const runs = Array.from({ length: 5 }, (_, seed) => {
    const { violations } = simulate(
      { ...DEFAULT_SCENARIO, seed, liars: 3, lie: 'split', contention: 1, hotKeys: 1, limitMs: isLongRun ? 3000 : 500 },
      { countBytes: false },
    )
    return violations.map(({ id }) => id)
  })
  assert.ok(runs.filter((ids) => ids.includes('A1')).length > runs.length / 2)
  assert.not.ok(runs.flat().includes('K2'))
})

test.run()
