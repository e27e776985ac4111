// runs in CI
/** An audit of a cluster without the synchrony guard can skip `core/guard/`. */
import { pathToFileURL } from 'node:url'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { modulesCalledBy } from '../../../count-steps.js'
import { orderingScenario } from '../../../simulation/core/ordering-scenarios.js'
import { reconfigurationRun } from '../../../simulation/core/reconfiguration-scenarios.js'

test('no code of the guard runs without it, despite attacks, restarts, lost stores and new epochs', async () => {
  // In the bundle of this test, all functions would belong to one module.
  const { simulate } = await import(pathToFileURL('dist/lib/simulator/simulate.js').href)
  const scenarios = [
    orderingScenario('async', 140_000, true),
    reconfigurationRun(40_010, true).scenario,
    reconfigurationRun(120_024).scenario,
  ]
  const called = modulesCalledBy(() => {
    for (const scenario of scenarios) assert.equal(simulate(scenario).violations, [])
  })
  const isGuard = (url: string) => url.includes('/lib/protocol/core/guard/')
  assert.equal(called.filter(isGuard), [])
  for (const reached of ['finality/immediate-finality', 'recovery/timeout-proof', 'finality/other-signers'])
    assert.ok(
      called.some((url) => url.endsWith(`/core/${reached}.js`)),
      reached,
    )
  assert.ok(modulesCalledBy(() => simulate(orderingScenario('sync', 1))).some(isGuard))
})

test.run()
