// runs in CI
/** Runs of the sweep `prepared` that each fail with a bug of release 0.5.0 in `bugs.ts`. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { present } from '../../src/lib/base/errors.js'
import { runSweep } from '../simulation/sweep-runner.js'
import { SWEEPS } from '../simulation/sweeps.js'

for (const [first, attack] of [
  [1003, 'invented ids have flooded a signer that lacks the predecessor of a fence'],
  [1040, 'a batch was named long before it existed'],
] as const)
  test(`writes and a change of epoch finish although ${attack}`, async () => {
    const sweep = present(SWEEPS['prepared'], 'the sweep')
    const { failures, verdicts } = await runSweep(sweep, { first, seeds: 1, priority: 'epoch' })
    assert.equal([failures, verdicts.ok], [[], 1])
  })

test.run()
