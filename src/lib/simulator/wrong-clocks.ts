/**
 * Plans the signers whose wall clock is wrong for a whole run, and states how many wrong clocks the
 * time rules tolerate (protocol/time.md). Simulated signers do not correct their clocks with
 * cluster time, so a run tests the rules of the core alone.
 */
import type { SeededRandom } from '../base/prng.js'
import type { Fault } from './fault-planning.js'
import type { Scenario } from './scenario.js'

/** The greatest error of a clock, about 30 years. Each order of magnitude is equally likely. */
const MAX_ERROR_MS = 1e12

/** Returns the error in milliseconds of each wrong clock, by host number. */
export function planWrongClocks({ n, wrongClocks }: Scenario, random: SeededRandom): Map<number, number> {
  const errors = new Map<number, number>()
  while (errors.size < wrongClocks)
    errors.set(random.upTo(n - 1), random.pick([-1, 1]) * Math.round(MAX_ERROR_MS ** random.fraction()))
  return errors
}

/** Returns the hosts that may misjudge a timestamp: they are Byzantine, or their clock is wrong. */
export function unreliableClocksOf(
  errors: ReadonlyMap<number, number>,
  faults: readonly Fault[],
  byzantineSigners: ReadonlySet<number>,
): Set<number> {
  const jumping = faults.flatMap((fault) => (fault.type === 'jump' ? fault.signer : []))
  return new Set([...errors.keys(), ...jumping, ...byzantineSigners])
}
