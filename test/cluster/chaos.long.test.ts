// alone
// time limit: 900 s
/**
 * Chaos runs: five minutes with seven signers, and lost stores with five. An interrupted run leaves
 * nothing behind.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { freshSeed } from '../fresh-seed.js'
import { goodChaos, runChaos } from './run-chaos.js'

test('after a few seconds of kill -9 and pauses, nothing is lost, there is one order, and the cluster is live', async () => {
  const seed = String(freshSeed(1_000_000))
  console.log(`chaos seed ${seed}`)
  const summary = await goodChaos(['--minutes', '0.1', '-n', '4', '--seed', seed])
  assert.ok(Number(summary['certificatesChecked']) > 0)
})

test('all invariants hold through five minutes of kill -9 and pauses', async () => {
  const seed = String(Math.floor(Math.random() * 1_000_000))
  console.log(`chaos seed ${seed}`)
  await goodChaos(['--minutes', '5', '-n', '7', '--seed', seed])
})

test('after repeated loss of two stores, accepted at once, and a full restart, all signers catch up with one order and no evidence', async () => {
  const seed = String(Math.floor(Math.random() * 1_000_000))
  console.log(`losses seed ${seed}`)
  await goodChaos(['--losses', '5', '-n', '5', '--seed', seed])
})

test('Ctrl-C during a run ends all processes', async () => {
  // The runner fails a file that leaves processes.
  const { code, stderr } = await runChaos(['--minutes', '5', '-n', '4', '--seed', '1'], / for \d+ ms/)
  assert.is(code, 1)
  assert.match(stderr, /interrupted/)
})

test.run()
