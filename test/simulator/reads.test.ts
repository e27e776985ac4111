// runs in CI
/** Linearizable reads in random runs (reads-runs.ts), with one seed of one kind. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { freshSeed } from '../fresh-seed.js'
import { READ_RUNS, readRuns } from './reads-runs.js'

const first = freshSeed()
for (const [what, base] of READ_RUNS.filter(([kind]) => kind === 'peers'))
  test(what, () => void readRuns(base, 1, first))

test('most reads complete if no fault halts the cluster', () => {
  // Seed 2 loses 30 % of all messages, and such runs complete between a tenth and two thirds.
  const { asked, answered } = readRuns({}, 4, 3)
  assert.ok(answered > 0.8 * asked, `${answered} of ${asked}`)
})

test('without the rule “levelAsked” some reads complete too early', () => {
  let broken = ''
  try {
    readRuns({}, 3, 1, { levelAsked: false })
  } catch (error) {
    broken = String(error)
  }
  assert.match(broken, /said that it is level, and lacks/)
})

test.run()
