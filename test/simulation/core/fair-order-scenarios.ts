/**
 * Derives a simulated run with fair order from a seed. The Byzantine signers stay within the bound
 * of the consensus, and within q − k, in every signer set that the run can reach.
 */
import { SeededRandom } from '../../../src/lib/base/prng.js'
import { ownerOfTurn } from '../../../src/lib/protocol/core/fair/turns.js'
import { boundsOf, LOCAL_TIMING, parseTolerance } from '../../../src/lib/protocol/model/manifest.js'
import { chooseByzantineSigners } from '../../../src/lib/simulator/choose-byzantine-signers.js'
import { DEFAULT_SCENARIO, type Scenario } from '../../../src/lib/simulator/scenario.js'
import { scenarioForSeed } from '../../../src/lib/simulator/seed-sweep.js'
import { START_UNIX_SECONDS } from '../../../src/lib/simulator/simulated-cluster.js'
import { ONE_THIRD_SIZES, toleranceOf } from '../one-third.js'
import { lowestBounds, reconfigurationRun } from './reconfiguration-scenarios.js'

/** The cost of a run grows with n², so small clusters are drawn more often. */
const SIZE_WEIGHTS = { 4: 90, 5: 320, 6: 330, 7: 200, 8: 25, 9: 15, 10: 5, 11: 4, 12: 4, 13: 5, 16: 1, 21: 1 }
const SIZES = Object.entries(SIZE_WEIGHTS).flatMap(([n, weight]) => Array<number>(weight).fill(Number(n)))
const ATTACKS = ['unfair-root', 'unfair-root', 'false-reports', 'censor-client', 'front-run', 'any', 'any', 'collude']
/** The time limit of a run that need not make progress. */
const HALTING_LIMIT_MS = 3000
/** Keeps a changed seed apart from the other seeds of a sweep. */
const SEED_STEP = 1_000_000

export function fairOrderRun(seed: number, isOneThird = false, size?: number): ReturnType<typeof reconfigurationRun> {
  const random = new SeededRandom(`fair order sweep/${seed}`)
  const one = (share: number) => random.fraction() < share
  const { scenario: base, rules } = one(0.12)
    ? reconfigurationRun(seed, isOneThird, size)
    : { scenario: singleEpochScenario(seed, random, isOneThird, size), rules: { pauses: true } }
  const scenario: Scenario = { ...base, order: 'fair', timeBoundMs: random.pick([300, 2000, 10_000]) }
  const [smallest, largest] = [base.n - base.evicts, base.n + base.admits]
  for (let n = smallest; n <= largest; n++) scenario.liars = Math.min(scenario.liars, fairBoundOf(n, base.tolerance))
  const { crashes } = lowestBounds(smallest, largest, base.tolerance)
  // With fewer Byzantine signers, a run that could halt must now make progress, and needs the time.
  // The first signer set decides that, because a smaller one may have lost the Byzantine signers.
  if (scenario.liars <= lowestBounds(base.n, base.n, base.tolerance).crashes && base.limitMs === HALTING_LIMIT_MS)
    scenario.limitMs = DEFAULT_SCENARIO.limitMs
  if (scenario.liars > 0 && (base.lie === 'any' || one(0.5))) scenario.lie = random.pick(ATTACKS)
  // Progress needs the reports of a quorum of honest signers with correct clocks.
  const spare = crashes - scenario.liars - base.crashes - base.losses
  if (base.retentionSeconds === 0 && one(0.03))
    Object.assign(scenario, { wrongClocks: base.n - 1 - random.upTo(2), limitMs: HALTING_LIMIT_MS })
  else if (base.jumps === 0 && one(0.5)) scenario.wrongClocks = Math.max(0, spare)
  return { scenario: scenario.liars > 0 && one(0.75) ? withByzantineFirstRoot(scenario) : scenario, rules }
}

/** Changes the seed of a scenario with Byzantine signers, so that one of them has the first turn. */
export function withByzantineFirstRoot(scenario: Scenario): Scenario {
  const root = ownerOfTurn({ n: scenario.n, timing: LOCAL_TIMING }, 1000 * START_UNIX_SECONDS)
  const changed = { ...scenario }
  while (!chooseByzantineSigners(changed).byzantineSigners.has(root)) changed.seed += SEED_STEP
  return changed
}

/** Returns q − k, the number of Byzantine signers with which pairs can still be promised. */
function fairBoundOf(n: number, tolerance: string): number {
  const { quorum, fairThreshold } = boundsOf(n, parseTolerance(tolerance))
  return quorum - fairThreshold
}

function singleEpochScenario(seed: number, random: SeededRandom, isOneThird: boolean, size?: number): Scenario {
  const one = (share: number) => random.fraction() < share
  const n = size ?? random.pick(isOneThird ? ONE_THIRD_SIZES : SIZES)
  const tolerance = toleranceOf(isOneThird)
  const deltaMs = one(n === 5 ? 0.5 : 0.15) && !isOneThird ? 50 : 0
  const bounds = lowestBounds(n, n, tolerance)
  const safeBound = Math.min(deltaMs > 0 ? bounds.sync : bounds.async, fairBoundOf(n, tolerance))
  // With more than n − q Byzantine signers, a run must be safe but need not make progress.
  const mayHalt = safeBound > bounds.crashes && one(0.3)
  const liars = mayHalt ? safeBound : one(0.7) ? Math.min(safeBound, bounds.crashes) : 0
  const base = {
    ...DEFAULT_SCENARIO,
    n,
    tolerance,
    deltaMs,
    liars,
    txs: 5 + random.upTo(n > 8 ? 1 : 4),
    signing: one(0.1) ? '0-3' : '0',
  }
  const scenario = scenarioForSeed({ base, crashes: bounds.crashes }, seed)
  scenario.windowMs = random.pick([20, 60, 150, 400])
  if (mayHalt) return { ...scenario, liars, crashes: 0, restarts: 0, limitMs: HALTING_LIMIT_MS }
  const extra = random.fraction()
  if (extra < 0.08) return { ...scenario, peers: 1, confirm: deltaMs > 0 ? bounds.sync + 1 : random.upTo(2) }
  if (extra < 0.11 && n < 8) return { ...scenario, snapshotEvery: 1 + random.upTo(1), windowMs: 25_000 }
  if (extra < 0.14 && n < 8) return { ...scenario, retentionSeconds: 3, windowMs: 5000, jumps: 0 }
  return scenario
}
