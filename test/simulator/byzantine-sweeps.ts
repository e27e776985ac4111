/**
 * Sweeps with Byzantine signers that must break no invariant: each attack strategy alone, and as
 * many signers as the synchrony guard tolerates. The short and the long test share some seeds.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { boundsOf } from '../../src/lib/protocol/model/manifest.js'
import { ATTACK_CHOICES, DEFAULT_SCENARIO, type Scenario } from '../../src/lib/simulator/scenario.js'
import { scenarioForSeed } from '../../src/lib/simulator/seed-sweep.js'
import { simulate } from '../../src/lib/simulator/simulate.js'

/**
 * Runs a sweep over a base scenario. No run may be unsafe or stuck. Returns the number of
 * conclusive runs.
 */
function bearsLiars(base: Scenario, seeds: number, first: number): number {
  const { crashBound } = boundsOf(base.n, { a: 1, b: 2 })
  const failures: string[] = []
  let ok = 0
  for (let seed = first; seed < first + seeds; seed++) {
    const { verdict, command, violations } = simulate(scenarioForSeed({ base, crashes: crashBound }, seed), {
      countBytes: false,
    })
    if (verdict === 'ok') ok++
    if (verdict === 'unsafe' || verdict === 'stuck')
      failures.push(`${verdict}: ${command}\n  ${violations.map(({ id, text }) => `${id} ${text}`).join('\n  ')}`)
  }
  assert.equal(failures, [])
  return ok
}

/**
 * Declares the tests, with the given numbers of seeds for each attack strategy and for the guard.
 */
export function liarsThatBreakNothing(seedsOfLie: number, seedsOfGuard: number): void {
  for (const lie of ATTACK_CHOICES)
    test(`one Byzantine signer of seven (f_a = 1) breaks neither safety nor liveness: ${lie}`, () => {
      assert.ok(bearsLiars({ ...DEFAULT_SCENARIO, liars: 1, lie }, seedsOfLie, 1000) > 0)
    })

  test('three Byzantine signers of seven (f_s = 3) that see all messages break no invariant with the guard', () => {
    assert.ok(
      bearsLiars({ ...DEFAULT_SCENARIO, liars: 3, lie: 'collude', deltaMs: 50, limitMs: 60_000 }, seedsOfGuard, 1) >
        seedsOfGuard / 2,
    )
  })

  test('three Byzantine signers of seven that try to fork the order break no invariant with the guard', () => {
    assert.ok(
      bearsLiars({ ...DEFAULT_SCENARIO, liars: 3, lie: 'split', deltaMs: 50 }, seedsOfGuard, 1) > seedsOfGuard / 2,
    )
  })

  test('two Byzantine signers of five (f_s = 2), each with its own strategy, break no invariant with the guard', () => {
    assert.ok(bearsLiars({ ...DEFAULT_SCENARIO, n: 5, liars: 2, deltaMs: 50 }, seedsOfGuard, 1) > seedsOfGuard / 2)
  })
}
