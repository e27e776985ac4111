// runs in CI
// time limit: 400 s
/** One run of each focus, which the few seeds of the other short sweeps may miss. None is a regression test. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { present } from '../../src/lib/base/errors.js'
import { generalVariationOf } from '../simulation/core/focus.js'
import { drawsOneThird } from '../simulation/one-third.js'
import { sweptVariation } from '../simulation/replicas/run.js'
import { runSweep } from '../simulation/sweep-runner.js'
import { SWEEPS } from '../simulation/sweeps.js'

const SEEDS = Array.from({ length: 200 }, (_, i) => i + 1)

function generalFocusOf(seed: number): string | undefined {
  const { focus } = generalVariationOf(seed, drawsOneThird(seed))
  if (!focus) return undefined
  if (focus.losesStore) return 'a lost store'
  if (focus.renewalShare > 0) return 'new epochs'
  return focus.tangles > 0 ? 'recovery' : 'rollbacks'
}

function replicasFocusOf(seed: number): string | undefined {
  return sweptVariation(seed).isFocused ? 'operators and joining peers' : undefined
}

const RUNS = [
  ['general', generalFocusOf, 'new epochs'],
  ['general', generalFocusOf, 'recovery'],
  ['general', generalFocusOf, 'a lost store'],
  ['general', generalFocusOf, 'rollbacks'],
  ['replicas', replicasFocusOf, 'operators and joining peers'],
] as const

for (const [name, focusOf, focus] of RUNS)
  test(`a run of ${name} with a focus on ${focus} passes`, async () => {
    const sweep = present(SWEEPS[name], 'a sweep')
    for (const first of SEEDS.filter((seed) => focusOf(seed) === focus)) {
      const { failures, verdicts } = await runSweep(sweep, { first, seeds: 1, priority: 'epoch' })
      assert.equal(failures, [])
      if (verdicts.ok === 1) return
    }
    assert.unreachable('no run with this focus was conclusive')
  })

test('most seeds of general have a focus', () => {
  assert.ok(SEEDS.filter(generalFocusOf).length > SEEDS.length / 2)
})

test.run()
