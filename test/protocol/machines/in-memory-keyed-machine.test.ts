/** The rules of keyed state machines, seen through the in-memory adapter. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { fromUtf8, utf8 } from '../../../src/lib/base/bytes.js'
import { canonicalJson, type Json } from '../../../src/lib/base/canonical-json.js'
import { guardKeyedMachine } from '../../../src/lib/protocol/machines/guard-keyed-machine.js'
import { InMemoryKeyedMachine } from '../../../src/lib/protocol/machines/in-memory-keyed-machine.js'
import { digestOfEntries } from '../../../src/lib/protocol/machines/keyed-state-digest.js'
import type { KeyedState, KeyedStateMachine } from '../../../src/lib/protocol/machines/keyed-state-machine.js'
import { encodeEntries } from '../../../src/lib/protocol/machines/keyed-state-snapshot.js'
import type { Receipt } from '../../../src/lib/protocol/machines/state-machine.js'
import { MAX_VALUE_BYTES, toStoredText } from '../../../src/lib/protocol/machines/stored-values.js'
import type { Transaction } from '../../../src/lib/protocol/model/transaction.js'

const OK: Receipt = { ok: true, result: null }
const FAILED: Receipt = { ok: false, reason: 'the state machine failed' }

function on(...deps: string[]): Transaction {
  return { deps, payload: utf8('x'), client: null, nonce: Uint8Array.of(1), expiry: null, signature: null }
}

/** Starts a state machine with some values, and records the calls that fail. */
function start(functions: Partial<KeyedStateMachine>, values: Record<string, Json> = {}) {
  const failures: string[] = []
  const application = guardKeyedMachine({ apply: () => OK, ...functions }, (call) => failures.push(call))
  const machine = new InMemoryKeyedMachine(application)
  machine.replaceEntries(Object.entries(values).map(([key, value]) => [key, canonicalJson(value)]))
  return { machine, application, failures }
}

/** Runs one transaction on the keys `a` to `e`, in a state in which `a` is 1. */
function run(apply: (state: KeyedState) => unknown) {
  const { machine, failures } = start({ apply: (_, state) => apply(state) as Receipt }, { a: 1, other: 2 })
  const receipt = machine.apply(on('a', 'b', 'c', 'd', 'e'))
  return { receipt, failures, values: Object.fromEntries(machine.entries()) }
}

const UNCHANGED = { a: '1', other: '2' }

test('a transaction reads its own writes, and values are copies', () => {
  const { receipt, values } = run(({ get, set, delete: remove }) => {
    const value = { z: [1], b: undefined, a: 'é' }
    set('b', value as unknown as Json)
    value.z.push(2)
    ;(get('b') as { z: number[] }).z.push(3)
    set('c', 1)
    set('c', null)
    remove('a')
    return { ok: true, result: [get('a') ?? 'none', get('b')] }
  })
  assert.equal(receipt, { ok: true, result: ['none', { a: 'é', z: [1] }] })
  assert.equal(values, { b: '{"a":"é","z":[1]}', other: '2' })
})

test('a transaction that fails, throws or returns no receipt changes nothing', () => {
  const endings: [() => unknown, Receipt, string[]][] = [
    [() => ({ ok: false, reason: 'no' }), { ok: false, reason: 'no' }, []],
    [() => JSON.parse('{'), FAILED, ['apply']],
    [() => undefined, FAILED, ['apply']],
    [() => Promise.reject(new Error('later')), FAILED, ['apply']],
  ]
  for (const [end, receipt, failures] of endings) {
    const result = run((state) => {
      state.set('a', 5)
      return end()
    })
    assert.equal(result, { receipt, failures, values: UNCHANGED })
  }
})

test('an undeclared key or a large value fails the transaction even if the error is caught', () => {
  const undeclared = 'the transaction uses the key “other”, which is not among its dependency keys'
  const large = 'x'.repeat(MAX_VALUE_BYTES - 2)
  const uses: [(state: KeyedState) => unknown, string][] = [
    [(state) => state.get('other'), undeclared],
    [(state) => state.set('other', 1), undeclared],
    [(state) => state.delete('other'), undeclared],
    [(state) => state.get('\ud800'), 'the transaction uses an invalid key, which is not among its dependency keys'],
    [(state) => state.set('b', `${large.slice(1)}é`), 'the value of “b” would have more than 1048576 bytes'],
    [(state) => [...'bcde'].map((key) => state.set(key, large)), 'the transaction would write more than 4194304 bytes'],
  ]
  for (const [use, reason] of uses) {
    const result = run((state) => {
      state.set('a', 5)
      try {
        use(state)
      } catch {}
      return OK
    })
    assert.equal(result, { receipt: { ok: false, reason }, failures: [], values: UNCHANGED })
  }
  assert.equal(run((state) => ({ ok: true, result: [...'bcde'].map((key) => state.set(key, large)) })).receipt.ok, true)
})

