/** The alert rules and docs/reference/limits.md cover exactly the limits that nodes report. */
import { readFileSync } from 'node:fs'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { alertRules } from '../../scripts/generators/alert-rules.js'
import { LIMIT_RULES } from '../../src/lib/node/process/capacity-limit-warnings.js'
import { pageOf, rowsOf } from './rows.js'

test('templates/alerts.yml is up to date (if not, run scripts/generators/alert-rules.ts)', () => {
  assert.is(readFileSync(new URL('../../templates/alerts.yml', import.meta.url), 'utf8'), alertRules())
})

test('limits.md has a row for each limit that nodes report', () => {
  const [, rest = ''] = pageOf('reference/limits.md').split('## Limits that a running cluster can reach\n')
  assert.equal([...rowsOf(rest.split('\n#')[0] ?? '').keys()], Object.keys(LIMIT_RULES))
})

test.run()
