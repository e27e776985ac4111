/** The arguments of a chaos run. `chaos.long.test.ts` has the runs. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { runChaos } from './run-chaos.js'

test('the error names an invalid number', async () => {
  const { code, stderr } = await runChaos(['--minutes', 'x'])
  assert.is(code, 2)
  assert.match(stderr, /--minutes x is not a number from/)
})

test('a faulty signer is refused if the cluster does not tolerate one', async () => {
  const { code, stderr } = await runChaos(['-n', '4', '--faulty', 'down'])
  assert.is(code, 2)
  assert.match(stderr, /--faulty down is more than 4 signers with the tolerance 1\/2 tolerate/)
})

test.run()
