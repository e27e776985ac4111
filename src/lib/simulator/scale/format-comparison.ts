/** Writes a comparison of cluster sizes as tables and as CSV, and says what its figures measure. */
import { count } from '../../inspect/drawing/terminal-formatting.js'
import { DEFAULT_FANOUT, readFanout } from '../../protocol/model/fanout.js'
import { GUARD_START_NOTE } from '../simulate.js'
import type { ScalePlan, ScaleResult, Spread } from './compare-sizes.js'
import { FIGURES, type Figure, LOAD_FIGURES } from './measure-run.js'

/** A table, with the sentences that explain its columns. */
export interface ScaleTable {
  head: string[]
  rows: (string | number)[][]
  /** The columns that a narrow terminal can do without. */
  spare: string[]
  notes: string[]
}

type Columns = Readonly<Record<string, Figure>>

const COLUMNS: Columns = {
  hops: 'hops',
  'latency ms': 'latencyVirtualMs',
  'everywhere ms': 'everywhereVirtualMs',
  messages: 'messagesPerSigner',
  'max messages': 'messagesOfBusiest',
  bytes: 'bytesPerSigner',
  'max bytes': 'bytesOfBusiest',
}
const LOAD_COLUMNS: Columns = {
  'p50 ms': 'p50VirtualMs',
  'p95 ms': 'p95VirtualMs',
  'tx/s': 'txsPerSecond',
  'uplink Mbit/s': 'uplinkMbit',
  'CPU %': 'cpuPercent',
  'max tx/s': 'maxTxsPerSecond',
  'in turns': 'maxTxsPerSecondInTurns',
}
const SPREAD_FIELDS = ['median', 'min', 'max'] as const

/** Returns the table of latencies and costs and, under load, that of the throughput. */
export function scaleTables(plan: ScalePlan, result: ScaleResult): ScaleTable[] {
  const costs = {
    ...layOut(COLUMNS, result),
    spare: ['everywhere ms', 'bytes', 'hops'],
    notes: [
      `Times are virtual, from the submission of a ${result.per} until the signer that received it has executed it (latency), or until all honest signers have (everywhere). Hops count the longest chain of messages within that latency.`,
      `Messages and bytes are what an average signer sends for each ${unitOf(plan)}, and “max” is the busiest signer.`,
    ],
  }
  if (plan.base.load === 0) return [costs]
  const throughput = {
    ...layOut(LOAD_COLUMNS, result),
    spare: ['p95 ms', 'in turns', 'CPU %'],
    notes: [
      `${describeLoad(plan)} The latencies and the transactions per virtual second leave out the start and the end of that load.`,
      'Uplink and CPU are those of the busiest signer, and “max tx/s” is the calculated rate that would fill one of them. “In turns” is that rate for an average signer, which applies if all signers take turns proposing.',
    ],
  }
  return [costs, throughput]
}

function layOut(columns: Columns, { rows }: ScaleResult): Pick<ScaleTable, 'head' | 'rows'> {
  const cells = Object.entries(columns).map(([title, figure]) =>
    alignedCells(
      title,
      rows.map(({ figures }) => figures[figure]),
    ),
  )
  return {
    head: ['n', 'topology', ...cells.map(([title = '']) => title)],
    rows: rows.map(({ n, topology }, i) => [n, topology, ...cells.map((column) => column[i + 1] ?? '')]),
  }
}

/** Returns a column's title and its cells, in which the medians end below each other. */
function alignedCells(title: string, spreads: readonly (Spread | undefined)[]): string[] {
  const medians = spreads.map((spread) => (spread ? rounded(spread.median) : '-'))
  const deviations = spreads.map((spread) => (spread ? deviationOf(spread) : ''))
  const widest = (texts: readonly string[]) => Math.max(...texts.map(({ length }) => length))
  const width = Math.max(widest(medians), title.length - widest(deviations))
  const cells = medians.map((median, i) => median.padStart(width) + deviations[i])
  return [title.padStart(width), ...cells]
}

function deviationOf({ median, min, max }: Spread): string {
  const deviation = rounded(Math.max(median - min, max - median), median)
  return deviation === '0' ? '' : ` ±${deviation}`
}

/** Formats a value with the precision that suits a figure of the size `like`. */
function rounded(value: number, like: number = value): string {
  return value.toLocaleString('en-US', { maximumFractionDigits: like >= 100 ? 0 : like >= 1 ? 1 : 3 })
}

/** Names what the costs are counted for. */
export function unitOf({ base }: ScalePlan): string {
  return base.load > 0 ? `batch of ${count(base.bundle, 'transaction')}` : 'transaction'
}

export function describeLoad({ base }: ScalePlan): string {
  return `The load is ${count(base.load, 'signer')} with one batch in flight${base.load > 1 ? ' each' : ''}.`
}

/** Says which runs a figure comes from. `spread` explains how their differences are shown. */
export function describeSeeds({ seeds, first }: ScalePlan, spread: string): string {
  if (seeds === 1) return `Each figure is from one run, with the seed ${first}.`
  return `Each figure is the median of the seeds ${first} to ${first + seeds - 1}, and ${spread}.`
}

/** States the assumptions without which the figures would be mistaken for those of a real cluster. */
export function describeModel({ base, topologies }: ScalePlan): string[] {
  const isFree = base.signMs + base.verifyMs + base.messageMs === 0 && Number(base.signing) === 0
  const parts = [
    `The network delay is ${base.delay} ms${base.regions > 1 ? ' plus that between the regions' : ''}`,
    base.bandwidth > 0 ? `an uplink has ${base.bandwidth} Mbit/s` : 'bandwidth is unlimited',
    `and computation takes ${isFree ? 'no time' : 'the given times'}.`,
  ]
  return [
    parts.join(', '),
    ...(topologies.includes('tree') ? [describeFanout(base.fanout)] : []),
    ...(base.deltaMs > 0 ? [GUARD_START_NOTE] : []),
  ]
}

function describeFanout(typed: string): string {
  const fanout = readFanout(typed)
  if (fanout === 'auto') return 'The fanout of the tree follows the size of each batch, as in a production cluster.'
  const design = fanout === DEFAULT_FANOUT ? ', as in the original design' : ''
  return `The tree has the fanout ${fanout}${design}. A production cluster uses flat trees for small batches (--fanout auto).`
}

/** Returns a line for each size and topology, with three columns for each figure. A missing figure is empty. */
export function scaleCsv({ per, rows }: ScaleResult): string {
  const figures = per === 'batch' ? [...FIGURES, ...LOAD_FIGURES] : FIGURES
  const columns = figures.flatMap((figure) => SPREAD_FIELDS.map((field) => ({ figure, field })))
  const head = ['n', 'topology', 'runs', 'per', ...columns.map(({ figure, field }) => `${figure}.${field}`)]
  const lines = rows.map((row) => {
    const values = columns.map(({ figure, field }) => row.figures[figure]?.[field])
    const cells = values.map((value) => (value === undefined ? '' : Number(value.toFixed(3))))
    return [row.n, row.topology, row.runs, per, ...cells]
  })
  return [head, ...lines].map((line) => `${line.join(',')}\n`).join('')
}

/** Says, for each row that lacks runs, how many it lacks. */
export function describeLeftOut({ rows, seeds }: ScaleResult): string[] {
  return rows
    .filter(({ runs }) => runs < seeds)
    .map(
      ({ n, topology, runs }) =>
        `The ${topology} of ${count(n, 'signer')} has no figures from ${seeds - runs} of ${count(seeds, 'run')}.`,
    )
}
