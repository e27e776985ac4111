/**
 * Tests how one order is derived from predecessors: components, ranked pairs, and every rule in the
 * specification's table. `order-oracle.test.ts` compares random inputs.
 */
import { readFileSync } from 'node:fs'
import fc from 'fast-check'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { ProtocolVectors } from '../../../../scripts/generators/protocol-vectors.js'
import { componentsOf } from '../../../../src/lib/protocol/core/ordering/dependency-graph.js'
import { type DecidedBatch, rankedOrder, supportOf } from '../../../../src/lib/protocol/core/ordering/ranked-pairs.js'
import { freshSeed } from '../../../fresh-seed.js'

const seed = freshSeed()
console.log(`order: seed ${seed}`)

function batch(id: string, inc: Record<string, number> | string[], keys = ['k'], m = 7): DecidedBatch {
  const predecessors = Array.isArray(inc) ? inc : Object.keys(inc)
  return { id, keys, predecessors, tallies: Array.isArray(inc) ? null : { m, inc: new Map(Object.entries(inc)) } }
}

const orderOf = (...members: DecidedBatch[]): string => {
  const { order } = rankedOrder(members)
  assert.equal(rankedOrder([...members].reverse()).order, order)
  return order.join('')
}

test('if only one of two batches lists the other as a predecessor, the predecessor goes first, whatever the ids', () => {
  assert.is(orderOf(batch('a', ['b']), batch('b', [])), 'ba')
  assert.is(orderOf(batch('a', []), batch('b', ['a'])), 'ab')
})

test('if two slow batches list each other as predecessors, the majority of both vote sets decides', () => {
  // Votes for a: 4 of 7 have b before. Votes for b: 2 of 7 have a before. b first: 4 + 5 against 3
  // + 2.
  assert.equal(supportOf(batch('a', { b: 4 }), batch('b', { a: 2 })), [5, 9])
  assert.is(orderOf(batch('a', { b: 4 }), batch('b', { a: 2 })), 'ba')
  assert.is(orderOf(batch('a', { b: 3 }), batch('b', { a: 3 })), 'ab')
})

test('in a tie the smaller id goes first', () => {
  assert.equal(supportOf(batch('a', { b: 3 }), batch('b', { a: 3 })), [7, 7])
  assert.is(orderOf(batch('x', { b: 3 }), batch('b', { x: 3 })), 'bx')
})

test('vote sets of different sizes are counted as they are', () => {
  assert.equal(supportOf(batch('a', { b: 3 }, ['k'], 6), batch('b', { a: 3 })), [6, 7])
  assert.is(orderOf(batch('a', { b: 3 }, ['k'], 6), batch('b', { a: 3 })), 'ba')
})

test('between a fast and a slow batch, the predecessor that the fast batch lists goes first', () => {
  assert.is(orderOf(batch('a', ['b']), batch('b', { a: 7 })), 'ba')
  assert.is(orderOf(batch('a', { b: 7 }), batch('b', ['a'])), 'ab')
})

test('between two fast batches that list each other as predecessors, the smaller id goes first, with no strength', () => {
  assert.is(orderOf(batch('b', ['a']), batch('a', ['b'])), 'ab')
  assert.is(rankedOrder([batch('b', ['a']), batch('a', ['b'])]).pairs[0]?.strength, 0)
})

test('the weakest pair of a cycle is skipped', () => {
  const members = [batch('a', { b: 2, c: 6 }), batch('b', { a: 5, c: 3 }), batch('c', { a: 1, b: 4 })]
  const { order, pairs } = rankedOrder(members)
  // c before a by 12 : 2, a before b by 10 : 4, b before c by 8 : 6.
  assert.equal(
    pairs.map(({ winner, loser, strength, locked }) => [winner, loser, strength, locked]),
    [
      ['c', 'a', 10, true],
      ['a', 'b', 6, true],
      ['b', 'c', 2, false],
    ],
  )
  assert.is(order.join(''), 'cab')
})

test('pairs of equal strength are locked by winner, then by loser', () => {
  const members = [batch('a', { b: 2, c: 5 }), batch('b', { a: 5, c: 2 }), batch('c', { a: 2, b: 5 })]
  assert.equal(
    rankedOrder(members).pairs.map(({ winner, loser, locked }) => [winner, loser, locked]),
    [
      ['a', 'b', true],
      ['b', 'c', true],
      ['c', 'a', false],
    ],
  )
  assert.is(orderOf(...members), 'abc')
})

test('batches without a common key are not a pair, even if one precedes the other through a third batch', () => {
  const members = [batch('a', { b: 3 }, ['k']), batch('b', { a: 4, c: 3 }, ['k', 'l']), batch('c', { b: 4 }, ['l'])]
  assert.is(rankedOrder(members).pairs.length, 2)
  assert.is(orderOf(...members), 'abc')
})

test('components come after their predecessors, each batch once', () => {
  const edges: Record<string, string[]> = { a: ['b'], b: ['c', 'a'], c: ['d'], d: [], e: ['a'], f: [] }
  const components = componentsOf(['e', 'f'], (id) => edges[id] ?? []).map((members) => [...members].sort().join(''))
  assert.equal([...components].sort(), ['ab', 'c', 'd', 'e', 'f'])
  for (const [earlier, later] of [
    ['d', 'c'],
    ['c', 'ab'],
    ['ab', 'e'],
  ] as const)
    assert.ok(components.indexOf(earlier) < components.indexOf(later))
})

test('a chain of 200,000 predecessors does not exhaust the stack', () => {
  const chain = componentsOf(['0'], (id) => (Number(id) < 200_000 ? [String(Number(id) + 1)] : []))
  assert.equal([chain.length, chain[0], chain.at(-1)], [200_001, ['200000'], ['0']])
})

test('whatever the tallies, the order has every batch once and respects all locked pairs', () => {
  const size = fc.integer({ min: 1, max: 7 })
  const counts = fc.array(fc.nat(7), { minLength: 49, maxLength: 49 })
  fc.assert(
    fc.property(size, counts, fc.array(fc.boolean(), { minLength: 7, maxLength: 7 }), (n, all, fast) => {
      const ids = [...'abcdefg'].slice(0, n)
      const members = ids.map((id, i) => {
        const inc = Object.fromEntries(
          ids.flatMap((other, j) => (i === j || (all[i * 7 + j] ?? 0) < 2 ? [] : [[other, all[i * 7 + j] ?? 0]])),
        )
        return batch(id, fast[i] ? Object.keys(inc) : inc)
      })
      const { order, pairs } = rankedOrder(members)
      assert.equal([...order].sort(), ids)
      for (const { winner, loser, locked } of pairs) if (locked) assert.ok(order.indexOf(winner) < order.indexOf(loser))
      // A pair that was skipped would have closed a cycle: its loser was before its winner already.
      for (const { winner, loser, locked } of pairs)
        if (!locked) assert.ok(order.indexOf(loser) < order.indexOf(winner))
    }),
    { seed, numRuns: 300 },
  )
})

test('the orders of the vectors are derived', () => {
  const { ranked } = JSON.parse(
    readFileSync(new URL('../../../vectors/protocol.json', import.meta.url), 'utf8'),
  ) as ProtocolVectors
  for (const { name, batches, order } of ranked) {
    const members = batches.map(({ batchId, predecessors, tallies, priority }) => ({
      id: batchId,
      priority,
      keys: ['k'],
      predecessors,
      tallies: tallies && { m: tallies.m, inc: new Map(Object.entries(tallies.inc)) },
    }))
    assert.equal(rankedOrder(members).order, order, name)
  }
})

test.run()
