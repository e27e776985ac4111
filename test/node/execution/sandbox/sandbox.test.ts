// runs in CI
import { createHash } from 'node:crypto'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { utf8 } from '../../../../src/lib/base/bytes.js'
import { keyedFunctionsOf } from '../../../../src/lib/node/execution/keyed/keyed-functions.js'
import {
  DIRTY_MAP,
  MemoryImage,
  PAGE_BITS,
  PAGE_OVERHANG,
} from '../../../../src/lib/node/execution/sandbox/memory-image.js'
import { PRELUDES } from '../../../../src/lib/node/execution/sandbox/prelude.js'
import { buildOf, meteredBuild } from '../../../../src/lib/node/execution/sandbox/quickjs-build.js'
import type { Sandbox } from '../../../../src/lib/node/execution/sandbox/sandbox.js'
import type { MachineHost } from '../../../../src/lib/node/execution/threads/machine-host.js'
import { guardKeyedMachine } from '../../../../src/lib/protocol/machines/guard-keyed-machine.js'
import { type KeyedApplication, readEntries } from '../../../../src/lib/protocol/machines/keyed-application.js'
import type { KeyedStateMachine } from '../../../../src/lib/protocol/machines/keyed-state-machine.js'
import {
  engineOf,
  PORTABLE_RULES,
  QUICKJS3_RULES,
  QUICKJS4_RULES,
  SYNCHRONOUS_RULES,
} from '../../../../src/lib/protocol/machines/state-machine-versions.js'
import { loadSandbox } from './load-sandbox.js'
import { RUNAWAYS } from './runaways.js'

/** Each function evaluates the code that it is given. */
const SOURCE = `let calls = await 0
export function apply(transaction, state, position) {
  let receipt
  const result = eval(new TextDecoder().decode(transaction.payload))
  return receipt === undefined ? { ok: true, result } : receipt
}
export const check = ({ deps }) => (deps[0] === 'check' ? eval(deps[1]) : undefined)
export const keysOf = (path) => (path.startsWith('keys:') ? eval(path) : ['a'])
export const query = (path, values) => eval(path)
export const migrate = (key, value) => eval(value)
export function* migrateSnapshot(bytes) { for (const byte of bytes) yield ['k' + byte, [byte]] }`
const POSITION = {
  batchId: 'b',
  index: 2,
  heights: new Map([
    ['a', 7],
    ['é\0😀', 2 ** 40],
  ]),
  txId: 't',
}
const TIMED = { ...POSITION, timeMs: 1_720_000_000_123 }

const BUDGETS = 'steps=20000000&memoryMiB=4&stackKiB=128'

const printed: string[] = []
const errors: Error[] = []
const guard = (exports: object) =>
  guardKeyedMachine(exports as KeyedStateMachine, (_, error) => errors.push(error as Error))
const digestOf = (data: string | Uint8Array) => createHash('sha256').update(data).digest('hex').slice(0, 32)

function load(source: string, budgets = BUDGETS, version = QUICKJS4_RULES): Sandbox {
  return loadSandbox(source, { budgets, version, print: (text) => void printed.push(text) })
}

/** The memory of each engine, which it shows to nobody. */
const memories: Uint8Array[] = []
const wasm = Reflect.get(globalThis, 'WebAssembly')
wasm.Memory = new Proxy(wasm.Memory, {
  construct(Memory, [pages]) {
    const memory = new Memory(pages)
    memories.push(new Uint8Array(memory.buffer))
    return memory
  },
})
const sandbox = load(SOURCE)
const inside = guard(sandbox.exports)

function transactionOf(code: string, deps = [...POSITION.heights.keys()]) {
  return { deps, payload: utf8(code), client: Uint8Array.of(1), nonce: new Uint8Array(), expiry: null, signature: null }
}

function apply(code: string, application = inside, position: typeof POSITION = TIMED) {
  const { receipt, writes } = application.apply(transactionOf(code), position, (key) =>
    key === 'a' ? '{"n":1.5}' : undefined,
  )
  return { receipt, writes: [...writes] }
}

