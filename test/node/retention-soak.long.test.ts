// time limit: 600 s
// alone
/**
 * Four signer processes prune by themselves under load, also while one of them is killed. That one
 * returns by state sync when it is restarted, and nothing acknowledged is lost or executed twice.
 */
import { spawnSync } from 'node:child_process'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { GrowthRow } from '../../scripts/benchmarks/soak/growth.js'

/** Without pruning, the peak of the last third would be three times that of the first. */
const MAX_GROWTH = 2.5

interface Figures {
  acknowledged: number
  returnMs: number | null
  areAlike: boolean
  problems: string[]
  quantities: GrowthRow[]
}

test('the history levels off with one signer down for a third of the time', () => {
  const flags = ['--minutes', '3', '--retention', '10', '--rate', '400', '--keys', '200', '--json']
  const { stdout, stderr } = spawnSync('npm', ['run', '--silent', 'soak:retention', '--', ...flags], {
    encoding: 'utf8',
  })
  assert.ok(stdout, stderr)
  const { acknowledged, returnMs, areAlike, problems, quantities } = JSON.parse(stdout) as Figures
  // In so short a run, the caches still fill, and LevelDB compacts the values at most once.
  const history = quantities.filter(({ name }) => /^(records\/|outlines-N),/.test(name))
  const areLevel = history.map(({ thirds: [first = 0, , last = 0] }) => last > 0 && last <= MAX_GROWTH * first)
  assert.equal(
    [acknowledged > 0, returnMs !== null, areAlike, problems, areLevel],
    [true, true, true, [], [true, true]],
    stderr,
  )
})

test.run()
