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
  await musig('keys gen')
  await musig('cluster up')
  const submitted = await musig('tx submit --deps acct:alice')
  assert.is(submitted['verified'], true)
  const verified = await musig('verify sig')
  assert.is(verified['valid'], true)
  assert.match(JSON.stringify(verified), String(submitted['batchId']))
})

test('verify sig takes an id, and inspect timeline shows the latest transaction', async () => {
  const { txId, batchId } = jsonOf(await bench.here(['tx', 'submit', '--deps', 'acct:bob', '--json']))
  for (const words of [
    ['verify', 'sig', String(txId)],
    ['verify', 'sig', String(txId).slice(0, 8)],
    ['inspect', 'timeline'],
  ])
    assert.is(jsonOf(await bench.here([...words, '--json']))['batchId'], batchId, words.join(' '))
  await bench.refused(['verify', 'sig', './abcdef'], 2, 'BAD_INPUT', /cannot read/)
})

test('a second key after --deps is not submitted as the payload', async () => {
  for (const words of ['tx submit --deps a:1 a:2', 'tx submit --deps=a:1, a:2', 'cluster provoke --deps a:1 a:2'])
    await bench.refused(words.split(' '), 2, 'BAD_INPUT', /“a:2” would be the payload.* --deps a:1,a:2$/)
  await bench.refused(['tx', 'submit', '--deps', 'a', 'b', 'c'], 2, 'BAD_INPUT', /with commas/)
  const payload = '{"op":"open","account":"carol","amount":1}'
  assert.is((await bench.here(['tx', 'submit', '--deps', 'acct:carol', payload])).code, 0)
})

test('at 80 columns, only a path or a command makes a line longer', async () => {
  for (const command of ['cluster up', 'verify sig']) {
    const { stdout } = await bench.process(command.split(' '), { env: { COLUMNS: '80' } })
    const tooLong = stdout.split('\n').filter((line) => line.length > 80 && !line.includes(bench.folder))
    assert.equal(tooLong, [])
    assert.match(stdout, command === 'cluster up' ? /^Next:\s+musig tx /m : /\b[0-9a-f]{64}$/m)
  }
})

test.run()