function resultOf(code: string): unknown {
  const { receipt } = apply(code)
  return receipt.ok ? receipt.result : receipt.reason
}

const query = (path: string, application = inside) => readEntries(application.startQuery(path), [['a', '[1]']])

const VALUES = [
  ...['0', '-0', '2 ** 31', '1e21', '0.1', 'NaN', '1n', 'null', 'undefined', 'true', '() => 1', 'Symbol()'],
  ...["''", "'!'", "'é\\0😀'", "'\\ud800'", "'x'.repeat(9000) + 'y'.repeat(9000)", '[undefined]', '[, 1]', '[1 / 0]'],
  ...['{ z: 1, a: [{}], 2: undefined }', 'new Date(0)', '[new Map()]', 'new Uint8Array(1)', 'Object(1)'],
  ...['{ a: { toJSON: (name) => name } }', 'new (class { x = 1 })()', 'JSON.parse(\'{"__proto__":1}\')'],
  ...['Promise.resolve(1)', "JSON.parse('['.repeat(101) + ']'.repeat(101))", "[['k', 1], ['l', null]]"],
  ...[
    "{ ok: false, reason: 'no' }",
    '{ ok: true }',
    '{ ok: 1 }',
    "{ prefix: 'a', limit: 2 }",
    "['a', 'b']",
    "{ prefix: '', limit: NaN }",
  ],
]
/** Values at the edge of what the host of `quickjs3` reads by itself. */
const UNUSUAL_VALUES = [
  ...['Object.freeze([1, Object.freeze({ b: -0, a: -1.5e-300 })])', 'Object.freeze([1, , 2])', 'Array(2)'],
  ...['{ get a() { return 1 } }', 'Object.defineProperty([0], 0, { get: () => 1 })', 'new Proxy({ a: 1 }, {})'],
  ...["Object.defineProperty({ [Symbol('s')]: 1 }, 'hidden', { value: 1 })", '{ __proto__: null, a: 1 }'],
  ...['((o) => (delete o.b, o))({ c: 1, b: 2, a: 3 })', '{ b: 1, 10: 1, 9: 1, 4294967294: 1, "": 1, "€\\n": 1 }'],
  ...['new (class { #x = 1; y = 2; toJSON() { return this.#x } })()', 'new (class { #x = 1; y = 2 })()'],
  ...['Object.assign([1], { toJSON: () => 2 })', '{ __proto__: new Proxy({}, { get: () => () => 1 }) }'],
  ...["{ __proto__: { [Symbol.toStringTag]: 'Money' } }", '[{ *[Symbol.iterator]() {} }]', "{ '\\ud800': 1 }"],
  ...["['x'.repeat(9000).concat('\\ud83d') + '\\ude00'.padEnd(9000)]", '((a) => (a.push(a), a))([])'],
  "JSON.parse('['.repeat(100) + ']'.repeat(100))",
]
const usesOf = (value: string) => [`(${value})`, `receipt = ${value}`, `state.set('a', ${value}); state.get('a')`]
const HOST_WORK = [
  ...UNUSUAL_VALUES.flatMap(usesOf),
  `JSON.parse('{"new name":[1e999,-0,2147483648],"1":{},"new name":[[],null,"é€"]}')`,
  "try { JSON.parse('{') } catch (error) { error.name }",
  'Array.from({ length: 700 }, (_, i) => (i * i) % 101).sort((a, b) => (a >> 3 > b >> 3 ? -1 : 1))',
]
const PROGRAMS = [
  ...VALUES.flatMap(usesOf),
  'transaction.deps.push(1); transaction.expiry = 5; [{ ...transaction }, position, [...position.heights]]',
  "const { get, set } = state; get('a').n++; set(transaction.deps[1], get('a')); state.delete('a'); [get('a')]",
  ...["get('x')", 'get(1)', "set('x', NaN)", "delete(['a'])"].map((use) => `try { state.${use} } catch {}`),
  "try { state.set('a', '\\ud800') } catch (error) { error.message }",
  "state.set('a', 1); throw Object.create(null)",
  "[...new TextEncoder().encode('é\\0😀\\ud800')]",
  '[{}, { ignoreBOM: true }].map((o) => new TextDecoder("utf8", o).decode(Uint8Array.of(239, 187, 191, 0, 240, 159, 255, 237, 160, 128)))',
  "new TextDecoder('utf-8', { fatal: true }).decode(Uint8Array.of(255))",
  'new TextDecoder().decode(new DataView(Uint8Array.of(65, 66, 67).buffer, 1, 1))',
  ...["btoa('é\\0')", "btoa('€')", "atob(' 6Q A=')", "atob('6QA')", "atob('6')", "atob('6Q-_')"],
]

