/** Formats the results as the tables of docs/performance.md. */
import { quantile } from '../../../src/lib/simulator/quantile.js'
import { sectionOf, withSection } from '../markdown.js'
import type { LoadName, Run } from './loads.js'
import type { Result, Series } from './turns.js'

interface Column {
  head: string
  value: (run: Run) => number | undefined
  /** Whether the lowest and the highest value follow the median. */
  hasRange?: true
}

const rate = (head: string): Column => ({ head, value: (run) => run.perSecond, hasRange: true })

const NODES_CPU: Column = { head: "Nodes' CPU, µs", value: ({ nodesCpuMs }) => nodesCpuMs && 1000 * nodesCpuMs }

const MEMORY: Column = { head: 'MiB per signer', value: ({ memoryBytes }) => memoryBytes && memoryBytes / 2 ** 20 }

/** The heads of the columns that name a row, and the columns with its figures. */
const TABLES: Record<LoadName, { heads: string[]; columns: Column[] }> = {
  application: {
    heads: ['Load'],
    columns: [
      rate('Orders per second'),
      { head: 'Until the receipt, ms', value: (run) => run.latencyMs },
      { head: 'Until the list shows it, ms', value: (run) => run.shownMs },
      NODES_CPU,
      MEMORY,
    ],
  },
  customers: {
    heads: ['Runtime', 'Load'],
    columns: [rate('Per second'), { head: 'Latency, ms', value: (run) => run.latencyMs }],
  },
  local: {
    heads: ['`cluster up`'],
    columns: [
      { head: 'Start-up, s', value: ({ startMs }) => startMs && startMs / 1000 },
      MEMORY,
      { head: 'A lone write, ms', value: (run) => run.latencyMs },
      { head: 'Six conflicting writes, ms', value: (run) => run.conflictMs, hasRange: true },
      rate('Writes per second'),
    ],
  },
  etcd: {
    heads: ['System'],
    columns: [
      rate('Writes per second'),
      NODES_CPU,
      { head: "Client's CPU, µs", value: ({ clientCpuMs }) => clientCpuMs && 1000 * clientCpuMs },
      MEMORY,
      { head: 'Latency of a lone caller, ms', value: (run) => run.latencyMs, hasRange: true },
    ],
  },
}

const format = (value: number) =>
  value < 10 ? value.toFixed(2) : value.toLocaleString('en-US', { maximumSignificantDigits: 3 })

function cellOf({ value, hasRange }: Column, { runs }: Series): string {
  const values = runs.flatMap((run) => value(run) ?? [])
  if (values.length === 0) return ''
  const range = ` (${format(Math.min(...values))}–${format(Math.max(...values))})`
  return format(quantile(values, 0.5)) + (hasRange ? range : '')
}

function labelOf({ label, runs, hasFailed }: Series): string {
  const unsuccessful = runs.reduce((sum, run) => sum + (run.unsuccessful ?? 0), 0)
  return [
    label,
    ...(hasFailed ? [`failed in turn ${runs.length + 1}`] : []),
    ...(unsuccessful > 0 ? [`unsuccessful transactions: ${unsuccessful}`] : []),
  ].join('; ')
}

const rowOf = (cells: readonly string[]): string => `| ${cells.join(' | ')} |`

/** Returns the major version of Node that a line names, or 0. */
const nodeIn = (line: string): number => Number(/\bNode (\d+)/.exec(line)?.[1] ?? 0)

export interface Measurement {
  result: Result
  /** The sentences below the table, which name the version of Node. */
  setup: string
  /** That version, such as `20.20.2`. */
  node: string
}

/**
 * Replaces a table together with its setup, so that no figure stands above another one's setup. The
 * customers' table keeps the rows and the setups of other major versions of Node.
 */
export function withFigures(page: string, name: LoadName, { result, setup, node }: Measurement): string {
  const { heads, columns } = TABLES[name]
  const major = Number.parseInt(node, 10)
  const isByVersion = name === 'customers'
  const runtime = isByVersion ? [`Node ${major}`] : []
  const rows = result.map((series) =>
    rowOf([...runtime, labelOf(series), ...columns.map((column) => cellOf(column, series))]),
  )
  const earlier = isByVersion ? sectionOf(page, name).split('\n') : []
  const kept = earlier.filter((line) => nodeIn(line) !== 0 && nodeIn(line) !== major)
  const lines = [...kept, ...rows, `- ${setup}`].toSorted((a, b) => nodeIn(a) - nodeIn(b))
  const section = [
    rowOf([...heads, ...columns.map(({ head }) => head)]),
    rowOf([...heads.map(() => '---'), ...columns.map(() => '--:')]),
    ...lines.filter((line) => line.startsWith('|')),
    '',
    ...lines.filter((line) => line.startsWith('-')),
  ]
  return withSection(page, name, section.join('\n'))
}
