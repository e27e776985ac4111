// time limit: 600 s
// alone
/**
 * Four signer processes prune by themselves under load, also while one of them is killed. That one
 * returns by state sync when it is restarted, and nothing acknowledged is lost or executed twice.
 */
import { spawnSync } from 'node:child_process'
import { test } from 'uvu'
import * as assert from 'uvu/assert'

interface Figures {
  acknowledged: number
  returnMs: number | null
  areAlike: boolean
  problems: string[]
  disk: { isLevel: boolean }
}

test('disk use levels off with one signer down for a third of the time', () => {
  // At a lower rate, the first checkpoint would add the index file only after the first third.
  const flags = ['--minutes', '3', '--retention', '10', '--rate', '400', '--keys', '200', '--json']
  const { stdout, stderr } = spawnSync('npm', ['run', '--silent', 'soak:retention', '--', ...flags], {
    encoding: 'utf8',
  })
  assert.ok(stdout, stderr)
  // Memory is not checked, because the heap still warms up in so short a run.
  const { acknowledged, returnMs, areAlike, problems, disk } = JSON.parse(stdout) as Figures
  assert.equal(
    [acknowledged > 0, returnMs !== null, areAlike, problems, disk.isLevel],
    [true, true, true, [], true],
    stderr,
  )
})

test.run()