test('a module gives the same results inside the sandbox as outside', async () => {
  const outside = guard(await import(`data:text/javascript,${encodeURIComponent(SOURCE)}`))
  function compare(what: string, call: (application: KeyedApplication) => unknown): void {
    const [actual, expected] = [inside, outside].map((application) => {
      try {
        return JSON.stringify(call(application))
      } catch {
        return 'throws'
      }
    })
    assert.is(actual, expected, what)
  }
  for (const code of [...PROGRAMS, ...HOST_WORK]) compare(code, (application) => apply(code, application))
  compare('no time', (application) => apply('Object.keys(position)', application, POSITION))
  compare('values', (application) => query('[...values]', application))
  compare('snapshot', (application) => [...(application.migrateSnapshot?.(Uint8Array.of(1, 2)) ?? [])])
  for (const code of [...VALUES, ...UNUSUAL_VALUES].map((value) => `(${value})`)) {
    compare(`check ${code}`, (application) => application.check(transactionOf('', ['check', code])))
    compare(`keysOf ${code}`, (application) => application.keysOf(`keys:${code}`))
    compare(`query ${code}`, (application) => query(code, application))
    compare(`migrate ${code}`, (application) => application.migrate?.('a', JSON.stringify(code)))
  }
})

const EXCESSES = [
  ...Object.values(RUNAWAYS),
  ['Array.prototype.indexOf.call({ length: 2 ** 53 }, 1)', 'steps'],
  ['for (const bytes = new Uint8Array(3e6); ; ) bytes.copyWithin(1, 0)', 'steps'],
  ['for (const bytes = new Uint8Array(1e5); ; ) sha256(bytes)', 'steps'],
  ['for (;;) console.log()', 'steps'],
  ['(7n ** 300000n).toString()', 'steps'],
  ['for (const all = []; ; ) all.push(new ArrayBuffer(1e5))', 'MiB of memory'],
  ["JSON.parse('['.repeat(1e4))", 'KiB of stack'],
  ["eval('!'.repeat(1e4))", 'KiB of stack'],
] as const

test('an exceeded budget fails the call, whatever the code catches', () => {
  for (const [runaway, unit] of EXCESSES) {
    const [code, reason] = [`try { ${runaway} } catch {}`, new RegExp(`exceeded its budget of \\d+ ${unit}$`)]
    const { receipt, writes } = apply(`state.set('a', 1); ${code}`)
    assert.match(receipt.ok ? 'ok' : receipt.reason, reason, runaway)
    assert.equal(writes, [])
    assert.match(inside.check(transactionOf('', ['check', code])) ?? '', reason)
    // The error of a query is in no receipt, so advice may follow.
    assert.throws(() => query(code), new RegExp(`exceeded its budget of \\d+ ${unit}($| with the 1 value)`))
  }
})

