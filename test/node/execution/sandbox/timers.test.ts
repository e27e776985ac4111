// runs in CI

import { writeFileSync } from 'node:fs'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { utf8 } from '../../../../src/lib/base/bytes.js'
import { keyedFunctionsOf } from '../../../../src/lib/node/execution/keyed/keyed-functions.js'
import { machineFileName, readMachineCode } from '../../../../src/lib/node/execution/machine-code.js'
import type { MachineHost } from '../../../../src/lib/node/execution/threads/machine-host.js'
import { inMemory } from '../../../../src/lib/protocol/machines/in-memory-keyed-machine.js'
import type { StateWithTimers } from '../../../../src/lib/protocol/machines/keyed-state-machine.js'
import { withTimeMs } from '../../../../src/lib/protocol/machines/state-machine.js'
import {
  QUICKJS3_RULES,
  QUICKJS4_RULES,
  SYNCHRONOUS_RULES,
} from '../../../../src/lib/protocol/machines/state-machine-versions.js'
import { firingOf, timerIn } from '../../../../src/lib/protocol/machines/timers.js'
import type { Transaction } from '../../../../src/lib/protocol/model/transaction.js'
import { OWN_WORK } from '../../../../src/lib/system/caller.js'
import { newFolder, openValues, startPooled } from '../keyed/runtime-bench.js'
import { loadSandbox } from './load-sandbox.js'

const APPLY = `export const apply = ({ payload }, state, position) =>
  ({ ok: true, result: eval(new TextDecoder().decode(payload)) })`
const SOURCE = `${APPLY}
export const check = ({ client }) => (client ? undefined : 'unsigned')
export function onTimer(timer, state, position) {
  state.set('count', (state.get('count') ?? 0) + 1)
  const result = eval(timer.value)
  return result === 'refuse' ? { ok: false, reason: 'refused' } : { ok: true, result }
}
export const keysOf = () => ['count']
export const query = () => 'own'
export const migrate = (key, value) => eval(value)`
const KEY = 'musig:timer:t'
const FIRING = firingOf({ name: 't', atMs: 0, deps: ['count'], value: null }, Uint8Array.of(1), null)
const VOID = { ok: false, reason: 'no such timer is due' }

let lastError = ''
const values = new Map<string, string>()
test.before.each(() => values.clear())

function load(source: string, version = QUICKJS4_RULES) {
  const code = loadSandbox(source, { budgets: 'steps=20000000', version })
  const failed = (_: string, error: Error) => {
    lastError = error.message
  }
  return keyedFunctionsOf({ code, version, failed, begin() {} } as unknown as MachineHost)
}
const machine = await load(SOURCE)

const positionAt = (timeMs: number | null) =>
  withTimeMs(
    { batchId: 'b', txId: 't', index: 0, heights: new Map(FIRING.deps.map((key) => [key, 7])) },
    timeMs ?? undefined,
  )

async function execute(transaction: Transaction, timeMs: number | null = 100, functions = machine) {
  const { receipt, writes } = await functions.apply(transaction, positionAt(timeMs), (key) => values.get(key))
  for (const [key, text] of writes) text === undefined ? values.delete(key) : values.set(key, text)
  return receipt
}
const callOf = (code: string, deps = [KEY]) => ({ ...FIRING, deps, payload: utf8(code), client: new Uint8Array(32) })
const settingOf = (handler = 'null', atMs = 100) =>
  `state.setTimer('t', { atMs: ${atMs}, deps: ['count'], value: ${JSON.stringify(handler)} })`
const set = async (handler?: string, atMs?: number) => assert.ok((await execute(callOf(settingOf(handler, atMs)))).ok)

test('a timer fires once, and not before its time', async () => {
  await set('[timer.name, timer.atMs, timer.deps, Date.now(), position.heights.get("count"), !state.getTimer("t")]')
  assert.equal(await execute(FIRING, 99), VOID)
  assert.equal(await execute(FIRING, null), VOID)
  assert.equal(await execute(FIRING), { ok: true, result: ['t', 100, ['count'], 100, 7, true] })
  assert.equal(await execute(FIRING), VOID)
  assert.equal([...values], [['count', '1']])
})

test('a timer can be read, moved and cancelled, but not by a transaction that fails', async () => {
  await set()
  await execute(callOf(`state.setTimer('t', { ...state.getTimer('t'), atMs: position.timeMs + 50 })`))
  assert.equal(await execute(FIRING, 149), VOID)
  await execute(callOf(`state.deleteTimer('t'); throw 1`))
  assert.is(values.get(KEY), '{"atMs":150,"deps":["count"],"value":"null"}')
  await execute(callOf(`state.deleteTimer('t')`))
  assert.equal(await execute(FIRING, 150), VOID)
  assert.is(values.size, 0)
})

