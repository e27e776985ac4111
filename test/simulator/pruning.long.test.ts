// time limit: 900 s
/**
 * Simulated signers that prune violate no invariant through restarts, partitions, losses and
 * Byzantine signers, however frequent the snapshots are. Each kind of fault gets ten seeds.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { freshSeed } from '../fresh-seed.js'
import { KINDS, pruned } from './pruning-runs.js'

// At this seed a snapshot was taken while committed batches waited: after the restart they were
// executed in another order.
test('a restart from a snapshot executes batches in the same order as before', () => {
  assert.ok(pruned(316, {}))
})

for (const [name, more] of KINDS)
  test(`${name}: no invariant is violated`, () => {
    const first = freshSeed(100_000)
    console.log(`${name}: seeds ${first} to ${first + 9}`)
    const seeds = Array.from({ length: 10 }, (_, i) => first + i)
    assert.ok(seeds.filter((seed) => pruned(seed, more)).length > 0, 'nothing was pruned')
  })

test.run()
