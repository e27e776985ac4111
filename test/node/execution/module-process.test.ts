// runs in CI
/** Code outside the sandbox cannot end its node, and new rules hide the host's zone and locale. */
import { PassThrough } from 'node:stream'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { encodeMessage, readMessages } from '../../../src/lib/node/execution/threads/module-pipes.js'
import { Bench, codeOf, startPooled } from './keyed/runtime-bench.js'

process.env['NODE_OPTIONS'] = '--max-old-space-size=32'
process.env['TZ'] = 'Asia/Tokyo'
process.env['LC_ALL'] = 'de_DE.UTF-8'

test('a fatal error of V8 names its transaction, and the others get their receipts', async () => {
  const code = await codeOf(`export function apply({ deps: [key] }) {
    if (key === 'large') '-'.repeat(150_000_000).split('')
    return { ok: true, result: key }
  }`)
  const runtime = await startPooled(code, { log: { error() {}, warn() {}, info() {} } })
  const batch = new Bench(runtime).start([{ deps: ['a'] }, { deps: ['large'] }, { deps: ['b'] }])
  await runtime.idle()
  assert.equal(batch.finished, [0, 2])
  assert.match(batch.fatal.get(1) ?? '', /was terminated by SIG.*fatal/i)
  await runtime.close()
})

test('version 5 has a fixed time zone and locale, and version 4 keeps those of the host', async () => {
  const code = await codeOf(
    'export const apply = () => ({ ok: true, result: [new Date(0).getHours(), (1234.5).toLocaleString()] })',
  )
  for (const [version, result] of [
    [4, [9, '1.234,5']],
    [5, [0, '1,234.5']],
  ] as const) {
    const runtime = await startPooled({ ...code, version })
    const batch = new Bench(runtime).start([{ deps: ['a'] }])
    await runtime.idle()
    assert.equal(batch.receipts, [{ ok: true, result }])
    await runtime.close()
  }
})

test('messages arrive whole, wherever the pipe divides them', () => {
  const messages = [{ bytes: Uint8Array.of(1, 2) }, {}, { heights: new Map([['a', 1]]) }]
  const bytes = Buffer.concat(messages.map(encodeMessage))
  for (let size = 1; size <= bytes.length; size++) {
    const [pipe, received] = [new PassThrough(), [] as object[]]
    readMessages<object>(pipe, (message) => received.push(message))
    for (let at = 0; at < bytes.length; at += size) pipe.emit('data', bytes.subarray(at, at + size))
    assert.equal(received, messages)
  }
})

test.run()
