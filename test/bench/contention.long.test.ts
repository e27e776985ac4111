/** The contention benchmark table: its cells and its rows. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { CONTENTION_HEAD, cellsOf, contention, contentionCells } from '../../scripts/benchmarks/bench/contention.js'

const FIGURES = {
  conflicts: 0.01,
  entries: 4,
  perSecond: 1234.567,
  fastShare: 0.9876,
  p50: 8.7654,
  p99: 123.456,
  errors: 2,
}

test('the grid has each combination of conflict rate and possible number of entry signers once', () => {
  assert.equal(cellsOf(4, [0, 0.5], [1, 4, 4]), [
    { conflicts: 0, entries: 1 },
    { conflicts: 0, entries: 4 },
    { conflicts: 0.5, entries: 1 },
    { conflicts: 0.5, entries: 4 },
  ])
  assert.equal(
    cellsOf(7, [1, 0], [7, 1, 4, 9]).map(({ conflicts, entries }) => [conflicts, entries]),
    [0, 1].flatMap((conflicts) => [1, 4, 7].map((entries) => [conflicts, entries])),
  )
  assert.throws(() => cellsOf(4, [0], [5]), /--entries 5: the cluster has 4 signers/)
})

test('a row has a cell for each column, shares as percent, three digits', () => {
  const row = contentionCells(FIGURES)
  assert.is(row.length, CONTENTION_HEAD.length)
  assert.equal(row, ['1 %', 4, 1235, '98.8 %', 8.77, 123, 2])
  assert.equal(contentionCells({ ...FIGURES, conflicts: 0.005, fastShare: 1, perSecond: 34.21, errors: 0 }), [
    '0.5 %',
    4,
    34.2,
    '100 %',
    8.77,
    123,
    0,
  ])
})

test('a run that is aborted before it starts has no rows and leaves nothing behind', async () => {
  const stop = new AbortController()
  stop.abort()
  const told: string[] = []
  const settings = { n: 1, seconds: 1, warmUp: 0, clients: 1 }
  assert.equal(await contention(cellsOf(1, [0], [1]), settings, stop.signal, (line) => told.push(line)), [])
  assert.equal(told, [])
})

test('an aborted run keeps the finished cells, drops the current cell and removes the cluster', async () => {
  const stop = new AbortController()
  const told: string[] = []
  const rows = await contention(
    cellsOf(1, [0, 1], [1]),
    { n: 1, seconds: 4, warmUp: 0, clients: 2 },
    stop.signal,
    (line) => {
      told.push(line)
      // By then the benchmark is measuring, unless the machine is slow.
      if (line.startsWith('2 of 2')) setTimeout(() => stop.abort(), 3500)
    },
  )
  assert.equal(
    rows.map(({ conflicts, entries, errors }) => ({ conflicts, entries, errors })),
    [{ conflicts: 0, entries: 1, errors: 0 }],
  )
  assert.ok((rows[0]?.perSecond ?? 0) > 0)
  assert.is(told.length, 2)
})

test('conflicting transactions leave the fast path when they enter through several signers', async () => {
  const settings = { n: 4, seconds: 10, warmUp: 0, clients: 16 }
  const [row] = await contention(cellsOf(4, [1], [4]), settings, new AbortController().signal, () => {})
  assert.ok(row && row.perSecond > 0 && row.fastShare < 0.9, JSON.stringify(row))
})

test.run()
