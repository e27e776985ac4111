/**
 * Derives simulated runs with one epoch from a seed, as `musig sim sweep` does. The seed also
 * chooses the cluster's size, its tolerance and the attack strategy.
 */
import { SeededRandom } from '../../../src/lib/base/prng.js'
import { boundsOf, parseTolerance } from '../../../src/lib/protocol/model/manifest.js'
import { ATTACK_CHOICES, type Scenario, USER_SCENARIO } from '../../../src/lib/simulator/scenario.js'
import { scenarioForSeed } from '../../../src/lib/simulator/seed-sweep.js'
import { ONE_THIRD_SIZES } from '../one-third.js'

/** The cost of a run grows with n², so small clusters are drawn more often. */
const SIZE_WEIGHTS = { 4: 90, 5: 80, 7: 55, 10: 30, 13: 15, 16: 8, 31: 1 }
const SIZES = Object.entries(SIZE_WEIGHTS).flatMap(([n, weight]) => Array<number>(weight).fill(Number(n)))
const TOLERANCES = ['1/2', '3/5', '2/3', '3/4']
const DELTA_MS = 50

/**
 * Returns the scenario of a seed. The run has no Byzantine signers (`none`), f_a of them in any
 * network (`async`), or f_s faulty signers with the synchrony guard (`sync`).
 */
export function orderingScenario(
  bound: 'none' | 'async' | 'sync',
  seed: number,
  isOneThird = false,
  size?: number,
): Scenario {
  const random = new SeededRandom(`ordering sweep/${bound}/${seed}`)
  for (;;) {
    const [n, tolerance] = isOneThird
      ? [size ?? random.pick(ONE_THIRD_SIZES), '1/3']
      : [random.pick(SIZES), random.pick(TOLERANCES)]
    const { asyncByzantineBound, syncByzantineBound, crashBound } = boundsOf(n, parseTolerance(tolerance))
    const liars = { none: 0, async: asyncByzantineBound, sync: syncByzantineBound }[bound]
    if (bound !== 'none' && liars === 0) continue
    const lie = random.pick(['any', 'collude', 'split', random.pick(ATTACK_CHOICES)])
    const deltaMs = bound === 'sync' ? DELTA_MS : 0
    const base = { ...USER_SCENARIO, n, tolerance, txs: 5, liars, deltaMs, ...(liars > 0 && { lie }) }
    return scenarioForSeed({ base, crashes: crashBound }, seed)
  }
}
