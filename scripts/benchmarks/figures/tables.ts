/** Formats the results as the tables of docs/performance.md. */
import { quantile } from '../../../src/lib/simulator/quantile.js'
import { withSection } from '../markdown.js'
import type { Load, Side } from './loads.js'
import type { Result, Run, Series } from './turns.js'

type Results = ReadonlyMap<string, Result>

interface Column {
  head: string
  /** `own` is the run of this build in the same turn, unless the row is that of this build. */
  value: (run: Run, own: Run | undefined) => number | undefined
  hasRange?: true
}

const ROW_ORDER: readonly Side[] = ['musig', 'earlier release', 'etcd', 'not verified', 'fair order']

const figure = (head: string): Column[] => [
  { head, value: (run) => run.figure, hasRange: true },
  { head: 'musig ÷ this row', value: (run, own) => own && own.figure / run.figure, hasRange: true },
]

const processorTime = (unit: string, perMs: number): Column[] => [
  { head: `Nodes' CPU, ${unit}`, value: ({ nodesCpuMs }) => nodesCpuMs && perMs * nodesCpuMs },
  { head: `Client's CPU, ${unit}`, value: ({ clientCpuMs }) => clientCpuMs && perMs * clientCpuMs },
]

const COLUMNS: Record<Load['type'], Column[]> = {
  throughput: [
    ...figure('Transactions per second'),
    ...processorTime('µs', 1000),
    { head: 'MiB per signer', value: ({ memoryBytes }) => memoryBytes && memoryBytes / 2 ** 20 },
  ],
  latency: [...figure('Latency, ms'), ...processorTime('ms', 1)],
  conflicts: [
    ...figure('Slowest round, ms'),
    { head: 'Lone transaction, ms', value: (run) => run.loneMs, hasRange: true },
    { head: 'Slowest round ÷ lone transaction', value: (run) => run.loneMs && run.figure / run.loneMs, hasRange: true },
  ],
}

const format = (value: number) =>
  value < 10 ? value.toFixed(2) : value.toLocaleString('en-US', { maximumSignificantDigits: 3 })

function cellOf({ value, hasRange }: Column, { runs }: Series, own: Series | undefined): string {
  const values = runs.flatMap((run, turn) => value(run, own?.runs[turn]) ?? [])
  if (values.length === 0) return ''
  const median = format(quantile(values, 0.5))
  return hasRange ? `${median} (${format(Math.min(...values))}–${format(Math.max(...values))})` : median
}

function labelOf({ side, runs, hasFailed }: Series): string {
  const unsuccessful = runs.reduce((sum, run) => sum + (run.unsuccessful ?? 0), 0)
  return [
    side === 'musig' ? '**musig**' : side,
    ...(hasFailed ? [`failed in turn ${runs.length + 1}`] : []),
    ...(unsuccessful > 0 ? [`unsuccessful transactions: ${unsuccessful}`] : []),
  ].join('; ')
}

function rowsOf({ title, type }: Load, result: Result | undefined): string[][] {
  if (!result) return [[title, 'not measured', ...COLUMNS[type].map(() => '')]]
  const sorted = ROW_ORDER.flatMap((side) => result.filter((series) => series.side === side))
  return sorted.map((series, row) => [
    row === 0 ? title : '',
    labelOf(series),
    ...COLUMNS[type].map((column) => cellOf(column, series, row === 0 ? undefined : sorted[0])),
  ])
}

export function tablesOf(loads: readonly Load[], results: Results): Record<Load['type'], string> {
  const tableOf = (type: Load['type']) =>
    [
      ['Load', 'System', ...COLUMNS[type].map(({ head }) => head)],
      ['---', '---', ...COLUMNS[type].map(() => '--:')],
      ...loads.filter((load) => load.type === type).flatMap((load) => rowsOf(load, results.get(load.name))),
    ]
      .map((cells) => `| ${cells.join(' | ')} |`)
      .join('\n')
  return { throughput: tableOf('throughput'), latency: tableOf('latency'), conflicts: tableOf('conflicts') }
}

/** Replaces the setup and all tables of the page, so that no figure of another setup remains. */
export function withFigures(page: string, setup: string, loads: readonly Load[], results: Results): string {
  const sections = Object.entries({ setup, ...tablesOf(loads, results) })
  return sections.reduce((text, [name, content]) => withSection(text, name, content), page)
}
