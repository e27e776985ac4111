// time limit: 900 s
/**
 * A short chaos run, and an interrupted run that leaves nothing behind. `npm run release-check` has
 * the long runs.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { freshSeed } from '../../fresh-seed.js'
import { goodChaos, runChaos } from './run-chaos.js'

test('after a few seconds of kill -9 and pauses, nothing is lost, there is one order, and the cluster is live', async () => {
  const seed = String(freshSeed(1_000_000))
  console.log(`chaos seed ${seed}`)
  const summary = await goodChaos(['--minutes', '0.1', '-n', '4', '--seed', seed])
  assert.ok(Number(summary['certificatesChecked']) > 0)
  assert.ok(Number(summary['epochs']) > 1)
})

test('Ctrl-C during a run ends all processes', async () => {
  // The runner fails a file that leaves processes.
  const { code, stderr } = await runChaos(['--minutes', '5', '-n', '4', '--seed', '1'], / for \d+ ms/)
  assert.is(code, 1)
  assert.match(stderr, /interrupted/)
})

test.run()
