/** The settings with which the simulator behaves like a new local cluster. */
import { deltaFor } from '../../src/lib/cluster/default-timeouts.js'
import { defaultFanout } from '../../src/lib/core/model/fanout.js'
import { parseTolerance } from '../../src/lib/core/model/manifest.js'
import { DEFAULT_SCENARIO, type Scenario } from '../../src/lib/simulator/scenario.js'

/** The scenario has no transactions; the caller submits its own. */
export function newClusterScenario(n: number, tolerance: string): Scenario {
  const [fanout, deltaMs] = [String(defaultFanout(parseTolerance(tolerance))), deltaFor(0, tolerance)]
  return { ...DEFAULT_SCENARIO, n, tolerance, fanout, deltaMs, txs: 0, timeBoundMs: 10_000, priority: 'epoch' }
}
