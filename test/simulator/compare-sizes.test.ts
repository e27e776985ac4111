/** The figures of `musig sim scale`, their summary over seeds, and their tables, CSV and chart. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { linearMarks, logarithmicMarks } from '../../src/lib/inspect/drawing/line-chart-svg.js'
import { compareSizes, SCALE_SCENARIO, type ScalePlan } from '../../src/lib/simulator/scale/compare-sizes.js'
import { scaleSvg } from '../../src/lib/simulator/scale/comparison-chart-svg.js'
import { describeLeftOut, scaleCsv, scaleTables } from '../../src/lib/simulator/scale/format-comparison.js'
import { FIGURES, LOAD_FIGURES, type Measurement, measureRun } from '../../src/lib/simulator/scale/measure-run.js'
import { type Scenario, TOPOLOGIES } from '../../src/lib/simulator/scenario.js'
import { simulate } from '../../src/lib/simulator/simulate.js'
import { crossedOut, overlaps, readSvg } from '../inspect/read-svg.js'

const FIXED: Scenario = { ...SCALE_SCENARIO, delay: '10', disk: '0' }
const PLAN: ScalePlan = { base: SCALE_SCENARIO, sizes: [7], topologies: ['tree'], seeds: 4, first: 1 }

function figuresOf(settings: Partial<Scenario>) {
  const measurement = measureRun({ ...FIXED, ...settings })
  if (measurement.type !== 'measured') throw new Error(JSON.stringify(measurement))
  return measurement.figures
}

/** A measurement in which every figure has this value. */
function allAt(value: number): Measurement {
  return { type: 'measured', figures: Object.fromEntries([...FIGURES, ...LOAD_FIGURES].map((name) => [name, value])) }
}

function unmeasured(verdict: 'unknown' | 'stuck' | 'unsafe'): Measurement {
  return { type: 'unmeasured', run: { verdict, reasons: [], command: verdict } }
}

test('one transaction among seven signers has the figures that follow from each topology', () => {
  // A proposal, a vote and a certificate cross each of the six edges. A mesh has 6 proposals and 42 votes.
  const expected = { tree: [4, 40, 60, 18 / 7, 5], star: [2, 20, 30, 18 / 7, 12], mesh: [2, 20, 20, 48 / 7, 12] }
  for (const topology of TOPOLOGIES) {
    const { hops, latencyVirtualMs, everywhereVirtualMs, messagesPerSigner, messagesOfBusiest } = figuresOf({
      topology,
    })
    const times = [latencyVirtualMs, everywhereVirtualMs].map((ms) => Math.round(ms ?? 0))
    assert.equal([hops, ...times, messagesPerSigner, messagesOfBusiest], expected[topology])
  }
})

test('costs are for each transaction, and under load for each batch', () => {
  for (const [settings, units] of [
    [{ txs: 4 }, 4],
    [{ load: 2, turns: 3 }, 6],
  ] as const) {
    const { perSigner, busiest } = simulate({ ...FIXED, ...settings })
    const { bytesPerSigner, messagesOfBusiest } = figuresOf(settings)
    assert.equal([bytesPerSigner, messagesOfBusiest], [perSigner.bytes / units, busiest.messages / units])
  }
})

test('the highest throughput fills the uplink or the core, and is missing if neither has a limit', () => {
  const loaded = { topology: 'star', load: 1, turns: 2 } as const
  const narrow = figuresOf({ ...loaded, bandwidth: 8 })
  const [busiest, average] = [narrow.bytesOfBusiest ?? 0, narrow.bytesPerSigner ?? 0]
  // The uplink sends a million bytes a second, and a batch has 100 transactions.
  assert.is(Math.round((narrow.maxTxsPerSecond ?? 0) * busiest), 100e6)
  assert.is(Math.round((narrow.maxTxsPerSecondInTurns ?? 0) * average), 100e6)
  assert.is(figuresOf({ ...loaded, bandwidth: 1000, signMs: 10 }).maxTxsPerSecond, 10_000)
  assert.is(figuresOf(loaded).maxTxsPerSecond, undefined)
})

