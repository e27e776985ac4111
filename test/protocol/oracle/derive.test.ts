/**
 * Checks the second derivation against examples that were worked out by hand from the
 * specification, and checks what the random inputs cover.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { isLongRun } from '../../long-run.js'
import { deriveByText, quorumsByText, type VotesFile } from './derive.js'
import { randomVotes, shuffled } from './votes.js'

const KEY = ['k']
const five = (arrivals: string[][], ids: string[]): VotesFile => ({
  n: 5,
  tolerance: '1/2',
  batches: Object.fromEntries(ids.map((id) => [id, KEY])),
  arrivals,
})
/**
 * n = 5, so q = 4 and c = 1. The arguments give, for each batch, how many of its five votes list
 * the other batch as earlier.
 */
const naming = (aNamesB: number, bNamesA: number): VotesFile => {
  const set = (count: number, other: string) =>
    [0, 1, 2, 3, 4].map((signer) => ({ signer, before: signer < count ? [other] : [] }))
  return { n: 5, tolerance: '0.5', batches: { A: KEY, B: KEY }, votes: { A: set(aNamesB, 'B'), B: set(bNamesA, 'A') } }
}

test('the quorum and the inclusion threshold match the table in the specification', () => {
  const table = [31, 13, 7, 4].map((n) => quorumsByText(n, '1/2'))
  assert.equal(table, [
    { quorum: 24, inclusion: 11 },
    { quorum: 10, inclusion: 4 },
    { quorum: 6, inclusion: 2 },
    { quorum: 4, inclusion: 1 },
  ])
  assert.equal(quorumsByText(10, '0.6'), { quorum: 9, inclusion: 4 })
})

test('batches take the fast path if all signers have the same arrival order', () => {
  const derived = deriveByText(five(Array(5).fill(['T2', 'T1']), ['T1', 'T2']))
  assert.equal(derived.batches, [
    { id: 'T1', votes: 5, score: 1, decisive: true, path: 'fast', predecessors: ['T2'] },
    { id: 'T2', votes: 5, score: 1, decisive: true, path: 'fast', predecessors: [] },
  ])
  assert.equal(derived.pairs, [{ a: 'T1', b: 'T2', before: [5, 0], support: [0, 10], decisive: true }])
  assert.equal(derived.components, [['T2'], ['T1']])
})

test('in a cycle of three, the pair that would close the cycle is skipped', () => {
  // B before C is the only one-sided pair; A before B and C before A win by 2 each, and A before B
  // is locked first.
  const [abc, bca, cab] = ['ABC', 'BCA', 'CAB'].map((text) => [...text]) as [string[], string[], string[]]
  const derived = deriveByText(five([abc, abc, bca, bca, cab], ['A', 'B', 'C']))
  assert.equal(
    derived.pairs.map((pair) => pair.support),
    [
      [6, 4],
      [4, 6],
      [8, 2],
    ],
  )
  assert.equal(derived.components, [['A', 'B', 'C']])
})

test('two batches that list each other are ordered by tallies, by the fast batch’s predecessor, or by the smaller id', () => {
  assert.equal(deriveByText(naming(2, 3)).components, [['A', 'B']], 'both slow, A before B by 5 − 2 + 3 to 2 + 5 − 3')
  assert.equal(deriveByText(naming(3, 2)).components, [['B', 'A']], 'both slow, the other way round')
  assert.equal(deriveByText(naming(2, 2)).components, [['A', 'B']], 'both slow, equal')
  assert.equal(deriveByText(naming(4, 3)).components, [['B', 'A']], 'A fast with B in its set')
  assert.equal(deriveByText(naming(3, 4)).components, [['A', 'B']], 'B fast with A in its set')
  assert.equal(deriveByText(naming(5, 4)).components, [['A', 'B']], 'both fast')
  assert.equal(
    deriveByText(naming(1, 1)).components,
    [['A'], ['B']],
    'in neither set: one vote of five does not make a predecessor',
  )
})

test('two fast batches that list each other yield to one-sided pairs', () => {
  const all = (before: string[]) => [0, 1, 2, 3, 4].map((signer) => ({ signer, before }))
  const derived = deriveByText({
    n: 5,
    tolerance: '1/2',
    batches: { A: KEY, B: KEY, C: KEY },
    votes: { A: all(['B', 'C']), B: all(['A']), C: all(['B']) },
  })
  assert.equal(derived.components, [['B', 'C', 'A']])
})

test('an undecided batch is omitted together with the batches that depend on it', () => {
  const batches = { A: ['k'], B: ['k', 'l'], C: ['l'], D: ['m'] }
  const derived = deriveByText({
    n: 5,
    tolerance: '1/2',
    batches,
    arrivals: [
      ['A', 'B', 'C', 'D'],
      ['A', 'B', 'C', 'D'],
      ['A', 'B', 'C', 'D'],
      ['B', 'C', 'D'],
      ['D', 'B', 'C'],
    ],
  })
  assert.equal(
    derived.batches.map((batch) => [batch.id, batch.path, batch.predecessors]),
    [
      ['A', 'undecided', []],
      ['B', 'slow', ['A']],
      ['C', 'fast', ['B']],
      ['D', 'fast', []],
    ],
  )
  assert.equal(derived.order, ['D'])
})

test('unconstrained batches are ordered by the UTF-8 bytes of their ids', () => {
  const ids = ['😀', '\uffee', 'T2', 'T10']
  const derived = deriveByText({
    n: 1,
    tolerance: '1/2',
    batches: Object.fromEntries(ids.map((id) => [id, []])),
    arrivals: [ids],
  })
  assert.equal(derived.order, ['T10', 'T2', '\uffee', '😀'])
})

test('at least a third of the random inputs have a cycle, and shuffling changes nothing', () => {
  const count = isLongRun ? 1000 : 100
  let cyclic = 0
  const paths = { fast: 0, slow: 0, undecided: 0 }
  for (let seed = 0; seed < count; seed++) {
    const input = randomVotes(seed)
    const derived = deriveByText(input)
    if (derived.components.some((members) => members.length > 1)) cyclic++
    for (const batch of derived.batches) paths[batch.path]++
    assert.equal(deriveByText(shuffled(input, seed)), derived, `seed ${seed}`)
  }
  console.log(`${cyclic} of ${count} random inputs have a cycle; batches: ${JSON.stringify(paths)}`)
  assert.ok(3 * cyclic >= count, `only ${cyclic} of ${count} inputs have a cycle`)
})

test.run()
