// time limit: 300 s
/**
 * `musig bench` on a temporary cluster and on an existing cluster, and its rejection of bad input.
 */
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { type BenchResult, bench, openBenchTarget } from '../../src/lib/tools/bench/benchmark.js'
import { BENCH_DEFAULTS, type BenchSettings } from '../../src/lib/tools/bench/benchmark-settings.js'
import { benchRows } from '../../src/lib/tools/bench/format-benchmark-results.js'
import { until } from '../until.js'
import { LiveCluster } from './live-cluster.js'
import { jsonOf } from './musig.js'

const cluster = new LiveCluster()
const SHORT = ['--seconds', '0.5', '--warm-up', '0.2']
test.before(() => cluster.up('documents'))
test.after(() => cluster.end())

function controlled(): { signal: AbortSignal; abort: () => void } {
  const controller = new AbortController()
  return { signal: controller.signal, abort: () => controller.abort() }
}

test('a run on an existing cluster gives figures, lower bounds and a diagram', async () => {
  const svg = join(cluster.home, 'latency.svg')
  const result = (await cluster.document([
    'bench',
    ...SHORT,
    '--clients',
    '8',
    '--group',
    '5',
    '--svg',
    svg,
  ])) as unknown as BenchResult
  assert.equal([result.n, result.machine, result.settings.group, result.settings.entries], [4, 'documents', 5, 4])
  assert.ok(result.executed >= 40 && result.refused === 0)
  assert.equal(result.errors, {})
  const { p50, p99, max } = result.latencyMs
  assert.ok(p50 > 0 && p50 <= p99 && p99 <= max + 1)
  assert.equal([result.interrupted, result.usageFault], [false, null])
  const batches = result.batches?.count ?? 0
  assert.ok(
    batches > 0 && (result.batches?.transactions ?? 0) > 0 && (result.perSigner?.sentBytesPerTransaction ?? 0) > 0,
  )
  const { cores, ...floors } = result.floors
  assert.ok(
    cores > 0 && Object.values(floors).every((value) => value === 'blst' || value === 'noble' || Number(value) > 0),
  )
  assert.match(readFileSync(svg, 'utf8'), /^<svg[\s\S]*transactions per second/)
  // The cluster has really executed the measured batches.
  const status = (await cluster.document(['cluster', 'status'])) as { signers: { executed: number }[] }
  assert.ok((status.signers[0]?.executed ?? 0) >= batches)
})

test('a run on a temporary cluster leaves nothing behind', async () => {
  // Other tests measure clusters of their own at the same time.
  const { TMPDIR } = process.env
  const own = mkdtempSync(join(tmpdir(), 'musig-test-'))
  process.env['TMPDIR'] = own
  try {
    const { stdout } = await cluster.good([
      'bench',
      '-n',
      '1',
      '--machine',
      'append',
      ...SHORT,
      '--clients',
      '4',
      '--rate',
      '40',
      '--conflicts',
      '1',
      '--batch-size',
      '1',
    ])
    assert.match(stdout, /executed +\d/)
    assert.match(stdout, /batches +\S+ per second, (0\.9\d*|1|1\.0\d*) transactions? each/)
    assert.match(stdout, /this machine +\d+ cores/)
    assert.equal(readdirSync(own), [])
  } finally {
    if (TMPDIR === undefined) delete process.env['TMPDIR']
    else process.env['TMPDIR'] = TMPDIR
    rmSync(own, { recursive: true, force: true })
  }
})

test('an abort during the measurement ends the run at once, with the figures so far', async () => {
  const { signal, abort } = controlled()
  const client = cluster.client()
  const batches = async () => (await client.status({ from: 0 })).executed
  // A client submits again only after a result, so many more batches than clients imply a result.
  const awaitResult = async () => {
    const before = await batches()
    await until('a client has a result', async () => (await batches()) > before + 4 * settings.clients)
  }
  const say = (detail: string) => {
    if (detail.startsWith('measuring')) void awaitResult().finally(abort)
  }
  const settings: BenchSettings = { ...BENCH_DEFAULTS, seconds: 3600, warmUp: 0, clients: 4, entries: 4, seed: 'off' }
  const result = await bench(openBenchTarget(cluster.home, 'default'), settings, signal, say)
  client.close()
  assert.ok(result.interrupted && result.executed > 0 && result.seconds < settings.seconds)
  assert.ok(benchRows(result).some(([what]) => what === 'interrupted'))
})

test('an abort before the measurement rejects, because nothing was measured', async () => {
  const { signal, abort } = controlled()
  const settings: BenchSettings = { ...BENCH_DEFAULTS, seconds: 0.1, warmUp: 3600, clients: 4, entries: 4, seed: 'off' }
  let error: unknown
  await bench(openBenchTarget(cluster.home, 'default'), settings, signal, (detail) => {
    if (detail.startsWith('warming')) setTimeout(abort, 100)
  }).catch((reason: unknown) => {
    error = reason
  })
  assert.ok(error instanceof Error && error.name === 'AbortError', String(error))
})

test('the figures are printed even if the diagram cannot be written', async () => {
  const outcome = await cluster.musig([
    'bench',
    ...SHORT,
    '--clients',
    '4',
    '--svg',
    join(cluster.home, 'no', 'folder.svg'),
    '--json',
  ])
  assert.is(outcome.code, 2)
  assert.match(outcome.stderr, /^Warning: cannot write .*folder\.svg/m)
  assert.ok(Number(jsonOf(outcome)['executed']) > 0)
})

test('bad input is rejected', async () => {
  await cluster.refused(['bench', '--cluster', 'nowhere'], 2, 'NOT_FOUND', /no cluster “nowhere”/)
  await cluster.refused(
    ['bench', '--entries', '9'],
    2,
    'BAD_INPUT',
    /--entries 9 is too large: the cluster has 4 signers/,
  )
  await cluster.refused(
    ['bench', '--conflicts', '1.5'],
    2,
    'BAD_INPUT',
    /--conflicts.*“1.5” is not a proportion from 0 to 1/,
  )
  await cluster.refused(['bench', '--seconds', '-1'], 2, 'BAD_INPUT', /--seconds/)
  await cluster.refused(['bench', '--machine', 'ledger'], 2, 'BAD_INPUT', /--count/)
  await cluster.refused(['bench', '-n', '2', '--cluster', 'x'], 2, 'BAD_INPUT', /--cluster/)
  await cluster.good(['cluster', 'down'])
  await cluster.refused(['bench', ...SHORT], 3, 'UNREACHABLE', /is the cluster up\?/)
})

test.run()