test('a handler can set its timer again', async () => {
  await set('state.setTimer(timer.name, { ...timer, atMs: timer.atMs + 10 })')
  for (const timeMs of [100, 109, 110]) await execute(FIRING, timeMs)
  assert.equal([values.get('count'), timerIn(KEY, values.get(KEY))?.atMs], ['2', 120])
})

test('a handler that fails leaves a receipt, and changes nothing but the removal of its timer', async () => {
  for (const [handler, reason] of [
    ['"refuse"', /^refused$/],
    ['throw 1', /the state machine failed/],
    ['for (;;);', /budget of 20000000 steps/],
    ['state.get("other")', /“other”/],
    [`state.set('${KEY}', 1)`, /reserved/],
  ] as const) {
    await set(`state.setTimer('t', timer); ${handler}`)
    const receipt = await execute(FIRING)
    assert.match(receipt.ok ? '' : receipt.reason, reason)
    assert.is(values.size, 0)
  }
})

test('a firing reports each failure that its handler has not chosen, in both engines', async () => {
  const source = `${APPLY}\nexport const onTimer = (timer, state) => eval(timer.value)`
  for (const engine of [await load(source), await load(source, QUICKJS3_RULES)])
    for (const [value, failure] of [
      ['({ ok: true })', /^none$/],
      ['({ ok: false, reason: "x".repeat(2000) })', /^none$/],
      ['throw new Error("a bug")', /threw: a bug/],
      ['for (;;);', /budget/],
      ['state.get("other")', /“other”/],
      ['try { state.get("other") } catch ({ message }) { ({ ok: false, reason: message }) }', /“other”/],
      ['state.get("")', /empty key/],
      ['state.set("count", "x".repeat(2 ** 20))', /more than|budget/],
      [`state.set('${KEY}', 1); ({ ok: true })`, /reserved/],
      ['undefined', /no valid receipt/],
      ['({ ok: false })', /no valid receipt/],
    ] as const) {
      values.set(KEY, JSON.stringify({ atMs: 100, deps: ['count'], value }))
      const fireAt = async (timeMs: number) => engine.apply(FIRING, positionAt(timeMs), (key) => values.get(key))
      assert.match((await fireAt(100)).timerFailure ?? 'none', failure)
      assert.is((await fireAt(99)).timerFailure, undefined, 'an early firing raises no alarm')
    }
})

test('a firing with other keys, another payload or a sender leaves the timer pending', async () => {
  await set()
  for (const forged of [
    { deps: [KEY] },
    { deps: ['count'] },
    { deps: ['a', KEY] },
    { deps: ['count', KEY, 'z'] },
    { payload: utf8('{"musig:timer":"t","value":1}') },
    { client: new Uint8Array(32) },
  ])
    assert.equal(await execute({ ...FIRING, ...forged }), VOID)
  assert.equal([...values.keys()], [KEY])
  assert.match(String(await machine.check(FIRING)), 'only the signers submit')
})

test('only the timer methods change a timer, and they need its key', async () => {
  await set()
  const before = [...values]
  for (const code of [`state.set('${KEY}', { atMs: 1 })`, `state.delete('${KEY}')`])
    assert.match(JSON.stringify(await execute(callOf(code))), 'reserved for a timer')
  assert.equal([...values], before)
  const { undeclaredKey } = await machine.apply(callOf(settingOf(), []), positionAt(1), () => undefined)
  assert.is(undeclaredKey, KEY)
})

test('invalid settings throw an error that names the rule', async () => {
  const keys = (count: number) => `Array.from({ length: ${count} }, (_, i) => 'k' + i)`
  for (const [args, message] of [
    [`'', { atMs: 1 }`, '1 to 116 bytes'],
    [`'x'.repeat(117), { atMs: 1 }`, '1 to 116 bytes'],
    ['7, { atMs: 1 }', 'must be a string'],
    [`'t', 100`, '{ atMs, deps, value }, not 100'],
    [`'t'`, '{ atMs, deps, value }'],
    [`'t', { atMs: 1.5 }`, 'whole number of milliseconds since 1970, not 1.5'],
    [`'t', { atMs: -1 }`, 'not -1'],
    [`'t', { atMs: NaN }`, 'NaN'],
    [`'t', { atMs: 1, keys: [] }`, 'not "keys"'],
    [`'t', { atMs: 1, deps: 'a' }`, 'a list of keys'],
    [`'t', { atMs: 1, deps: ['musig:epoch'] }`, 'not "musig:epoch"'],
    [`'t', { atMs: 1, deps: ['\\ufeffa'] }`, 'each key'],
    [`'t', { atMs: 1, deps: ['e\\u0301'] }`, 'each key'],
    [`'t', { atMs: 1, deps: ${keys(64)} }`, 'at most 63 keys, not 64'],
    [`'t', { atMs: 1, value: 'x'.repeat(4095) }`, 'more than 4096 bytes'],
  ] as const) {
    assert.not((await execute(callOf(`state.setTimer(${args})`))).ok, args)
    assert.match(lastError, message)
  }
  await execute(callOf(settingOf()), null)
  assert.match(lastError, 'time bound')
  await execute(
    callOf(`state.setTimer('t', { atMs: 0, deps: [...${keys(63)}, 'k0', '${KEY}'], value: 'x'.repeat(4094) })`),
  )
  assert.is(timerIn(KEY, values.get(KEY))?.deps.length, 63)
})

