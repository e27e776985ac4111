/**
 * Derives a simulated run with reconfigurations from a seed. The faults and the Byzantine signers
 * stay within the bounds of every signer set that the run can reach.
 */
import { SeededRandom } from '../../../src/lib/base/prng.js'
import type { Rules } from '../../../src/lib/protocol/core/rules-that-tests-can-disable.js'
import { boundsOf, parseTolerance } from '../../../src/lib/protocol/model/manifest.js'
import { DEFAULT_SCENARIO, type Scenario } from '../../../src/lib/simulator/scenario.js'
import { scenarioForSeed } from '../../../src/lib/simulator/seed-sweep.js'
import { ONE_THIRD_SIZES, toleranceOf } from '../one-third.js'

/** The cost of a run grows with n², so small clusters are drawn more often. */
const SIZE_WEIGHTS = { 4: 40, 5: 150, 6: 60, 7: 20, 8: 3, 9: 2, 10: 1, 11: 1, 12: 1, 13: 1 }
const SIZES = Object.entries(SIZE_WEIGHTS).flatMap(([n, weight]) => Array<number>(weight).fill(Number(n)))
const ATTACKS = ['flood', 'flood', 'obstruct-closing', 'obstruct-closing', 'obstruct-closing', 'any', 'any', 'collude']
/** Each of these attackers proposes many conflicting batches. Ten of them take minutes to simulate. */
const COSTLY_ATTACKS = ['flood', 'obstruct-closing']
const MAX_COSTLY_ATTACKERS = 2

/** Returns the scenario of a seed, and whether the signers pause before a reconfiguration. */
export function reconfigurationRun(
  seed: number,
  isOneThird = false,
  size?: number,
): { scenario: Scenario; rules: Pick<Rules, 'pauses'> } {
  const random = new SeededRandom(`reconfiguration sweep/${seed}`)
  const one = (share: number) => random.fraction() < share
  const n = size ?? random.pick(isOneThird ? ONE_THIRD_SIZES : SIZES)
  const tolerance = toleranceOf(isOneThird)
  const steps = { evicts: 0, admits: 0, replaces: 0, renews: 0 }
  for (let left = random.pick([1, 1, 1, 1, 1, 2, 2, 3]); left > 0; left--)
    steps[random.pick(['evicts', 'admits', 'replaces', 'renews'] as const)]++
  const deltaMs = one(0.4) && !isOneThird ? 50 : 0
  const bounds = lowestBounds(n - steps.evicts, n + steps.admits, tolerance)
  // With more than n − q Byzantine signers, a run must be safe but need not make progress.
  const safeBound = deltaMs > 0 ? bounds.sync : bounds.async
  const mayHalt = one(0.12) && safeBound > lowestBounds(n, n, tolerance).crashes
  const liars = mayHalt ? safeBound : one(0.55) ? Math.min(safeBound, bounds.crashes) : 0
  const base: Scenario = {
    ...DEFAULT_SCENARIO,
    ...steps,
    n,
    tolerance,
    deltaMs,
    liars,
    lie: liars > 0 ? random.pick(ATTACKS) : 'any',
    evictByzantine: liars > 0 && one(0.5),
    reconfigurationVersion: one(0.15) ? 'mixed' : '2',
    txs: 4 + random.upTo(n > 8 ? 1 : 5),
    signing: one(0.15) ? '0-3' : '0',
  }
  const faults = scenarioForSeed({ base, crashes: bounds.crashes }, seed)
  const scenario = { ...faults, windowMs: random.pick([20, 60, 150, 400]), contention: random.pick([0.3, 0.7, 1]) }
  if (mayHalt) Object.assign(scenario, { liars, crashes: 0, restarts: 0, limitMs: 3000 })
  if (size !== undefined && COSTLY_ATTACKS.includes(scenario.lie))
    scenario.liars = Math.min(scenario.liars, MAX_COSTLY_ATTACKERS)
  const extra = random.fraction()
  if (extra < 0.15) {
    scenario.peers = 1
    scenario.confirm = deltaMs > 0 ? bounds.sync + 1 : random.upTo(2)
  } else if (extra < 0.25 && !mayHalt)
    Object.assign(scenario, { snapshotEvery: 1 + random.upTo(1), txs: 12, windowMs: 25_000 })
  else if (extra > 0.95 && !mayHalt) {
    // A renewal needs a quorum of signers with correct clocks (protocol/retention.md).
    const jumps = Math.min(scenario.jumps, Math.max(0, bounds.crashes - scenario.crashes - scenario.liars))
    Object.assign(scenario, { retentionSeconds: 3, windowMs: 5000, jumps })
  }
  return { scenario, rules: { pauses: one(0.5) } }
}

/** Returns the fault bounds that hold for every size from `smallest` to `largest`. */
export function lowestBounds(smallest: number, largest: number, tolerance: string) {
  const all = Array.from({ length: largest - smallest + 1 }, (_, i) =>
    boundsOf(smallest + i, parseTolerance(tolerance)),
  )
  return {
    crashes: Math.min(...all.map(({ crashBound }) => crashBound)),
    async: Math.min(...all.map(({ asyncByzantineBound }) => asyncByzantineBound)),
    sync: Math.min(...all.map(({ syncByzantineBound }) => syncByzantineBound)),
  }
}
