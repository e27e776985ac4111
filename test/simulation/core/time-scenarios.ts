/**
 * Derives a simulated run with a time bound from a seed: a run with reconfigurations, faults and
 * Byzantine signers, to which it adds wrong clocks and the attack on time.
 */
import { SeededRandom } from '../../../src/lib/base/prng.js'
import { boundsOf, parseTolerance } from '../../../src/lib/protocol/model/manifest.js'
import type { Scenario } from '../../../src/lib/simulator/scenario.js'
import { reconfigurationRun } from './reconfiguration-scenarios.js'

export function timeRun(seed: number, isOneThird = false, size?: number): ReturnType<typeof reconfigurationRun> {
  const { scenario: base, rules } = reconfigurationRun(seed, isOneThird, size)
  const random = new SeededRandom(`time sweep/${seed}`)
  const one = (share: number) => random.fraction() < share
  const { inclusion, crashBound } = boundsOf(base.n - base.evicts, parseTolerance(base.tolerance))
  // With the shorter bounds, pauses, partitions and restarts make honest batches untimely too.
  const scenario: Scenario = { ...base, timeBoundMs: random.pick([300, 2000, 10_000]) }
  if (base.liars > 0 && one(0.6)) scenario.lie = 'false-time'
  if (one(0.7)) scenario.jumps = 0
  scenario.wrongClocks = Math.max(0, inclusion - base.liars - scenario.jumps)
  const isPlain = base.peers + base.snapshotEvery + base.admits + base.replaces === 0
  if (isPlain && one(0.3)) Object.assign(scenario, { retentionSeconds: 3, windowMs: 5000, jumps: 0 })
  // A garbage-collection epoch needs a quorum of signers with correct clocks.
  if (scenario.retentionSeconds > 0)
    scenario.wrongClocks = Math.max(0, Math.min(scenario.wrongClocks, crashBound - base.liars - base.crashes))
  return { scenario, rules }
}
