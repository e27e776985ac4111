/** The settings with which the simulator behaves like a new local cluster. */

import { defaultFanout } from '../../src/lib/protocol/model/fanout.js'
import { parseTolerance } from '../../src/lib/protocol/model/manifest.js'
import { DEFAULT_SCENARIO, type Scenario } from '../../src/lib/simulator/scenario.js'
import { deltaFor } from '../../src/lib/tools/cluster/default-timeouts.js'

/** The scenario has no transactions; the caller submits its own. */
export function newClusterScenario(n: number, tolerance: string): Scenario {
  const [fanout, deltaMs] = [String(defaultFanout(parseTolerance(tolerance))), deltaFor(0, tolerance)]
  return { ...DEFAULT_SCENARIO, n, tolerance, fanout, deltaMs, txs: 0, timeBoundMs: 10_000, priority: 'epoch' }
}
