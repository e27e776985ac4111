/** Writes the log of the release check from the results of the steps. */
import { SWEEPS } from '../../test/simulation/sweeps.js'
import type { Section, Step, StepResult } from './step.js'
import type { StepResults } from './step-results.js'

/** The longest that the gate should take on two idle cores. */
const GATE_MINUTES = 60

/** The latest results of the steps that share a row. */
type Row = readonly StepResult[]

const format = (number: number): string => number.toLocaleString('en')
const sum = (row: Row, of: (result: StepResult) => number): number => row.reduce((all, result) => all + of(result), 0)
const count = (row: Row, kind: 'passed' | 'failed' | 'inconclusive' | 'skipped'): string =>
  format(sum(row, (result) => result[kind]))
const figure = (row: Row, name: string): string => format(sum(row, ({ figures }) => figures[name] ?? 0))
const distinct = (values: readonly string[]): string[] => [...new Set(values)]

function table(headings: readonly string[], textColumns: number, lines: readonly string[][]): string {
  const rule = `|${headings.map((_, i) => (i < textColumns ? '---' : '--:')).join('|')}|`
  const [head, ...body] = [headings, ...lines].map((cells) => `| ${cells.join(' | ')} |`)
  return [head, rule, ...body].join('\n')
}

function testTable(heading: string, rows: ReadonlyMap<string, Row>): string {
  const lines = [...rows]
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([name, row]) => [`\`${name}\``, count(row, 'passed'), count(row, 'failed'), count(row, 'skipped')])
  return table([heading, 'Tests passed', 'Failed', 'Skipped'], 1, lines)
}

function sweepTable(rows: ReadonlyMap<string, Row>): string {
  const verdicts = (row: Row): string[] => [
    format(sum(row, ({ passed, failed, inconclusive }) => passed + failed + inconclusive)),
    count(row, 'passed'),
    figure(row, 'unsafe'),
    figure(row, 'stuck'),
    count(row, 'inconclusive'),
    figure(row, 'byzantine'),
    figure(row, 'mutating'),
    figure(row, 'live'),
    figure(row, 'oneThird'),
  ]
  const lines = [...rows].map(([name, row]) => [
    `\`${name}\``,
    SWEEPS[name]?.description ?? '',
    ...verdicts(row),
    `${figure(row, 'count')} ${SWEEPS[name]?.goal}`,
  ])
  const headings = ['Sweep', 'What it simulates', 'Runs', 'ok', 'Unsafe', 'Stuck', 'Inconclusive']
  const traits = [
    'ok with Byzantine signers',
    'ok with the mutating attacker',
    'ok with required progress',
    'ok with the tolerance 1/3',
  ]
  return table([...headings, ...traits, 'Checked in the ok runs'], 2, [
    ...lines,
    ['**All**', '', ...verdicts([...rows.values()].flat()), ''],
  ])
}

function chaosTable(rows: ReadonlyMap<string, Row>): string {
  const lines = [...rows].map(([name, row]) => [
    `\`${name}\``,
    row.some(({ inconclusive }) => inconclusive) ? 'inconclusive' : row.some(({ failed }) => failed) ? 'failed' : 'ok',
    ...['faults', 'epochs', 'sent', 'executed'].map((name) => figure(row, name)),
  ])
  return table(['Command', 'Verdict', 'Faults', 'Epochs', 'Transfers submitted', 'Confirmed as executed'], 2, lines)
}

function list(heading: string, items: readonly string[]): string {
  return items.length === 0 ? '' : `\n${heading}\n\n${items.map((item) => `- ${item}\n`).join('')}`
}

/** Returns the page. It leaves out the rows whose steps have not run. */
export function formatResultsPage(steps: readonly Step[], results: StepResults, version: string): string {
  const latestOf = (some: readonly Step[]): Row =>
    some.filter((step) => results.stateOf(step) !== 'pending').flatMap((step) => results.latestOf(step) ?? [])
  const rowsOf = (section: Section): Map<string, Row> => {
    const own = steps.filter((step) => step.section === section && results.stateOf(step) !== 'pending')
    return new Map(own.map(({ row }) => [row, latestOf(own.filter((step) => step.row === row))]))
  }
  const all = latestOf(steps)
  const failed = steps.filter((step) => results.stateOf(step) === 'failed')
  const skipped = steps.filter((step) => results.stateOf(step) === 'skipped')
  const passed = all.length - failed.length - skipped.length
  const retried = steps.filter(
    (step) => results.stateOf(step) === 'passed' && results.of(step).some((result) => result.failed > 0),
  )
  const names = (some: readonly Step[]): string[] => some.map(({ name }) => `\`${name}\``)
  const verdict = failed.length > 0 ? 'failed' : passed < steps.length ? 'is incomplete' : 'passed'
  const gateMinutes = results.wallMinutes(steps.filter(({ part }) => part === 'gate'))
  const searchMinutes = results.wallMinutes(steps.filter(({ part }) => part === 'search'))
  const slowestFirst = steps
    .flatMap((step) => latestOf([step]).map((result) => ({ ...result, part: step.part })))
    .sort((a, b) => b.seconds - a.seconds)
    .map(({ name, part, commit, seconds }) => [`\`${name}\``, part, commit, format(seconds)])
  const swept = [...rowsOf('sweeps').values()].flat()
  const totals = ['transactions', 'epochs', 'restarts', 'state syncs'].map((name) => `${figure(swept, name)} ${name}`)
  return `# Results of the release check

\`npm run release-check\` wrote this log for version ${version}. **The check ${verdict}:** ${passed} of ${steps.length} steps passed, ${retried.length} of them only after an earlier failure. \`scripts/fault-tests/README.md\` in the archive describes the method, and how to read each section.

The steps ran on ${distinct(all.map(({ machine }) => machine)).join(' and ')}, several at a time. The gate took ${format(gateMinutes)} minutes${gateMinutes > GATE_MINUTES ? `, **more than the target of ${GATE_MINUTES}**` : ''}, and the search ${format(searchMinutes)}. The last section names the commit at which each step ran.
${list('These steps failed:', names(failed))}${list('These steps skipped all their tests:', names(skipped))}${list('These steps passed only after an earlier failure:', names(retried))}
## Continuous integration

${testTable('Command', rowsOf('ci'))}

## Simulator sweeps

${sweepTable(rowsOf('sweeps'))}

Totals of all runs: ${totals.join(', ')}.

## Formal models

${testTable('File', rowsOf('models'))}

## Chaos runs

${chaosTable(rowsOf('chaos'))}

## Detection matrix

${testTable('File', rowsOf('matrix'))}

## Rolling upgrade

${testTable('File', rowsOf('upgrade'))}

## Docker and Kubernetes

${testTable('File', rowsOf('containers'))}

## Commands in the documentation

${testTable('File', rowsOf('documentation'))}

## Other long tests

The long tests that run in CI are not repeated here.

${testTable('Folder', rowsOf('tests'))}
${list('Tests were skipped for these reasons:', distinct(all.flatMap(({ skipReasons }) => skipReasons)).sort())}
## All steps

${table(['Step', 'Part', 'Commit', 'Seconds'], 3, slowestFirst)}
`
}
