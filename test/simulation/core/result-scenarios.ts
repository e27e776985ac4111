/**
 * Derives a simulated run with result certificates from a seed. The faults and the Byzantine
 * signers stay within the bounds. About half of the runs have a time bound.
 */
import { SeededRandom } from '../../../src/lib/base/prng.js'
import { boundsOf, parseTolerance } from '../../../src/lib/protocol/model/manifest.js'
import { DEFAULT_SCENARIO, type Scenario } from '../../../src/lib/simulator/scenario.js'
import { scenarioForSeed } from '../../../src/lib/simulator/seed-sweep.js'
import { toleranceOf } from '../one-third.js'
import { reconfigurationRun } from './reconfiguration-scenarios.js'
import { timeRun } from './time-scenarios.js'

/** Returns the scenario of a seed, and whether the signers pause before a reconfiguration. */
export function resultRun(seed: number, isOneThird = false, size?: number): ReturnType<typeof reconfigurationRun> {
  const random = new SeededRandom(`result sweep/${seed}`)
  const hasTimeBound = random.upTo(1) === 0
  if (random.fraction() < 0.4) {
    const { scenario, rules } = (hasTimeBound ? timeRun : reconfigurationRun)(seed, isOneThird, size)
    return { scenario: { ...scenario, results: true }, rules }
  }
  const scenario = {
    ...singleEpochScenario(random, seed, isOneThird, size),
    results: true,
    timeBoundMs: hasTimeBound ? 10_000 : 0,
  }
  return { scenario, rules: { pauses: true } }
}

/** With the synchrony guard, Byzantine signers and signers that restart use up f_s together. */
function singleEpochScenario(random: SeededRandom, seed: number, isOneThird: boolean, size?: number): Scenario {
  const tolerance = toleranceOf(isOneThird)
  const n = size ?? random.pick([4, 5, 5, 5, 6, 7])
  const { crashBound, asyncByzantineBound, syncByzantineBound } = boundsOf(n, parseTolerance(tolerance))
  const deltaMs = random.fraction() < 0.6 && !isOneThird ? 50 : 0
  const liars = deltaMs > 0 ? syncByzantineBound : asyncByzantineBound
  const lie = random.pick(['any', 'any', 'collude', 'split'])
  const base = { ...DEFAULT_SCENARIO, n, tolerance, deltaMs, liars, lie, txs: 3 + random.upTo(3) }
  const scenario = scenarioForSeed({ base, crashes: crashBound }, seed)
  if (deltaMs > 0 && random.upTo(1) === 0) {
    const byzantine = Math.max(1, crashBound)
    Object.assign(scenario, { liars: byzantine, crashes: 0, restarts: syncByzantineBound - byzantine })
  }
  // With more than n − q faulty signers, a run must be safe but need not make progress.
  if (scenario.liars + scenario.crashes > crashBound) scenario.limitMs = 3000
  return scenario
}
