/**
 * Compares musig with etcd and with an earlier release, for the first table of docs/performance.md.
 * The sides of a comparison take turns, and musig's client verifies its results. Each figure is a
 * median with the lowest and the highest run, and a ratio is taken within each turn.
 *
 * Build the project first, and install etcd. `--earlier` names a built copy of an earlier release;
 * without it, the comparisons with that release are left out. All of them take about 20 minutes.
 *
 *   node --import tsx scripts/benchmarks/compare.ts [--earlier FOLDER] [--only WORD] [--runs 5]
 */
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { BENCH_DEFAULTS } from '../../src/lib/bench/benchmark-settings.js'
import { quantile } from '../../src/lib/simulator/quantile.js'
import { TemporaryCluster } from '../fault-tests/chaos/temporary-cluster.js'
import { etcd } from './compare/etcd.js'

const { values } = parseArgs({
  options: {
    earlier: { type: 'string' },
    only: { type: 'string', default: '' },
    runs: { type: 'string', default: '5' },
    seconds: { type: 'string', default: '6' },
  },
})

/** Node compiles a signer's code while it runs, so a new cluster first gets this much load. */
const FIRST_WARM_UP_SECONDS = 20
const WARM_UP_SECONDS = 3
const COMMANDS_PER_RUN = 3

interface Comparison {
  name: string
  /** The flags of `cluster up`. */
  cluster: string
  /** With one caller the figure is the median latency, and otherwise the throughput. */
  callers: number
  /** Whether the one caller is the command `tx submit`, whose start-up then counts. */
  isCommand?: true
  baselines: ('etcd' | 'earlier')[]
}

const COMPARISONS: readonly Comparison[] = [
  { name: 'four signers', cluster: '-n 4 --pack 1 --machine append', callers: 1000, baselines: ['earlier', 'etcd'] },
  { name: 'documents', cluster: '-n 4 --pack 1 --machine documents', callers: 1000, baselines: ['earlier'] },
  {
    name: 'deployed',
    cluster: '-n 5 --pack 1 --machine documents --retention 1d',
    callers: 1000,
    baselines: ['earlier'],
  },
  { name: 'signed transfers', cluster: '-n 4 --pack 1 --machine ledger', callers: 1000, baselines: ['earlier'] },
  { name: '31 signers', cluster: '-n 31 --machine append', callers: 1000, baselines: ['earlier'] },
  { name: 'lone transaction', cluster: '-n 4 --pack 1 --machine append', callers: 1, baselines: ['earlier', 'etcd'] },
  { name: 'tx submit', cluster: '-n 31 --machine append', callers: 1, isCommand: true, baselines: ['earlier'] },
]

/** The figures of one run. The latency and the processor times per transaction are in ms. */
interface Run {
  perSecond: number
  p50: number
  clientCpuMs?: number
  /** Summed over the signers. */
  signersCpuMs?: number
}

/** One of the systems that take turns. */
interface Side {
  name: string
  measure: () => Promise<Run>
  runs: Run[]
}

const interruption = new AbortController()
const seconds = Number(values.seconds)

function etcdSide({ callers }: Comparison): Side {
  const settings = { clients: callers, payload: BENCH_DEFAULTS.payload, seconds, warmUp: WARM_UP_SECONDS }
  return { name: 'etcd', measure: () => etcd(settings, interruption.signal), runs: [] }
}

async function timeCommands(cluster: TemporaryCluster): Promise<Run> {
  const times: number[] = []
  for (let i = 0; i < COMMANDS_PER_RUN; i++) {
    const startedAt = performance.now()
    await cluster.submit(['hello', '--deps', 'greetings'])
    times.push(performance.now() - startedAt)
  }
  const p50 = quantile(times, 0.5)
  return { perSecond: 1000 / p50, p50 }
}

async function musigSide(name: string, cluster: TemporaryCluster, comparison: Comparison): Promise<Side> {
  const load = (duration: number) =>
    cluster.bench(`--clients ${comparison.callers} --seconds ${duration} --warm-up ${WARM_UP_SECONDS}`.split(' '))
  await cluster.up(comparison.cluster.split(' '))
  if (comparison.isCommand) {
    await timeCommands(cluster)
    return { name, measure: () => timeCommands(cluster), runs: [] }
  }
  await load(FIRST_WARM_UP_SECONDS)
  const measure = async (): Promise<Run> => {
    const { n, perSecond, perSigner, latencyMs, clientCpuMsPerTransaction, errors } = await load(seconds)
    if (Object.keys(errors).length > 0) console.log(`  ${name} had errors: ${JSON.stringify(errors)}`)
    const signersCpuMs = n * (perSigner?.cpuMsPerTransaction ?? Number.NaN)
    return { perSecond, signersCpuMs, p50: latencyMs?.p50 ?? Number.NaN, clientCpuMs: clientCpuMsPerTransaction }
  }
  return { name, measure, runs: [] }
}

function medianAndRange(figures: readonly number[], digits: number): string {
  const [median, lowest, highest] = [quantile(figures, 0.5), Math.min(...figures), Math.max(...figures)]
  return `${median.toFixed(digits)} (${lowest.toFixed(digits)} to ${highest.toFixed(digits)})`
}

function print(sides: readonly Side[], { callers }: Comparison): void {
  const figuresOf = ({ runs }: Side) => runs.map((run) => (callers === 1 ? run.p50 : run.perSecond))
  const [own = []] = sides.map(figuresOf)
  for (const [index, side] of sides.entries()) {
    const figures = figuresOf(side)
    const figure = callers === 1 ? `${medianAndRange(figures, 1)} ms` : `${medianAndRange(figures, 0)} per second`
    const cpu = (who: string, field: 'signersCpuMs' | 'clientCpuMs') => {
      const times = side.runs.flatMap((run) => run[field] ?? [])
      return times.length > 0 ? `, ${who} ${(1000 * quantile(times, 0.5)).toFixed(0)} µs each` : ''
    }
    const ratios = figures.map((other, turn) => (own[turn] ?? Number.NaN) / other)
    const ratio = index === 0 ? '' : `, ratio ${medianAndRange(ratios, 2)}`
    console.log(`  ${side.name}: ${figure}${cpu('signers', 'signersCpuMs')}${cpu('client', 'clientCpuMs')}${ratio}`)
  }
}

async function compare(comparison: Comparison): Promise<void> {
  const earlierBin = comparison.baselines.includes('earlier') && values.earlier && join(values.earlier, 'bin', 'run.js')
  const hasEtcd = comparison.baselines.includes('etcd')
  if (!earlierBin && !hasEtcd) return
  console.log(`${comparison.name} (${comparison.cluster})`)
  const clusters = new Map([['musig', new TemporaryCluster()]])
  if (earlierBin) clusters.set('earlier release', new TemporaryCluster(earlierBin))
  try {
    const sides: Side[] = []
    for (const [name, cluster] of clusters) sides.push(await musigSide(name, cluster, comparison))
    if (hasEtcd) sides.push(etcdSide(comparison))
    for (let turn = 0; turn < Number(values.runs); turn++)
      // The order alternates, so that a machine whose speed drifts favours no side.
      for (const side of turn % 2 === 0 ? sides : sides.toReversed()) {
        interruption.signal.throwIfAborted()
        side.runs.push(await side.measure())
      }
    print(sides, comparison)
  } finally {
    for (const cluster of clusters.values()) await cluster.end(false)
  }
}

const stop = () => interruption.abort()
process.once('SIGINT', stop).once('SIGTERM', stop)
for (const comparison of COMPARISONS) if (comparison.name.includes(values.only)) await compare(comparison)