test('timers are listed past the queries of the application', async () => {
  assert.equal(await machine.keysOf('musig:timer:*'), { prefix: 'musig:timer:', limit: 1001 })
  const page = await machine.query('musig:timer:*', [[KEY, '{"atMs":1}']])
  assert.equal(page, { entries: [{ key: KEY, value: { atMs: 1 } }], next: null })
})

test('a migration keeps timers, and can add only valid ones', async () => {
  assert.equal(await machine.migrate(KEY, '{"atMs":1}'), [[KEY, '{"atMs":1}']])
  assert.equal(await machine.migrate('a', `"[['${KEY}', { atMs: 2 }]]"`), [[KEY, '{"atMs":2}']])
  assert.throws(() => machine.migrate('a', `"[['${KEY}', { at: 2 }]]"`), /the timer “t” is invalid/)
})

test('migrateTimer rewrites, renames or cancels a timer, and cannot lose one by accident', async () => {
  const source = `${APPLY}\nexport const migrateTimer = (timer) => eval(timer.value)`
  const migrating = await load(source)
  const migrate = (code: string, functions = migrating) =>
    functions.migrate(KEY, JSON.stringify({ atMs: 1, value: code }))
  assert.equal(migrate('({ ...timer, deps: ["b", "a"], value: 2 })'), [[KEY, '{"atMs":1,"deps":["a","b"],"value":2}']])
  assert.equal(migrate('({ name: "t2", atMs: 3 })'), [[`${KEY}2`, '{"atMs":3,"deps":[],"value":null}']])
  assert.equal(migrate('null'), [])
  assert.throws(() => migrate('undefined'), /or null to cancel it/)
  for (const code of ['[]', 'false', '({ ...timer, atMs: -1 })']) assert.throws(() => migrate(code), /“t” is invalid/)
  assert.equal(migrating.migrate('other', '1'), [['other', '1']])
  assert.is(migrate('null', await load(source, QUICKJS3_RULES)), undefined)
})

test('a version without a handler sets no timer, and keeps the pending ones', async () => {
  const plain = await load(APPLY)
  await set()
  assert.equal(await execute(FIRING, 100, plain), VOID)
  assert.ok(values.has(KEY))
  await execute(callOf(settingOf()), 100, plain)
  assert.match(lastError, 'must export the function onTimer')
})

test('an earlier engine reserves neither keys nor payloads', async () => {
  const earlier = await load(SOURCE, SYNCHRONOUS_RULES)
  const code = `state.set('${KEY}', { atMs: 1, deps: ['count'] }); typeof state.setTimer`
  assert.equal(await execute(callOf(code), 100, earlier), { ok: true, result: 'undefined' })
  assert.equal(await execute(FIRING, 100, earlier), { ok: false, reason: 'unsigned' })
})

test('a node refuses a client’s firing even without `check`, but not under an earlier engine', async () => {
  const file = `${newFolder()}/machine.mjs`
  writeFileSync(file, `import 'musig:sandbox'\n${APPLY}\nexport function onTimer() {}`)
  const [code, store] = [await readMachineCode(await machineFileName(file), file), await openValues()]
  for (const version of [QUICKJS3_RULES, SYNCHRONOUS_RULES]) {
    const runtime = await startPooled({ ...code, version }, { values: store })
    const [ordinary, firing] = await runtime.check([callOf('1'), FIRING], OWN_WORK).finally(() => runtime.stop())
    assert.is(ordinary, undefined)
    assert.is(/only the signers submit/.test(`${firing}`), version === QUICKJS3_RULES)
  }
  await store.close()
})

test('a module has timers in memory too', () => {
  const imported = inMemory({
    apply: (_, state: StateWithTimers) => ({ ok: true, result: state.setTimer('t', { atMs: 5, deps: ['count'] }) }),
    onTimer: ({ name }) => ({ ok: true, result: name }),
  })
  imported.apply(callOf(''), positionAt(1))
  assert.equal(imported.apply(FIRING, positionAt(5)), { ok: true, result: 't' })
})

test.run()
