/** docs/reference/attack-strategies.md describes exactly the strategies that a user can select. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { MEASURED_STRATEGIES } from '../../scripts/fault-tests/byzantine/strategies.js'
import { ATTACK_DESCRIPTIONS, ATTACK_NAMES } from '../../src/lib/byzantine/attack-catalog.js'
import { pageOf, rowsOf } from './rows.js'

test('attack-strategies.md has a row for each strategy', () => {
  const section = pageOf('reference/attack-strategies.md').split('## Strategies\n')[1]?.split('\n#')[0] ?? ''
  const wanted = ATTACK_NAMES.map((name) => [name, [ATTACK_DESCRIPTIONS[name], MEASURED_STRATEGIES[name]?.provable]])
  assert.equal(Object.fromEntries(rowsOf(section)), Object.fromEntries(wanted))
})

test.run()
