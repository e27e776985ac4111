/** docs/simulator.md describes exactly the strategies that a user can select. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { withStrategyTables } from '../../scripts/generators/strategy-tables.js'
import { pageOf } from './rows.js'

test('the tables of strategies are up to date', () => {
  const page = pageOf('simulator.md')
  assert.is(page, withStrategyTables(page), 'run npm run docs')
})

test.run()
