// runs in CI
/** Between distant signers, a verified write takes few network delays. Time is virtual. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { measureWideArea } from '../../../scripts/benchmarks/figures/wide-area.js'

for (const [n, fanout] of [
  [7, undefined],
  [19, 'auto'],
] as const)
  test(`${n} signers with the ${fanout ?? 'default'} fanout need five delays`, async () => {
    const { healthy, withheld } = await measureWideArea(n, fanout, 5)
    assert.ok(Math.min(...healthy) >= 4 && Math.max(...healthy) <= 5, `healthy: ${healthy}`)
    assert.ok(Math.max(...withheld) <= 5, `f signers withhold certificates and shares: ${withheld}`)
  })

test.run()
