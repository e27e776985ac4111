// runs in CI
// time limit: 400 s
/** Short sweeps with the tolerance 1/3. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { present } from '../../src/lib/base/errors.js'
import { freshSeed } from '../fresh-seed.js'
import { drawsOneThird } from '../simulation/one-third.js'
import { runSweep } from '../simulation/sweep-runner.js'
import { SWEEPS } from '../simulation/sweeps.js'

const SEEDS = { crashes: 10, byzantine: 10, reconfiguration: 5, general: 4, replicas: 3 }

for (const [name, seeds] of Object.entries(SEEDS))
  test(`no run of ${name} is unsafe or stuck`, async () => {
    const options = { first: freshSeed(), seeds, priority: 'epoch', isOneThird: true } as const
    const { failures, verdicts, traits } = await runSweep(present(SWEEPS[name], 'a sweep'), options)
    assert.equal(failures, [])
    assert.ok(verdicts.ok > 0)
    assert.is(traits['the tolerance 1/3'], verdicts.ok)
  })

test('about a third of the seeds draw the tolerance 1/3', () => {
  const drawn = Array.from({ length: 300 }, (_, seed) => seed).filter(drawsOneThird)
  assert.ok(Math.abs(drawn.length - 100) < 30)
})

test.run()
