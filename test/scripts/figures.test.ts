/** The tables that `npm run figures` writes into docs/performance.md. */
import { readFileSync } from 'node:fs'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { loadsOf, METHOD } from '../../scripts/benchmarks/figures/loads.js'
import { withFigures } from '../../scripts/benchmarks/figures/tables.js'
import type { Result } from '../../scripts/benchmarks/figures/turns.js'

const page = readFileSync(new URL('../../docs/performance.md', import.meta.url), 'utf8')
const loads = loadsOf(METHOD)
const runsOf = (...figures: number[]) => figures.map((figure) => ({ figure, nodesCpuMs: 0.08 }))
const result: Result = [
  { label: 'musig', runs: runsOf(3000, 1000, 2000), hasFailed: false },
  { label: 'etcd', runs: runsOf(1000, 4000, 500), hasFailed: false },
  { label: 'fair order', runs: [{ figure: 1500, unsuccessful: 7 }], hasFailed: true },
]
const written = withFigures(page, { marker: 'setup', setup: 'first setup', loads }, new Map([['append', result]]))

test('a row has the median, the range, and the ratio of the medians', () => {
  assert.match(written, '| **musig** | 2,000 (1,000–3,000) |  | 80 |')
  assert.match(written, '| etcd | 1,000 (500–4,000) | 2.00 | 80 |')
})

test('the page shows failures and missing loads', () => {
  assert.match(written, '| fair order; failed in turn 2; unsuccessful transactions: 7 |')
  assert.match(written, '| Four conflicts, n = 127 | not measured |')
})

test('no figure of another setup remains', () => {
  const rewrite = (text: string) => withFigures(text, { marker: 'setup', setup: 'second setup', loads }, new Map())
  assert.is(rewrite(written), rewrite(page))
  assert.throws(() => rewrite('# Performance'), /the page has no <!-- setup: begin -->/)
})

test('the application has its own setup, and leaves the other figures as they are', () => {
  const part = { marker: 'application setup', setup: 'later setup', loads: loads.slice(0, 1) }
  const series = { label: 'by hand', runs: [{ figure: 500, coldPerSecond: 300 }], hasFailed: false }
  const rewritten = withFigures(written, part, new Map([['application', [series]]]))
  assert.match(rewritten, '| by hand | 300 (300–300) | 500 (500–500) |')
  assert.match(rewritten, 'later setup')
  assert.ok(rewritten.endsWith(written.slice(written.indexOf('<!-- setup: begin -->'))))
})

test.run()
