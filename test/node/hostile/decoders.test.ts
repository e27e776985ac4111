// time limit: 300 s
// runs in CI
/**
 * Gives thousands of hostile inputs to the decoders, from a printed seed. `decoders.long.test.ts`
 * uses a million.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { freshSeed } from '../../fresh-seed.js'
import { isLongRun } from '../../long-run.js'
import { fuzz } from './fuzz.js'

const seed = String(freshSeed())
/** Only the long run has large inputs, because counting their steps is slow. */
const [INPUTS, LARGE_INPUTS] = isLongRun ? [20_000, 40] : [4000, 0]

test('thousands of hostile inputs cause a typed error or round-trip to the same bytes', async () => {
  const { inputs, tookMs, tallies, dearest } = await fuzz(seed, INPUTS, LARGE_INPUTS, 2 ** 18)
  console.log(
    `decoders: seed ${seed}, ${inputs} inputs in ${Math.round(tookMs)} ms; dearest large input ${JSON.stringify(dearest)}`,
  )
  // A mutator that produces only invalid or only valid inputs would test nothing. If there are few
  // inputs, all may be accepted by chance.
  for (const [name, { inputs: tried, taken, refused }] of tallies)
    assert.ok(refused > 0 || tried < 100 || name.startsWith('payloads'), `${name}: ${taken} taken, ${refused} refused`)
})

test.run()
