/**
 * Simulates what a batch, a conflict and two failures cost the busiest signer, and writes the table
 * and chart in docs/reference/large-clusters.md. Results for the given sizes are saved in incident-table.json;
 * without arguments, the script only renders the saved results. Size 1023 takes a few CPU minutes.
 * Runs are repeatable, because time is virtual and the seed is fixed.
 *
 *   node --import tsx scripts/benchmarks/incident-table.ts [N…]
 */
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { lineChartSvg, type Panel } from '../../src/lib/inspect/drawing/line-chart-svg.js'
import { type Cost, type Experiment, INCIDENTS, type Incident, measureCost } from './busiest-signer.js'

type Row = Experiment & Cost

const resolvePath = (path: string) => fileURLToPath(new URL(path, import.meta.url))
const [BEGIN, END] = ['<!-- incidents: begin -->', '<!-- incidents: end -->']
const FIGURES = resolvePath('incident-table.json')
const PAGE = resolvePath('../../docs/reference/large-clusters.md')
const CHART = resolvePath('../../docs/images/incidents.svg')
const SIZES = [31, 127, 255, 1023]
const DELTA_MS = 50
const NAMES = Object.keys(INCIDENTS) as Incident[]

/** Leaves out the experiments whose total cost is so quadratic that they are slow to simulate. */
function isFeasible({ incident, n, deltaMs }: Experiment): boolean {
  return n <= (incident === 'sixteen conflicting batches' ? 31 : deltaMs > 0 ? 255 : 1023)
}

function loadRows(): Row[] {
  return existsSync(FIGURES) ? (JSON.parse(readFileSync(FIGURES, 'utf8')) as Row[]) : []
}

function saveRow(row: Row): void {
  const compare = (a: Row, b: Row) =>
    a.deltaMs - b.deltaMs || NAMES.indexOf(a.incident) - NAMES.indexOf(b.incident) || a.n - b.n
  const others = loadRows().filter((other) => compare(other, row) !== 0)
  writeFileSync(FIGURES, `${JSON.stringify([...others, row].sort(compare), null, 2)}\n`)
}

const guardOf = ({ deltaMs }: Row) => (deltaMs > 0 ? 'on' : 'off')

function table(rows: readonly Row[]): string {
  const head = ['guard', 'incident', 'n', 'messages sent', 'messages received', 'pairings', 'ms']
  const lines = rows.map((row) => [
    guardOf(row),
    row.incident,
    ...[row.n, row.sent, row.received, row.pairings, row.ms].map((value) => value.toLocaleString('en-US')),
  ])
  return [head, head.map((_, i) => (i < 2 ? '---' : '--:')), ...lines]
    .map((line) => `| ${line.join(' | ')} |`)
    .join('\n')
}

function chart(rows: readonly Row[]): string {
  const panels = (guard: 'on' | 'off'): Panel[] => {
    const own = rows.filter((row) => guardOf(row) === guard)
    const panel = (title: string, field: keyof Cost, marks: number[]) => ({
      title: `guard ${guard}: ${title}`,
      marks,
      points: own.map((row) => ({ series: row.incident, n: row.n, value: row[field] })),
    })
    return [
      panel('messages sent', 'sent', [1, 10, 100, 1000, 3000]),
      panel('messages received', 'received', [1, 10, 100, 1000, 3000]),
      panel('pairings', 'pairings', [1, 10, 100]),
      panel('ms until all execute', 'ms', [100, 300, 1000, 3000]),
    ]
  }
  return lineChartSvg({
    title: 'What the busiest signer pays',
    description: rows
      .map(
        (row) =>
          `guard ${guardOf(row)}, ${row.incident}, ${row.n}: ${row.sent} sent, ${row.received} received, ${row.pairings} pairings`,
      )
      .join('; '),
    series: NAMES.filter((name) => name !== 'sixteen conflicting batches'),
    panels: [panels('off'), panels('on')],
  })
}

const sizes = process.argv.slice(2).map(Number)
if (!sizes.every((n) => SIZES.includes(n))) throw new Error(`the sizes must be among ${SIZES.join(', ')}`)
for (const n of sizes)
  for (const deltaMs of [0, DELTA_MS])
    for (const experiment of NAMES.map((incident) => ({ incident, n, deltaMs })).filter(isFeasible))
      saveRow({ ...experiment, ...measureCost(experiment) })
const rows = loadRows()
const text = readFileSync(PAGE, 'utf8')
const [before, after] = [text.indexOf(BEGIN), text.indexOf(END)]
if (before < 0 || after < 0) throw new Error(`docs/reference/large-clusters.md has no ${BEGIN} … ${END}`)
writeFileSync(PAGE, `${text.slice(0, before)}${BEGIN}\n${table(rows)}\n${text.slice(after)}`)
writeFileSync(CHART, chart(rows))
console.log(`wrote ${PAGE} and ${CHART}`)
