// runs in CI
/**
 * Simulated crashes around a reconfiguration: at a fresh random sample of the records and sends
 * (`MUSIG_TEST_SEED` repeats it), and at points that once failed. `epoch-crashes.long.test.ts` covers
 * all points.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { SeededRandom } from '../../src/lib/base/prng.js'
import type { Scenario } from '../../src/lib/simulator/scenario.js'
import { freshSeed } from '../fresh-seed.js'
import { changing, crashAtEach, faultsAt, type Point, pointsOf, RETURNS_MS } from './epoch-crashes.js'

const seed = String(freshSeed())

for (const [type, deltaMs] of [
  ['evict', 50],
  ['admit', 0],
] as const)
  test(`${type}, Δ ${deltaMs}: a signer crashes at any record or send, and comes back: MUSIG_TEST_SEED=${seed}`, async () => {
    const scenario = changing(type, deltaMs, 1)
    const random = new SeededRandom(`crashes/${seed}/${type}/${deltaMs}`)
    const points = pointsOf(scenario)
    await crashAtEach(scenario, [[random.pick(points), random.pick(RETURNS_MS)]])
  })

const FOUND: [wrong: string, scenario: Scenario, point: Point, backAfterMs: number][] = [
  [
    'a newcomer never looked again at a certificate that it had asked others about',
    changing('admit', 50, 2),
    { signer: 0, release: 17, losesRecord: true },
    30,
  ],
  [
    'who had made the change alone waited for ever for others to make the same, and they for it',
    changing('evict', 50, 5),
    { signer: 3, release: 103, losesRecord: false },
    3000,
  ],
]

for (const [wrong, scenario, point, backAfterMs] of FOUND)
  test(wrong, () => assert.equal(faultsAt(scenario, point, backAfterMs), []))

test('a run that never reaches its crash point is inconclusive and does not pass', () => {
  const never = { signer: 1, release: 1_000_000, losesRecord: false }
  assert.equal(faultsAt({ ...changing('evict', 0, 1), limitMs: 20_000 }, never, 30), [
    '1 planned faults did not happen',
    'unknown',
  ])
})

test.run()