test('a run that is stuck, or whose load was never complete, gives no figures', () => {
  const verdictOf = (settings: Partial<Scenario>) => {
    const measurement = measureRun({ ...FIXED, ...settings })
    return measurement.type === 'unmeasured' ? measurement.run.verdict : 'ok'
  }
  assert.is(verdictOf({ delay: '60000', limitMs: 0 }), 'stuck')
  assert.is(verdictOf({ n: 1, load: 1 }), 'unknown')
})

test('a row has the median and the extremes of its seeds', async () => {
  const values = [40, 10, 100, 20]
  const result = await compareSizes({ ...PLAN, first: 5 }, async ({ seed }) => allAt(values[seed - 5] ?? 0))
  assert.equal(result.rows[0]?.figures.hops, { median: 30, min: 10, max: 100 })
  assert.is(result.command, 'musig sim scale -n 7 --topology tree --seeds 4 --first 5')
  assert.is(String(scaleTables(PLAN, result)[0]?.rows[0]?.[2]).trim(), '30 ±70')
  assert.match(
    scaleCsv(result),
    /^n,topology,runs,per,hops.median,hops.min,hops.max,.*\n7,tree,4,transaction,30,10,100,/,
  )
})

test('a row leaves out the runs without figures, and names the gravest', async () => {
  const runs = [unmeasured('unknown'), allAt(3), unmeasured('unsafe'), unmeasured('stuck')]
  const result = await compareSizes(PLAN, async ({ seed }) => runs[seed - 1] ?? allAt(0))
  const [row] = result.rows
  assert.equal([row?.runs, row?.figures.hops?.median, row?.leftOut?.verdict], [1, 3, 'unsafe'])
  assert.equal(describeLeftOut(result), ['The tree of 7 signers has no figures from 3 of 4 runs.'])
})

test('the fanout applies only to the tree', async () => {
  const fanouts: string[] = []
  const base = { ...SCALE_SCENARIO, fanout: 'auto' }
  await compareSizes({ ...PLAN, base, topologies: ['star', 'tree'], seeds: 1 }, async ({ fanout }) => {
    fanouts.push(fanout)
    return allAt(1)
  })
  assert.equal(fanouts, ['2', 'auto'])
})

test('an axis holds all its values, and has at least two marks', () => {
  for (const values of [[], [0], [0, 3], [5], [10], [1000], [0.03, 0.3], [2.6, 252], [1, 1e9], [999, 1001]])
    for (const marks of [linearMarks(values), logarithmicMarks(values)]) {
      const [low = Number.NaN, high = Number.NaN] = [marks[0], marks.at(-1)]
      assert.ok(low < high && values.every((value) => low <= value && value <= high), `${values}: ${marks}`)
    }
})

const MANY = [1, 2, 3, 4, 5, 6, 7, 8, 15, 16, 31, 127, 128, 511, 1023, 1024, 4096]
const CHARTS: [name: string, plan: Partial<ScalePlan>, measure: (scenario: Scenario) => Measurement][] = [
  ['one size and one topology', {}, () => allAt(5)],
  ['two sizes that are close', { sizes: [1023, 1024], topologies: TOPOLOGIES }, ({ n }) => allAt(n)],
  ['many of both', { sizes: MANY, topologies: TOPOLOGIES }, ({ n, seed }) => allAt(n * n * seed)],
  ['figures of 0', { sizes: [1, 2] }, ({ n }) => allAt(n - 1)],
  ['a load', { base: { ...SCALE_SCENARIO, load: 2 }, sizes: [4, 7] }, ({ n }) => allAt(n)],
  ['no figures', {}, () => unmeasured('stuck')],
]

for (const [name, changes, measure] of CHARTS) {
  test(`the chart is legible with ${name}, and says what it measures`, async () => {
    const plan = { ...PLAN, ...changes }
    const svg = scaleSvg(plan, await compareSizes(plan, async (scenario) => measure(scenario)))
    const drawing = readSvg(svg)
    assert.equal([...overlaps(drawing), ...crossedOut(drawing)], [])
    assert.not.match(svg, /NaN|Infinity|undefined/)
    for (const words of ['virtual ms', 'for each', 'busiest signer', 'seeds 1 to 4', 'fanout 2'])
      assert.match(svg, words)
  })
}

test.run()
