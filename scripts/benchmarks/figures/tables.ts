/** Formats the results as the tables of docs/performance.md. */
import { quantile } from '../../../src/lib/simulator/quantile.js'
import { withSection } from '../markdown.js'
import type { Load } from './loads.js'
import type { Result, Run, Series } from './turns.js'

type Results = ReadonlyMap<string, Result>

interface Column {
  head: string
  value: (run: Run) => number | undefined
  /** A cell has the median of the values, by default alone. A ratio divides the first row's by it. */
  form?: 'with range' | 'ratio'
}

const figure = (head: string): Column[] => [
  { head, value: (run) => run.figure, form: 'with range' },
  { head: 'musig ÷ this row', value: (run) => run.figure, form: 'ratio' },
]

const processorTime = (unit: string, perMs: number): Column[] => [
  { head: `Nodes' CPU, ${unit}`, value: ({ nodesCpuMs }) => nodesCpuMs && perMs * nodesCpuMs },
  { head: `Client's CPU, ${unit}`, value: ({ clientCpuMs }) => clientCpuMs && perMs * clientCpuMs },
]

const MEMORY: Column = { head: 'MiB per signer', value: ({ memoryBytes }) => memoryBytes && memoryBytes / 2 ** 20 }

const SERVICE: Column[] = [
  { head: 'Per second', value: (run) => run.figure, form: 'with range' },
  { head: 'Latency, ms', value: (run) => run.latencyMs },
]

const COLUMNS: Record<Load['type'], Column[]> = {
  application: [
    { head: 'Per second, cold', value: (run) => run.coldPerSecond, form: 'with range' },
    { head: 'Per second, warm', value: (run) => run.figure, form: 'with range' },
    ...processorTime('µs', 1000),
    MEMORY,
  ],
  service: SERVICE,
  customers: SERVICE,
  throughput: [...figure('Transactions per second'), ...processorTime('µs', 1000), MEMORY],
  latency: [...figure('Latency, ms'), ...processorTime('ms', 1)],
  conflicts: [
    ...figure('Slowest round, ms'),
    { head: 'Lone transaction, ms', value: (run) => run.loneMs, form: 'with range' },
  ],
}

const format = (value: number) =>
  value < 10 ? value.toFixed(2) : value.toLocaleString('en-US', { maximumSignificantDigits: 3 })

/** `first` is the first row of the load, unless the cell is in that row. */
function cellOf({ value, form }: Column, series: Series, first: Series | undefined): string {
  const valuesOf = (one: Series | undefined) => one?.runs.flatMap((run) => value(run) ?? []) ?? []
  const [values, compared] = [valuesOf(series), valuesOf(first)]
  if (values.length === 0) return ''
  const median = quantile(values, 0.5)
  if (form === 'ratio') return compared.length === 0 ? '' : format(quantile(compared, 0.5) / median)
  return format(median) + (form ? ` (${format(Math.min(...values))}–${format(Math.max(...values))})` : '')
}

function labelOf({ label, runs, hasFailed }: Series): string {
  const unsuccessful = runs.reduce((sum, run) => sum + (run.unsuccessful ?? 0), 0)
  return [
    label === 'musig' ? '**musig**' : label,
    ...(hasFailed ? [`failed in turn ${runs.length + 1}`] : []),
    ...(unsuccessful > 0 ? [`unsuccessful transactions: ${unsuccessful}`] : []),
  ].join('; ')
}

function rowsOf({ title, type }: Load, result: Result | undefined): string[][] {
  if (!result) return [[title, 'not measured', ...COLUMNS[type].map(() => '')]]
  return result.map((series, row) => [
    row === 0 ? title : '',
    labelOf(series),
    ...COLUMNS[type].map((column) => cellOf(column, series, row === 0 ? undefined : result[0])),
  ])
}

export function tableOf(type: Load['type'], loads: readonly Load[], results: Results): string {
  return [
    ['Load', 'System', ...COLUMNS[type].map(({ head }) => head)],
    ['---', '---', ...COLUMNS[type].map(() => '--:')],
    ...loads.filter((load) => load.type === type).flatMap((load) => rowsOf(load, results.get(load.name))),
  ]
    .map((cells) => `| ${cells.join(' | ')} |`)
    .join('\n')
}

/** A part of the page, whose figures all have the same setup. */
export interface Part {
  /** The name of the markers around the setup. */
  marker: string
  setup: string
  loads: readonly Load[]
}

/** Replaces the setup and all tables of a part, so that no figure of another setup remains. */
export function withFigures(page: string, { marker, setup, loads }: Part, results: Results): string {
  let text = withSection(page, marker, setup)
  for (const type of new Set(loads.map((load) => load.type)))
    text = withSection(text, type, tableOf(type, loads, results))
  return text
}
