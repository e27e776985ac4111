// runs in CI
/** What `quickjs4` adds and corrects. `quickjs3` must stay as it is. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { utf8 } from '../../../../src/lib/base/bytes.js'
import { keyedFunctionsOf } from '../../../../src/lib/node/execution/keyed/keyed-functions.js'
import type { MachineHost } from '../../../../src/lib/node/execution/threads/machine-host.js'
import { positionOf, transactionOf } from '../../../../src/lib/protocol/machines/compliance-test-harness.js'
import {
  QUICKJS3_RULES,
  QUICKJS4_RULES,
  SYNCHRONOUS_RULES,
} from '../../../../src/lib/protocol/machines/state-machine-versions.js'
import { loadSandbox } from './load-sandbox.js'

const SOURCE = `export const apply = ({ payload, client }, state) => eval(new TextDecoder().decode(payload)) ?? { ok: true }
export const keysOf = () => ['secret']
export const query = () => 'own'
export const migrate = (key, value, grants) => eval(value)
export function* migrateSnapshot(_, { grant }) { yield ['a', 1]; grant('all', 'a') }`
const [OWN, ALL] = [`musig:reader:${'ab'.repeat(32)}`, 'musig:reader:all']

let lastError = ''
function load(version: number) {
  const failed = (_: string, error: Error) => {
    lastError = error.message
  }
  return keyedFunctionsOf({
    code: loadSandbox(SOURCE, { version }),
    version,
    failed,
    begin() {},
  } as unknown as MachineHost)
}
const [second, third, fourth] = await Promise.all([load(SYNCHRONOUS_RULES), load(QUICKJS3_RULES), load(QUICKJS4_RULES)])

async function run(code: string, stored: Record<string, string> = {}, engine = fourth) {
  const transaction = transactionOf({ deps: [OWN, ALL], payload: utf8(code), client: new Uint8Array(32).fill(0xab) })
  const result = await engine.apply(transaction, positionOf(transaction), (key) => stored[key])
  return { ...result, writes: Object.fromEntries(result.writes) }
}

test('a transaction grants and revokes paths and prefixes, if it succeeds', async () => {
  const code = `state.grant(client, 'c'); state.grant(client.toHex(), 'a:', { prefix: true }); state.grant(client, 'c')
    state.revoke(client, 'old'); state.revoke(client, 'absent'); state.revoke('all', '', { prefix: true });`
  const stored = { [OWN]: '["b","old"]', [ALL]: '["*"]' }
  const { receipt, writes } = await run(`${code}({ ok: true, result: state.get('${OWN}') })`, stored)
  assert.equal(receipt, { ok: true, result: ['a:*', 'b', 'c'] })
  assert.equal(writes, { [OWN]: '["a:*","b","c"]', [ALL]: undefined })
  assert.equal((await run(`${code}({ ok: false, reason: 'no' })`, stored)).writes, {})
  const { undeclaredKey } = await run(`try { state.revoke(new Uint8Array(32), 'a') } catch {}`)
  assert.is(undeclaredKey, `musig:reader:${'00'.repeat(32)}`)
})

test('a write to a key that a client has chosen never changes grants', async () => {
  for (const code of [
    `state.set('${ALL}', ['*'])`,
    `state.delete('${ALL}')`,
    `try { state.set('${OWN}', ['*']) } catch {} state.grant(client, 'a')`,
    `state.grant(client, 'a'); state.set('${OWN}', ['*'])`,
  ]) {
    const { receipt, writes } = await run(code)
    assert.match(JSON.stringify(receipt), 'reserved for grants')
    assert.equal(writes, {})
  }
  assert.throws(() => fourth.migrate('a', `"[['${ALL}', ['*', true]]]"`), /reserved for grants/)
  assert.equal((await run(`state.set('${ALL}', typeof state.grant)`, {}, third)).writes, { [ALL]: '"undefined"' })
})

test('an argument that a client has chosen never widens a grant', async () => {
  for (const [args, message] of [
    [`client, '*'`, 'has a star'],
    [`client, 'inv:*,a:', { prefix: true }`, 'has a star'],
    [`client, ['', { prefix: true }]`, 'must be a string'],
    ['client, [], { prefix: true }', 'must be a string'],
    ['client, undefined, { prefix: true }', 'not null'],
    [`client, ''`, '1 to 128 bytes'],
    [`client, 'x'.repeat(129)`, '1 to 128 bytes'],
    [`client, 'e\\u0301'`, 'NFC'],
    [`client, 'a', true`, 'the options'],
    [`client, 'a', { isPrefix: true }`, 'the options'],
    [`null, 'a'`, 'a reader must be'],
    [`['all'], 'a'`, 'a reader must be'],
    [`new Uint8Array(64), 'a'`, 'a reader must be'],
    [`client.toHex().toUpperCase(), 'a'`, 'lowercase'],
  ] as const) {
    assert.not.ok((await run(`state.grant(${args})`)).receipt.ok, args)
    assert.match(lastError, message)
  }
})

test('a reader has at most 256 grants', async () => {
  const full = `for (let i = 0; i < 256; i++) state.grant(client, 'k' + i);`
  assert.ok((await run(`${full} state.grant(client, 'k0')`)).receipt.ok)
  assert.not.ok((await run(`${full} state.grant(client, 'more')`)).receipt.ok)
  assert.match(lastError, 'the limit is 256')
})

test('the path of a user’s own grants never reaches the queries of the application', async () => {
  assert.equal([await fourth.keysOf(OWN), await fourth.query(OWN, [[OWN, '["a"]']])], [[OWN], ['a']])
})

test('the migration of a snapshot can grant', async () => {
  assert.equal(Object.fromEntries((await fourth.migrateSnapshot(Uint8Array.of(1))) ?? []), {
    a: '1',
    [ALL]: '["a",true]',
  })
})

test('a receipt means what it meant in quickjs2', async () => {
  const inherited = 'new (class { ok = true; get result() { return 42 } })'
  for (const code of [
    inherited,
    'new (class { get ok() { return true } result = [42] })',
    'Object.create({ ok: true, result: { a: 1 } })',
    'Object.defineProperties({}, { ok: { value: true }, result: { value: 42 } })',
    'Object.assign([], { ok: true, result: 42 })',
    'new Proxy({}, { get: (_, name) => ({ ok: true, result: 42 })[name] })',
    '({ ok: true, result: 42, unused: "x".repeat(70000) })',
    '({ ok: true, toJSON: () => ({ ok: true, result: 42 }) })',
    '({ ok: true, result: new Date(0) })',
    '({ ok: true, then() {} })',
    'new (class { ok = false; get reason() { return "no" } })',
  ])
    assert.equal((await run(code)).receipt, (await run(code, {}, second)).receipt, code)
  assert.equal((await run(inherited)).receipt, { ok: true, result: 42 })
  assert.equal((await run(inherited, {}, third)).receipt, { ok: true, result: null })
})

test.run()
