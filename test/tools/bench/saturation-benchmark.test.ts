/**
 * The saturation benchmark: where it stops on a known saturation curve, its text and diagram, and
 * one run on a cluster.
 */
import { SaxesParser } from 'saxes'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { openBenchTarget } from '../../../src/lib/tools/bench/benchmark.js'
import { BENCH_DEFAULTS } from '../../../src/lib/tools/bench/benchmark-settings.js'
import { RAMP_HEAD, rampRows, rampSentences } from '../../../src/lib/tools/bench/format-saturation-results.js'
import { findKnee, type RampResult, type RampStep, ramp } from '../../../src/lib/tools/bench/saturation-benchmark.js'
import { rampSvg } from '../../../src/lib/tools/bench/saturation-chart-svg.js'
import { LiveCluster } from '../../commands/live-cluster.js'
import { longTest } from '../../long-run.js'

const cluster = new LiveCluster()
test.after(() => cluster.end())

/**
 * A cluster that responds in 10 ms below `most` transactions per second. Additional load waits in a
 * queue.
 */
const saturating = (most: number) => (clients: number) => {
  const perSecond = Math.min(most, clients * 100)
  const p50 = Math.max(10, (1000 * clients) / most)
  return Promise.resolve<RampStep>({
    clients,
    rate: null,
    perSecond,
    latencyMs: { p50, p99: 2 * p50 },
    fastShare: 1,
    errors: 0,
  })
}
const clientsOf = (steps: readonly RampStep[]) => steps.map(({ clients }) => clients)

const result = async (most: number, more: Partial<RampResult> = {}): Promise<RampResult> => {
  const { entries, seed, ...settings } = { ...BENCH_DEFAULTS, entries: 4, seed: 'test' }
  const { clients: _, rate: __, ...rest } = settings
  const loaded = {
    clients: null,
    rate: 0.7 * most,
    perSecond: 0.69 * most,
    latencyMs: { p50: 10, p99: 32 },
    fastShare: 0.98,
    errors: 0,
  }
  return {
    ...{ schema: 1, n: 4, down: [], machine: 'documents', settings: { ...rest, entries, seed }, interrupted: false },
    ...(await findKnee(saturating(most))),
    loaded: { ...loaded, share: 0.7, p99OfP50: 3.2 },
    ...more,
  }
}

test('the benchmark doubles the clients and ends one step after the last increase in throughput', async () => {
  const { steps, knee, saturated } = await findKnee(saturating(1600))
  assert.equal(clientsOf(steps), [1, 2, 4, 8, 16, 32])
  assert.equal([knee?.clients, knee?.perSecond, saturated], [16, 1600, true])
})

test('an increase counts if it is at least 5 %', async () => {
  const curve = (last: number) => (clients: number) =>
    Promise.resolve({ clients, perSecond: clients === 1 ? 100 : clients === 2 ? last : 0 })
  const [little, enough] = [await findKnee(curve(104.9)), await findKnee(curve(105))]
  assert.equal([little.steps.length, little.knee?.clients], [2, 1])
  assert.equal([enough.steps.length, enough.knee?.clients], [3, 2])
})

test('flat throughput does not end the benchmark while each signer has at most one client', async () => {
  const batched = (clients: number) =>
    Promise.resolve({ clients, perSecond: 100 * Math.min(4, Math.max(1, clients / 8)) })
  const { steps, knee } = await findKnee(batched, 8)
  assert.equal([steps.length, knee?.clients], [7, 32])
  assert.is((await findKnee(batched)).steps.length, 2)
})

test('the benchmark ends if the cluster executes nothing, or at the client limit if it never saturates', async () => {
  const dead = await findKnee((clients) => Promise.resolve({ clients, perSecond: 0 }))
  assert.equal([dead.steps.length, dead.saturated], [2, true])
  const endless = await findKnee(saturating(1e9))
  assert.equal([endless.steps.at(-1)?.clients, endless.knee?.clients, endless.saturated], [4096, 4096, false])
})

test('an aborted benchmark returns the finished steps and no knee', async () => {
  let left = 3
  const { steps, knee, saturated } = await findKnee((clients) =>
    left-- > 0 ? saturating(1600)(clients) : Promise.resolve(undefined),
  )
  assert.equal([clientsOf(steps), knee, saturated], [[1, 2, 4], null, false])
})

test('the text has a row for each step, a row for the open loop, and a conclusion', async () => {
  const found = await result(400)
  const rows = rampRows(found)
  assert.ok(rows.every((row) => row.length === RAMP_HEAD.length))
  assert.equal(rows, [
    ['1 client', '100', '', '10 ms', '20 ms', '100 %', 0],
    ['2 clients', '200', '+100 %', '10 ms', '20 ms', '100 %', 0],
    ['4 clients, the knee', '400', '+100 %', '10 ms', '20 ms', '100 %', 0],
    ['8 clients', '400', '0 %', '20 ms', '40 ms', '100 %', 0],
    ['280 per second, open loop', '276', '', '10 ms', '32 ms', '98 %', 0],
  ])
  assert.equal(rampSentences(found), [
    'Saturated at 400 transactions per second with 4 clients.',
    'In an open loop at 70 % of that throughput: p50 10 ms, p99 32 ms (3.2 × p50).',
  ])
  assert.match(
    rampSentences({ ...found, interrupted: true, knee: null, loaded: null }).join(),
    /Interrupted after 4 steps/,
  )
})

test('the diagram is well-formed for any result', async () => {
  const found = await result(3000)
  for (const one of [
    found,
    { ...found, loaded: null, knee: null },
    { ...found, steps: [], loaded: null, knee: null },
  ]) {
    const svg = rampSvg(one)
    const parser = new SaxesParser()
    parser.on('error', (error) => assert.unreachable(String(error)))
    parser.write(svg).close()
    assert.not.match(svg, /NaN|Infinity/)
  }
  const svg = rampSvg(found)
  for (const step of found.steps)
    assert.match(svg, `${step.clients} clients: ${step.perSecond} per second, p99 ${step.latencyMs.p99} ms`)
  assert.match(svg, /2100 per second: 2070 per second, p99 32 ms/)
})

longTest('a run on a cluster has steps, a knee, and an open loop at 70 % of the knee', async () => {
  await cluster.up('documents')
  const settings = { ...BENCH_DEFAULTS, seconds: 0.2, warmUp: 0.1, entries: 4, seed: 'ramp' }
  const { steps, knee, loaded } = await ramp(
    openBenchTarget(cluster.home, 'default'),
    settings,
    new AbortController().signal,
    () => {},
  )
  assert.ok(steps.length >= 2 && knee && steps.includes(knee))
  assert.ok(Math.abs((loaded?.rate ?? 0) - 0.7 * (knee?.perSecond ?? 0)) < 0.01)
  assert.ok((loaded?.latencyMs.p50 ?? 0) > 0 && (loaded?.latencyMs.p99 ?? 0) >= (loaded?.latencyMs.p50 ?? 0))
})

test('the benchmark accepts neither a rate nor a number of clients', async () => {
  for (const flag of ['rate', 'clients'])
    await cluster.refused(
      ['bench', '--ramp', `--${flag}`, '5'],
      2,
      'BAD_INPUT',
      new RegExp(`^[^\\n]*--(ramp|${flag})[^\\n]*$`),
    )
})

test.run()
