/** The four commands with which the README starts, as separate processes and with their defaults. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { Bench, jsonOf } from './musig.js'

const bench = new Bench()
test.after(async () => {
  await bench.here(['cluster', 'down'])
  bench.remove()
})

async function musig(command: string) {
  const outcome = await bench.process([...command.split(' '), '--json'])
  assert.is(outcome.code, 0, `musig ${command}: ${outcome.stdout}${outcome.stderr}`)
  return jsonOf(outcome)
}

test('keys gen, cluster up, tx submit and verify sig work one after the other', async () => {
  await musig('keys gen --insecure')
  await musig('cluster up')
  const submitted = await musig('tx submit --deps acct:alice')
  assert.is(submitted['verified'], true)
  const verified = await musig('verify sig')
  assert.is(verified['valid'], true)
  assert.match(JSON.stringify(verified), String(submitted['batchId']))
})

test.run()
