// runs in CI
/** The options `id` and `uses` of `submit`, mostly in the sandbox. */
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { AppClient } from '../../src/app-client.js'
import { Client } from '../../src/lib/client/client.js'
import { jsonPayload } from '../../src/lib/client/submitting/submit-new.js'
import { openVersion } from '../../src/lib/tools/test-kit/open-machine.js'
import { Bench } from '../commands/musig.js'
import { secretKeyOf, timeoutMs } from '../node/api/users/user-cluster.js'
import type { Bank } from './bank.js'
import { bankFile, openBank } from './bank-kit.js'
import { payments } from './bank-tables.js'
import { codeOf, failureOf } from './notes-kit.js'

const HOUR_MS = 3_600_000
const WEEK_MS = 7 * 86_400_000
const input = { ref: 'a', day: 1 }
const id = 'x'.repeat(40)

test('an id executes once for all devices of an account, and is forgotten after seven days', async () => {
  const { app, kit, ann } = await openBank()
  const { timeMs } = kit
  assert.equal(ann.submit('pay', input, { id }), { ok: true, result: 1 })
  kit.advance(WEEK_MS - 1)
  const phone = app.signIn(ann.account, { device: 'phone' })
  const repeat = phone.submit('pay', { day: 1, ref: 'a' }, { id })
  assert.equal(repeat, { ok: true, result: 1 })
  assert.is(phone.proveOutcome(repeat).timeMs, timeMs)
  assert.is(ann.prove('payment', [ann.account, 'a']).value?.count, 1)
  assert.is(codeOf(ann.submit('pay', { ...input, day: 2 }, { id })), 'ID_REUSED')
  kit.advance(HOUR_MS + 1000)
  assert.equal(ann.submit('pay', input, { id }), repeat, 'a signer can withhold the last repeat until it expires')
  kit.advance(1)
  assert.equal([kit.timers, kit.query('app.id:*')], [[], { entries: [], next: null }])
  assert.equal(ann.submit('pay', input, { id }), { ok: true, result: 2 })
})

test('an id outlives the attempts of a device whose clock is far ahead', async () => {
  const { machine } = await openVersion(bankFile(1))
  const key = `app.id:${'00'.repeat(32)}:a`
  const deps = [key, `musig:timer:${key}`]
  const heights = new Map(deps.map((dep) => [dep, 1]))
  const position = { txId: '0'.repeat(64), batchId: '0'.repeat(64), index: 0, heights, timeMs: HOUR_MS }
  const signed = { client: new Uint8Array(32), nonce: new Uint8Array(16), signature: new Uint8Array(64) }
  for (const expiry of [null, 30 * 86_400, 2 ** 40]) {
    const transaction = { ...signed, deps, payload: jsonPayload({ op: 'clock#a' }), expiry }
    const writes = new Map(machine.dryRun({ transaction, position }, []).writes)
    const { atMs } = JSON.parse(String(writes.get(`musig:timer:${key}`)))
    assert.ok(atMs >= (expiry ? 1000 * expiry : HOUR_MS) + WEEK_MS, `the id is forgotten at ${atMs}, despite ${expiry}`)
  }
})

test('no other account, key or signed-out device can use up an id or get its result', async () => {
  const { app, kit, ann, staff } = await openBank()
  const bob = app.signIn('bob@north')
  for (const user of [bob, ann]) {
    user.submit('pay', input, { id })
    assert.is(user.get('payment', [user.account, 'a'])?.count, 1)
  }
  app.forget(ann.account)
  assert.is(codeOf(ann.submit('pay', input, { id })), 'SIGNED_OUT')
  const first = staff.submit('clock', {}, { id })
  assert.equal(first, staff.submit('clock', {}))
  kit.advance(1)
  assert.equal(staff.submit('clock', {}, { id }), first)
  assert.not.equal(app.stranger('eve').submit('clock', {}, { id }), first)
})

test('a failure keeps its code, has a time, and leaves the id free', async () => {
  const { kit, ann } = await openBank()
  const failure = ann.submit('pay', { ref: 'a', day: -1 }, { id })
  assert.equal(failure, { ok: false, code: 'CLOSED', message: 'the day is over', field: 'day' })
  assert.is(ann.proveOutcome(failure).timeMs, kit.timeMs)
  assert.is(codeOf(ann.submit('pay', input, { id })), 'ok')
  assert.is(ann.proveOutcome(ann.submit('clock', {})).timeMs, undefined, 'a result cannot pass for the time')
  for (const wrong of ['', 'a:b', `${id}x`]) {
    assert.throws(() => ann.submit('pay', input, { id: wrong }), /1 to 40 letters/)
    assert.match(JSON.stringify(kit.submit({ ...input, op: `pay#${wrong}` }, { as: ann.account })), 'INVALID_INPUT')
  }
})

test('a table computes the keys for uses, and the kit names a missing one', async () => {
  const { ann, staff } = await openBank()
  const keys = payments.keysOf({ ...input, account: ann.account })
  assert.throws(() => ann.submit('pay', input, { uses: keys }), /also uses \["in:ann@north:payment.byDay:0+1:a"\]/)
  const outcome = ann.submit('pay', input, { id, uses: [...keys, ['payment.byDay', [ann.account, 1, 'a']]] })
  assert.equal(outcome, { ok: true, result: 1 })
  assert.is(codeOf(staff.submit('later', { ref: 'a:b' }, { id, uses: [{ timer: 'later', id: ['a:b'] }] })), 'ok')
  assert.is(codeOf(staff.submit('clock', {}, { uses: [] })), 'ok')
})

test('a result that ends in half an emoji is remembered like any other', async () => {
  const { staff } = await openBank()
  for (const options of [{}, { id }, { id }])
    assert.equal(staff.submit('initial', { name: '😀' }, options), { ok: true, result: '\ud83d' })
})

test('even without retention, no signer can withhold a transaction until its id is forgotten', async () => {
  const bench = new Bench()
  let app: AppClient<Bank> | undefined
  try {
    const { code, stderr } = await bench.here(['cluster', 'up', '-n', '1', '--machine', bankFile(1)])
    assert.is(code, 0, stderr)
    const bank = new AppClient<Bank>(new Client({ clusterFile: join(bench.home, 'clusters/default/cluster.json') }), {
      dataVersion: 1,
    })
    app = bank
    async function expiryOf(options: { id?: string; expiresIn?: number }) {
      const { txId } = await bank.submit('clock', {}, { ...options, secretKey: secretKeyOf('staff'), timeoutMs })
      return (await bank.client.show(String(txId), { timeoutMs })).expiry
    }
    assert.is(await expiryOf({}), null)
    const expiry = await expiryOf({ id })
    assert.ok(expiry && 1000 * expiry < Date.now() + WEEK_MS / 2, `the expiry is ${expiry}`)
    assert.match(await failureOf(() => expiryOf({ id, expiresIn: WEEK_MS / 1000 })), 'at most 86400')
  } finally {
    app?.close()
    await bench.here(['cluster', 'rm'])
    bench.remove()
  }
})

test.run()
