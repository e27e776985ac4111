/**
 * Simulates the latency and throughput of the tree, star and mesh topologies over a wide-area
 * network, and writes the table in docs/reference/large-clusters.md. If sizes are given, it is only
 * printed; size 1,023 takes several CPU minutes and 3 GB. Runs are repeatable, because time is
 * virtual and the seed is fixed.
 *
 *   node --import tsx scripts/benchmarks/scale-table.ts [N…]
 */
import { readFileSync, writeFileSync } from 'node:fs'
import { DEFAULT_SCENARIO, type Scenario } from '../../src/lib/simulator/scenario.js'
import { type RunResult, simulate } from '../../src/lib/simulator/simulate.js'
import { withSection } from './markdown.js'

const PAGE = new URL('../../docs/reference/large-clusters.md', import.meta.url)
const SIZES = [31, 127]
const SHAPES = ['tree, random', 'tree, regional', 'star', 'mesh'] as const
type ShapeName = (typeof SHAPES)[number]

/**
 * The results of a run, with the maximum throughput when all signers propose batches in turn
 * (`all`) and when only one signer proposes (`one`).
 */
interface ScaleRow {
  n: number
  shape: ShapeName
  load: number
  latencyMs: number
  p95Ms: number
  txsPerSecond: number
  uplinkMbit: number
  cpuShare: number
  all: { txsPerSecond: number; by: 'core' | 'uplink' }
  one: { txsPerSecond: number; by: 'core' | 'uplink' }
}

/**
 * Six regions, 100 Mbit/s, the costs of blst on one core as measured by `musig bench`, and 100
 * transactions in a batch.
 */
const WIDE: Scenario = {
  ...DEFAULT_SCENARIO,
  regions: 6,
  wideArea: true,
  delay: '0-2',
  bandwidth: 100,
  signMs: 0.65,
  verifyMs: 1.9,
  messageMs: 0.05,
  windowMs: 200,
  bundle: 100,
}
const SETTINGS: Record<ShapeName, Partial<Scenario>> = {
  'tree, random': { topology: 'tree', tree: 'random' },
  'tree, regional': { topology: 'tree', tree: 'regional' },
  star: { topology: 'star' },
  mesh: { topology: 'mesh' },
}

/**
 * Chooses the number of batches in flight and the number of rounds. The largest scenarios run one
 * batch at a time, because a batch takes a million messages or there are a thousand signers.
 */
function loadOf(n: number, shape: ShapeName): Pick<Scenario, 'load' | 'turns'> {
  return n > 511 || (shape === 'mesh' && n > 127) ? { load: 1, turns: 2 } : { load: 8, turns: 4 }
}

function run(scenario: Scenario): RunResult {
  const result = simulate(scenario, { countBytes: false })
  if (result.verdict !== 'ok') throw new Error(`${result.verdict}: ${result.command}`)
  return result
}

function measured(n: number, shape: ShapeName): ScaleRow {
  const scenario = { ...WIDE, n, ...SETTINGS[shape] }
  const { load, turns } = loadOf(n, shape)
  const many = run({ ...scenario, load, turns })
  const alone = load === 1 ? many : run({ ...scenario, load: 1, turns: 2 })
  if (!many.load) throw new Error(`nothing measured: ${many.command}`)
  const { latencyMs, p95Ms, txsPerSecond, uplinkMbit, cpuShare } = many.load
  const most = (costs: { workMs: number; bytes: number }, { batches }: RunResult) =>
    maxThroughput(scenario, costs, batches.executed)
  const row = { n, shape, load, latencyMs, p95Ms, txsPerSecond, uplinkMbit, cpuShare }
  return { ...row, all: most(many.perSigner, many), one: most(alone.busiest, alone) }
}

/**
 * Returns the transactions per second that saturate the CPU core or the uplink, given the measured
 * cost of `batches` batches.
 */
function maxThroughput(
  { bandwidth, bundle }: Scenario,
  { workMs, bytes }: { workMs: number; bytes: number },
  batches: number,
): ScaleRow['all'] {
  const core = (1000 * batches) / workMs
  const uplink = (bandwidth * 1e6 * batches) / (8 * bytes)
  return { txsPerSecond: bundle * Math.min(core, uplink), by: core < uplink ? 'core' : 'uplink' }
}

function of(value: number): string {
  return (value >= 100 ? Math.round(value) : Math.round(value * 10) / 10).toLocaleString('en-US')
}

function table(rows: readonly ScaleRow[]): string {
  const head = [
    'n',
    'topology',
    'batches in flight',
    'p50 ms',
    'p95 ms',
    'tx/s',
    'uplink Mbit/s',
    'CPU %',
    'max tx/s if all signers propose',
    'max tx/s if one signer proposes',
  ]
  const lines = rows.map(({ n, shape, load, latencyMs, p95Ms, txsPerSecond, uplinkMbit, cpuShare, all, one }) => [
    String(n),
    shape,
    String(load),
    of(latencyMs),
    of(p95Ms),
    of(txsPerSecond),
    of(uplinkMbit),
    of(100 * cpuShare),
    `${of(all.txsPerSecond)} (limited by ${all.by === 'core' ? 'CPU' : 'uplink'})`,
    `${of(one.txsPerSecond)} (limited by ${one.by === 'core' ? 'CPU' : 'uplink'})`,
  ])
  return [head, head.map((_, i) => (i === 1 ? '---' : '--:')), ...lines]
    .map((line) => `| ${line.join(' | ')} |`)
    .join('\n')
}

function measureTable(sizes: readonly number[]): string {
  return table(sizes.flatMap((n) => SHAPES.map((shape) => measured(n, shape))))
}

const sizes = process.argv.slice(2).map(Number)
if (sizes.length > 0) console.log(measureTable(sizes))
else {
  const content = measureTable(SIZES)
  writeFileSync(PAGE, withSection(readFileSync(PAGE, 'utf8'), 'scale', content))
}
