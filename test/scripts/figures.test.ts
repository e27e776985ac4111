/** The tables that `npm run figures` writes into docs/performance.md. */
import { readFileSync } from 'node:fs'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { LOADS, type LoadName, METHOD } from '../../scripts/benchmarks/figures/loads.js'
import { describeSetups } from '../../scripts/benchmarks/figures/setup.js'
import { withFigures } from '../../scripts/benchmarks/figures/tables.js'
import { sectionOf, withSection } from '../../scripts/benchmarks/markdown.js'

const page = readFileSync(new URL('../../docs/performance.md', import.meta.url), 'utf8')
const runsOf = (...rates: number[]) => rates.map((perSecond) => ({ perSecond, latencyMs: 20, nodesCpuMs: 0.08 }))

/** Writes a table with one row, as a run on this version of Node would. */
function write(text: string, name: LoadName, node: string, ...rates: number[]): string {
  const result = [{ label: 'orders', runs: runsOf(...rates), hasFailed: false }]
  return withFigures(text, name, { result, setup: `Measured with Node ${node}.`, node })
}

test('a row has the median and the range', () => {
  const written = write(page, 'etcd', '20.1.0', 3000, 1000, 2000)
  assert.match(written, '| orders | 2,000 (1,000–3,000) | 80 |  |  | 20 (20–20) |')
})

test('the page shows failures', () => {
  const result = [{ label: 'musig', runs: [{ perSecond: 15, latencyMs: 20, unsuccessful: 7 }], hasFailed: true }]
  const written = withFigures(page, 'etcd', { result, setup: '', node: '20.1.0' })
  assert.match(written, '| musig; failed in turn 2; unsuccessful transactions: 7 |')
})

test('a run changes only its own table, and leaves no figure of another setup there', () => {
  for (const { name } of LOADS)
    assert.is(withSection(write(page, name, '20.1.0', 500), name, sectionOf(page, name)), page)
  const earlier = write(page, 'application', '24.1.0', 700)
  assert.is(write(earlier, 'application', '20.1.0', 500), write(page, 'application', '20.1.0', 500))
  assert.throws(() => write('# Performance', 'etcd', '20.1.0', 500), /the page has no <!-- etcd: begin -->/)
})

test('each major version of Node replaces only its own rows of the customers', () => {
  let text = withSection(page, 'customers', '| Node 24 | not measured |  |  |')
  text = write(text, 'customers', '20.1.0', 100)
  text = write(text, 'customers', '24.1.0', 300)
  text = write(text, 'customers', '20.2.0', 200)
  assert.equal(sectionOf(text, 'customers').split('\n').slice(2), [
    '| Node 20 | orders | 200 (200–200) | 20 |',
    '| Node 24 | orders | 300 (300–300) | 20 |',
    '',
    '- Measured with Node 20.2.0.',
    '- Measured with Node 24.1.0.',
  ])
  assert.match(describeSetups(METHOD).customers, `Node ${process.versions.node}`)
})

test.run()
