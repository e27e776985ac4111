// runs in CI
// time limit: 400 s
/** Short sweeps with the tolerance 1/3. Add each seed that finds a bug to them. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { drawsOneThird, FIRST_FRESH_SEED } from '../../scripts/fault-tests/one-third.js'
import { runSweep } from '../../scripts/fault-tests/sweep-runner.js'
import { SWEEPS } from '../../scripts/fault-tests/sweeps.js'
import { present } from '../../src/lib/base/errors.js'
import { freshSeed } from '../fresh-seed.js'

const SEEDS = { crashes: 10, byzantine: 10, reconfiguration: 5, general: 4, replicas: 3 }

for (const [name, seeds] of Object.entries(SEEDS))
  test(`no run of ${name} is unsafe or stuck`, async () => {
    const options = { first: freshSeed(), seeds, priority: 'epoch', isOneThird: true } as const
    const { failures, verdicts, traits } = await runSweep(present(SWEEPS[name], 'a sweep'), options)
    assert.equal(failures, [])
    assert.ok(verdicts.ok > 0)
    assert.is(traits['the tolerance 1/3'], verdicts.ok)
  })

test('some fresh seeds draw the tolerance 1/3, and no lower seed does', () => {
  const countFrom = (first: number) => Array.from({ length: 300 }, (_, i) => first + i).filter(drawsOneThird).length
  assert.is(countFrom(FIRST_FRESH_SEED - 300), 0)
  assert.ok(Math.abs(countFrom(FIRST_FRESH_SEED) - 100) < 30)
})

test.run()
