/**
 * Compares the order with a second implementation, which was written from the specification alone.
 * The inputs are fixed, or random from a printed seed, and each is also checked with its signers
 * and batches shuffled.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { OrderData } from '../../../../src/lib/inspect/batch/diagram-data.js'
import { deriveFromVotes } from '../../../../src/lib/inspect/order/votes-file.js'
import { freshSeed } from '../../../fresh-seed.js'
import { isLongRun, longTest } from '../../../long-run.js'
import { type Derived, deriveByText } from '../../oracle/derive.js'
import { randomVotes, shuffled } from '../../oracle/votes.js'

/** The part of the product's result that both implementations give. */
function comparable(data: OrderData): Derived {
  const { n, quorum, inclusion, batches, pairs, components, order } = data
  const told = batches.map(({ keys: _keys, views: _views, ...batch }) => batch)
  return JSON.parse(JSON.stringify({ n, quorum, inclusion, batches: told, pairs, components, order }))
}

function compare(first: number, count: number): void {
  let cycles = 0
  for (let seed = first; seed < first + count; seed++) {
    const input = randomVotes(seed)
    const derived = deriveByText(input)
    if (derived.components.some((component) => component.length > 1)) cycles++
    assert.equal(comparable(deriveFromVotes(JSON.parse(JSON.stringify(input)))), derived, `seed ${seed}`)
    assert.equal(
      comparable(deriveFromVotes(JSON.parse(JSON.stringify(shuffled(input, seed))))),
      derived,
      `seed ${seed}, shuffled`,
    )
  }
  console.log(`${count} inputs from seed ${first}: ${cycles} with a cycle`)
  assert.ok(cycles * 3 >= count, `only ${cycles} of ${count} inputs have a cycle`)
}

test('fixed inputs are ordered as the specification requires', () => compare(0, isLongRun ? 400 : 100))

longTest('new random inputs are ordered as the specification requires', () => compare(1_000_000 + freshSeed(), 400))

test.run()
