// runs in CI
/** One run of each focus, which the low seeds of the other short sweeps never draw. None is a regression test. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { present } from '../../src/lib/base/errors.js'
import { FIRST_FOCUSED_SEED, withFocus } from '../simulation/core/focus.js'
import { variationOf } from '../simulation/core/variation.js'
import { drawsOneThird } from '../simulation/one-third.js'
import { runSweep } from '../simulation/sweep-runner.js'
import { SWEEPS } from '../simulation/sweeps.js'

const RUNS = [
  ['general', 14, 'new epochs'],
  ['general', 18, 'recovery'],
  ['general', 22, 'a lost store'],
  ['general', 59, 'rollbacks'],
  ['replicas', 1, 'operators and joining peers'],
] as const

for (const [name, offset, focus] of RUNS)
  test(`a run of ${name} with a focus on ${focus} passes`, async () => {
    const options = { first: FIRST_FOCUSED_SEED + offset, seeds: 1, priority: 'epoch' } as const
    const { failures, verdicts } = await runSweep(present(SWEEPS[name], 'a sweep'), options)
    assert.equal([failures, verdicts.ok], [[], 1])
  })

function focusOf(seed: number): string {
  const { focus } = withFocus(variationOf(seed, drawsOneThird(seed)))
  if (!focus) return 'none'
  if (focus.losesStore) return 'a lost store'
  if (focus.renewalShare > 0) return 'new epochs'
  return focus.tangles > 0 ? 'recovery' : 'rollbacks'
}

test('each run of general draws the focus that its title names', () => {
  for (const [name, offset, focus] of RUNS)
    if (name === 'general') assert.is(focusOf(FIRST_FOCUSED_SEED + offset), focus)
})

test('most random seeds have a focus, and no lower seed has one', () => {
  const countFrom = (first: number) =>
    Array.from({ length: 100 }, (_, i) => withFocus(variationOf(first + i))).filter(({ focus }) => focus).length
  assert.is(countFrom(FIRST_FOCUSED_SEED - 100), 0)
  assert.ok(countFrom(FIRST_FOCUSED_SEED) > 50)
})

test.run()
