/** The tables of limits, metrics and alerts in docs/reference/ say what the code says. */
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { alertTable } from '../../scripts/generators/alert-rules.js'
import { limitTables } from '../../scripts/generators/limit-tables.js'
import { metricTable } from '../../scripts/generators/metric-table.js'
import { pageWith, type ReferenceTable } from '../../scripts/generators/reference-table.js'
import { pageOf, rowsOf } from './rows.js'

function assertCurrent(table: ReferenceTable, generator: string): void {
  const advice = `docs/${table.page} is stale; run node --import tsx scripts/generators/${generator}`
  assert.fixture(pageOf(table.page), pageWith(table), advice)
}

test('the tables of limits are up to date', () => {
  for (const table of limitTables()) assertCurrent(table, 'limit-tables.ts')
})

test('the table of alerts is up to date', () => assertCurrent(alertTable(), 'alert-rules.ts'))

test('the table of metrics is up to date', async () => assertCurrent(await metricTable(), 'metric-table.ts'))

test('the table has every metric in the sources, even one that only some nodes register', () => {
  const root = fileURLToPath(new URL('../../src', import.meta.url))
  const names = readdirSync(root, { recursive: true, encoding: 'utf8' })
    .filter((file) => file.endsWith('.ts'))
    .map((file) => readFileSync(join(root, file), 'utf8').replace(/\/\*[\s\S]*?\*\//g, ''))
    .filter((source) => /metrics/i.test(source))
    .flatMap((source) => [...source.matchAll(/['"`](musig_[a-z_]+)['"`]/g)].map(([, name = '']) => name))
  const rows = rowsOf(pageOf('reference/metrics.md'))
  assert.ok(names.length > 50, `${names.length} names`)
  assert.equal(
    names.filter((name) => !rows.has(name)),
    [],
  )
})

test.run()
