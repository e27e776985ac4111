// runs in CI
// time limit: 400 s
/** Tests the liveness bound of the general sweep, with three Byzantine signers of ten. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { runSweep } from '../../scripts/fault-tests/sweep-runner.js'
import { SWEEPS } from '../../scripts/fault-tests/sweeps.js'
import { present } from '../../src/lib/base/errors.js'

test('piles of batches that pass slowly through a lowered recovery window do not make a run stuck', async () => {
  const options = { first: 4_501_381_820, seeds: 1, priority: 'epoch', isOneThird: true } as const
  assert.is((await runSweep(present(SWEEPS['general'], 'the sweep'), options)).verdicts.ok, 1)
})

test.run()
