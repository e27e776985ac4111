// runs in CI
/** Between distant signers, a verified write takes few network delays. Time is virtual. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { measureWideArea } from '../../scripts/benchmarks/figures/wide-area.js'

for (const [n, fanout] of [
  [7, undefined],
  [19, 'auto'],
] as const)
  test(`${n} signers with the ${fanout ?? 'default'} fanout need five delays, and ten with one down`, async () => {
    const { healthy, withheld, oneDown } = await measureWideArea(n, fanout)
    assert.ok(Math.min(...healthy) >= 4 && Math.max(...healthy) <= 5, `healthy: ${healthy}`)
    assert.ok(Math.max(...withheld) <= 5, `f signers withhold certificates and shares: ${withheld}`)
    assert.ok(Math.max(...oneDown) <= 10, `one is down: ${oneDown}`)
  })

test.run()