test('no byte of memory outlives a call', () => {
  const [fresh, probe] = [guard(load(SOURCE).exports), '[++calls, typeof leak, typeof [].leak]']
  assert.equal(apply(probe, fresh).receipt, { ok: true, result: [1, 'undefined', 'undefined'] })
  const expected = Buffer.from(memories.at(-1) ?? [])
  const leaks = [
    'globalThis.leak = Array.prototype.leak = 1',
    'void Promise.resolve().then(() => calls++)',
    'void Promise.reject(1)',
    CYCLES,
    ...HOST_WORK.slice(-3),
  ]
  for (const code of [...leaks, 'new Uint8Array(1e5).toHex().length', ...EXCESSES.map(([runaway]) => runaway)]) {
    apply(code)
    apply(probe)
    assert.ok(memories[0] && expected.equals(memories[0]), code)
  }
})

test('a field name with an escape does not depend on earlier calls', () => {
  for (const name of ['\\', '\n', '"']) {
    const text = JSON.stringify({ '': 0, [name]: 1 })
    const { receipt, writes } = apply(`state.set('a', ${text}); state.get('a')`)
    assert.equal([JSON.stringify(receipt), writes], [`{"ok":true,"result":${text}}`, [['a', text]]])
  }
})

test('a stray write that erases a mark is undone as well', () => {
  const memory = Buffer.alloc(1024 * 1024)
  const image = new MemoryImage(memory)
  image.save()
  for (const [address, byte] of [
    [5, 9],
    [DIRTY_MAP, 0],
  ] as const) {
    memory[address] = byte
    image.mark(address, 1)
  }
  image.restore()
  assert.ok(memory.equals(Buffer.alloc(memory.length)))
})

test('every write is undone, whatever the gaps between the marks and wherever the image ends', () => {
  const pageBytes = 1 << PAGE_BITS
  const memory = Buffer.alloc(1024 * pageBytes)
  const image = new MemoryImage(memory)
  for (let address = 200 * pageBytes; address < 600 * pageBytes; address++) memory[address] = address % 251
  image.mark(200 * pageBytes, 400 * pageBytes)
  image.save()
  const saved = Buffer.from(memory)
  for (const first of [190, 590, 1000])
    for (let step = 1; step <= 6; step++) {
      for (let page = first + 23; page >= first; page -= step) {
        const end = Math.min((page + 1) * pageBytes + PAGE_OVERHANG, memory.length)
        memory.fill(255, page * pageBytes, end)
        image.mark(page * pageBytes, 1)
      }
      image.restore()
      assert.ok(memory.equals(saved), `one of ${step} pages from page ${first} on`)
    }
})

test('the clock gives the time of the transaction in UTC, and nothing else of the host shows', () => {
  process.env.TZ = 'Asia/Kathmandu'
  assert.equal(resultOf('[Date.now(), Date(), +new Date(1970, 0, 2)]'), [
    TIMED.timeMs,
    'Wed Jul 03 2024 09:46:40 GMT+0000 (Coordinated Universal Time)',
    86_400_000,
  ])
  assert.throws(() => query('Date.now()'), /works only in apply/)
  assert.throws(() => inside.migrate?.('a', '"[[key, Date.now()]]"'), /works only in apply/)
  assert.throws(() => query('Math.random()'), /put one into the transaction/)
  const names = ['process', 'require', 'fetch', 'performance', 'setTimeout', 'crypto', 'std', 'os', 'host']
  assert.equal(
    resultOf(`${JSON.stringify(names)}.filter((name) => name in state.get.constructor('return this')())`),
    [],
  )
})

test('hex, base64, SHA-256 and logging', () => {
  assert.is(resultOf("sha256('é').toHex().slice(0, 32)"), digestOf('é'))
  assert.is(resultOf("Uint8Array.fromHex('00FBff').subarray(1).toBase64()"), '+/8=')
  assert.is(resultOf("Uint8Array.fromBase64('+/8').toBase64({ alphabet: 'base64url', omitPadding: true })"), '-_8')
  for (const text of ['0', '0g']) assert.throws(() => query(`Uint8Array.fromHex('${text}')`), /not valid hex/)
  apply("console.log('a', { b: [1n, new Set([2])] })")
  assert.is(printed.at(-1), 'a {"b":["1n",[2]]}\n')
})