test('values that JSON would change are errors, and all others become canonical', () => {
  const cycle: unknown[] = []
  cycle.push(cycle)
  for (const value of [undefined, NaN, [Infinity], 1n, new Map(), new Date(0), utf8('a'), [undefined], '\ud800', cycle])
    assert.throws(() => toStoredText(value), /a stored value must be JSON/)
  const value = JSON.parse('{"b":[-0,1e21,0.5,"\\n😀"],"10":null,"9":true,"__proto__":{"y":1,"x":{}}}')
  assert.is(toStoredText(value), canonicalJson(value))
})

test('check runs before apply, and neither can modify the transaction or see the time', () => {
  const seen: unknown[] = []
  const { machine, failures } = start({
    check({ deps, payload }) {
      payload.fill(0)
      if (deps.includes('throws')) throw new Error('engine text')
      return deps.includes('bad') ? 'bad key' : undefined
    },
    apply(transaction, state, position) {
      seen.push(fromUtf8(transaction.payload), [...position.heights], position.time)
      transaction.deps.push('b')
      return { ok: true, result: state.get('b') }
    },
  })
  assert.equal(machine.apply(on('bad')), { ok: false, reason: 'bad key' })
  assert.equal(machine.apply(on('throws')), { ok: false, reason: 'the state machine fails on it' })
  const heights = new Map(Object.entries({ a: 3, b: 4 }))
  assert.is(machine.apply(on('a'), { batchId: '', txId: '', index: 0, heights, time: 9 }).ok, false)
  assert.equal([seen, failures], [['x', [['a', 3]], undefined], ['check']])
})

test('the default queries read a key, or list a prefix in pages in UTF-8 order', () => {
  const numbered = Array.from({ length: 1000 }, (_, i) => `k:${String(i).padStart(4, '0')}`)
  const keys = ['k:', ...numbered, 'k:\uffee', 'k:😀']
  const { machine } = start({}, { ...Object.fromEntries(keys.toReversed().map((key) => [key, 0])), j: [1], l: 2 })
  assert.equal([machine.query('j'), machine.query('k'), machine.query('')], [[1], undefined, undefined])
  assert.equal([machine.keysOf('j'), machine.keysOf('k:*')], [['j'], undefined])
  type Page = { entries: { key: string }[]; next: string }
  const first = machine.query('k:*') as Page
  const second = machine.query(first.next) as Page
  assert.equal([first.next, second.next], ['k:*,k:0998', null])
  assert.equal(
    [...first.entries, ...second.entries].map(({ key }) => key),
    keys,
  )
  const large = 'x'.repeat(600_000)
  assert.is((start({}, { a: large, b: large, c: 1 }).machine.query('*') as Page).next, '*,b')
})

test('query answers the paths that keysOf claims, and a failure is an error', () => {
  const reads: Record<string, unknown> = {
    pair: ['b', 'none', 'a', 'b'],
    top: { prefix: '', after: 'a', limit: 1 },
    throws: [],
    invalid: { prefix: '', limit: 10_001 },
  }
  const keysOf = (path: string) => reads[path] as string[] | undefined
  const query: KeyedStateMachine['query'] = (path, values) => (path === 'throws' ? JSON.parse('{') : [...values.keys()])
  const values = { a: 1, b: 2, c: 3 }
  const { machine, failures } = start({ keysOf, query }, values)
  assert.equal(
    ['pair', 'top', 'c'].map((path) => machine.query(path)),
    [['b', 'a'], ['b'], 3],
  )
  for (const path of ['throws', 'invalid']) assert.throws(() => machine.query(path), /failed in a query/)
  assert.equal(failures, ['query', 'query'])
  assert.equal(start({ query }, values).machine.query('*'), ['a', 'b', 'c'])
  assert.equal(start({ keysOf }, values).machine.query('pair'), { b: 2, a: 1 })
  const large = Object.fromEntries(Array.from({ length: 17 }, (_, i) => [`k${i}`, 'x'.repeat(MAX_VALUE_BYTES - 2)]))
  assert.throws(() => start({ query }, large).machine.query('*'), /reads more than 16777216 bytes/)
})

test('the digest follows the writes, and only a valid snapshot is restored', () => {
  const apply: KeyedStateMachine['apply'] = (_, state) => {
    state.delete('a')
    state.set('b', 7)
    return OK
  }
  const { machine } = start({ apply }, { a: 1, b: 2 })
  machine.digest()
  machine.apply(on('a', 'b'))
  assert.equal(machine.digest(), digestOfEntries([['b', '7']]))
  const copy = start({}, { c: 1 }).machine
  copy.restore(machine.snapshot())
  for (const text of ['{"b":1,"a":2}', 'null', '1.0', '{'])
    assert.throws(() => copy.restore(encodeEntries([['a', text]])), /the state is invalid/)
  assert.equal(copy.digest(), machine.digest())
})

test('the entries of a migration are validated', () => {
  const migrated = (entries: unknown) => start({ migrate: () => entries as [] }).application.migrate?.('a', '1')
  assert.equal(migrated(Object.entries({ x: { b: 1, a: 2 }, y: null })), [['x', '{"a":2,"b":1}']])
  for (const entries of [undefined, ['ab', 1], [['', 1]], [['e\u0301', 1]], [['a', NaN]]])
    assert.throws(
      () => migrated(entries),
      (error: unknown) => error instanceof TypeError,
    )
})

test.run()
