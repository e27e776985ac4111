/**
 * Simulated signers that prune violate no invariant through restarts, partitions, losses and
 * Byzantine signers, however frequent the snapshots are.
 */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { freshSeed } from '../fresh-seed.js'
import { KINDS, pruned } from './pruning-runs.js'

const test = suite('signers that prune, simulated')
/** The maximum number of seeds to try, because only about every second run prunes. */
const SEEDS = 12

// At this seed a snapshot was taken while committed batches waited: after the restart they were
// executed in another order.
test('a restart from a snapshot executes batches in the same order as before', () => {
  assert.ok(pruned(316, {}))
})

// `pruning.long.test.ts` runs all kinds.
for (const [name, more] of KINDS.slice(0, 1))
  test(`${name}: no invariant is violated, at a fresh seed at which something was pruned`, () => {
    const first = freshSeed(100_000)
    let seed = first
    while (seed < first + SEEDS && !pruned(seed, more)) seed++
    console.log(`${name}: seeds ${first} to ${seed}`)
    assert.ok(seed < first + SEEDS, `nothing was pruned at seeds ${first} to ${seed - 1}`)
  })

test.run()