test('an exception and an exceeded budget name the line', () => {
  for (const code of ['null.x', 'for (;;);']) {
    apply(code)
    assert.match(
      errors.at(-1)?.stack ?? '',
      /^(TypeError: cannot read|Error: .* steps).*at apply \(application\.js:5:\d+\)$/s,
    )
  }
})

test('a module whose top level fails does not load', () => {
  for (const [source, message] of [
    ['let a = )', /unexpected token/],
    ["await 0; throw new Error('late')", /^late$/],
    ['await new Promise(() => {})', /never settles/],
    ['new Uint8Array(5e6)', /4 MiB of memory/],
  ] as const)
    assert.throws(() => load(source), message)
})

test('a host whose own stack is too small aborts', () => {
  const { query } = load(SOURCE, 'stackKiB=4096').exports as Required<KeyedStateMachine>
  assert.throws(() => query("eval('!'.repeat(1e5))", new Map()), /^aborted: RangeError/)
})

const FLOATS = '[...new Uint8Array(Float32Array.of(0 / 0, Math.sqrt(-1)).buffer), Math.sin(1e22), 1.1 ** 0.3]'
const CYCLES = 'for (let i = 0; i < 99; i++) { const a = [sha256(""), new ArrayBuffer(1e5)]; a.push(a) }'

// Stored histories depend on these values. A change needs a new engine beside these.
for (const [version, more, digests] of [
  [
    PORTABLE_RULES,
    [],
    '915da263e9cf9ed734a738456f8d9c98 c3444aa4d7f7e71ac66c7ea02c3bd40c 73b324dbeecf67bdaf379d21828a8556',
  ],
  [
    SYNCHRONOUS_RULES,
    [CYCLES, 'void Promise.reject(1)', 'void Promise.resolve().then()'],
    '55143471d8399d3d27229c26ab6f88e3 e7e1bc7e0e60dc1866dd8961a85cf2e4 ddfe532a4ffec47fc3382717966d8bc5',
  ],
  [
    QUICKJS3_RULES,
    [CYCLES, 'void Promise.reject(1)', ...HOST_WORK],
    'b06d2d8d28d499a6151e045fca57bebf edf19682d04af35f590c68c32f006d69 14ae829324884a50ef8142608d0c583f',
  ],
  [
    QUICKJS4_RULES,
    [CYCLES, ...HOST_WORK, 'state.grant("all", "a:", { prefix: true })', 'state.revoke(new Uint8Array(32), "a")'],
    'b06d2d8d28d499a6151e045fca57bebf 5e64ca623cd5d9491b2bc38c4733ff9e 12a82fc3d091455b139dd6924e30674f',
  ],
] as const)
  test(`the engine ${engineOf(version)} never changes`, () => {
    const [engine, loaded] = [engineOf(version), load(SOURCE, BUDGETS, version)]
    const programs = [...PROGRAMS, FLOATS, ...EXCESSES.map(([code]) => code), ...more]
    const costs = programs.map((code) => [apply(code, guard(loaded.exports)), loaded.usage()])
    assert.is([meteredBuild(buildOf(engine)), PRELUDES[engine], JSON.stringify(costs)].map(digestOf).join(' '), digests)
  })

test('a receipt of more than 64 KiB fails its transaction', async () => {
  const host = { code: sandbox, version: 5, begin() {}, failed() {} }
  const functions = (await keyedFunctionsOf(host as unknown as MachineHost)) as unknown as KeyedApplication
  const isOk = (length: number) =>
    functions.apply(transactionOf(`'x'.repeat(${length})`), TIMED, () => undefined).receipt.ok
  const room = 65_536 - '{"ok":true,"result":""}'.length
  assert.equal([isOk(room), isOk(room + 1)], [true, false])
})

test.run()
