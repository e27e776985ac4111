/**
 * The order of components is that of the simplest derivation, with ties and cycles, and a large
 * component takes no longer than its pairs need.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { Id } from '../../../../src/lib/base/bytes.js'
import { SeededRandom } from '../../../../src/lib/base/prng.js'
import { orderOf } from '../../../../src/lib/protocol/core/ordering/dependency-graph.js'
import { type DecidedBatch, rankedOrder } from '../../../../src/lib/protocol/core/ordering/ranked-pairs.js'
import { freshSeed } from '../../../fresh-seed.js'
import { isLongRun, longTest } from '../../../long-run.js'
import * as plain from './plain-order.js'

const seed = freshSeed()
const LARGE_CASES = isLongRun ? 5 : 1

/**
 * Generates random batches that list one another as predecessors. Few signers cause ties, many keys
 * cause pairs without a direction, and some batches are fast.
 */
function randomBatches(random: SeededRandom, size: number, named: number): DecidedBatch[] {
  const n = 1 + random.upTo(8)
  const keys = 1 + random.upTo(3)
  const ids = Array.from({ length: size }, () => Buffer.from(random.bytes(2 + random.upTo(2))).toString('hex'))
  return [...new Set(ids)].map((id, _, all) => {
    const predecessors = all.filter((other) => other !== id && random.fraction() < named)
    const inc = new Map(predecessors.map((other): [Id, number] => [other, random.upTo(n)]))
    const own = Array.from({ length: 1 + random.upTo(1) }, () => `k${random.upTo(keys)}`)
    return {
      id,
      keys: [...new Set(own)].sort(),
      predecessors,
      tallies: random.upTo(3) === 0 ? null : { m: n - random.upTo(1), inc },
    }
  })
}

/** Compares this many cases; returns how many had a skipped pair. */
function compare(first: number, cases: number, size: number): number {
  let cycles = 0
  for (let i = first; i < first + cases; i++) {
    const random = new SeededRandom(`ranked ${i}`)
    const batches = randomBatches(random, 1 + random.upTo(size), random.fraction())
    const ranked = rankedOrder(batches)
    assert.equal(ranked, plain.rankedOrder(batches), `seed ${i}`)
    if (ranked.pairs.some(({ locked }) => !locked)) cycles++
    const all = new Map(batches.map((batch) => [batch.id, batch]))
    assert.equal(
      orderOf(all).map(({ order }) => order),
      plain.orderOf(all),
      `seed ${i}, with its components`,
    )
  }
  return cycles
}

test('the order and pairs are those of the simplest derivation', () => {
  console.log(`ranked pairs: seed ${seed}`)
  const cycles = compare(0, 500, 12) + compare(seed, 500, 12)
  assert.ok(cycles > 250, `only ${cycles} of 1,000 cases had a cycle`)
  compare(0, LARGE_CASES, 80)
  compare(seed, LARGE_CASES, 80)
})

longTest('a component of 1,000 batches is ordered within seconds', () => {
  const batches = randomBatches(new SeededRandom('large'), 1000, 1).map((batch) => ({ ...batch, keys: ['k'] }))
  const { order, pairs } = rankedOrder(batches)
  assert.is(order.length, batches.length)
  const places = new Map(order.map((id, i) => [id, i]))
  assert.ok(pairs.every(({ winner, loser, locked }) => (places.get(winner) ?? 0) < (places.get(loser) ?? 0) === locked))
})

test.run()
