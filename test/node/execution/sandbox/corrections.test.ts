// runs in CI
/** What `quickjs2` corrects, beyond the generated expressions. `quickjs1` must keep each fault. */
import { buildSync } from 'esbuild'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { PORTABLE_RULES } from '../../../../src/lib/protocol/machines/state-machine-versions.js'
import { evaluator } from './load-sandbox.js'
import { FINISHED, UNFINISHED } from './unfinished-calls.js'

const STATE = 'const state = new Map()'
const evaluate = evaluator(STATE, { budgets: 'memoryMiB=4' })
const inOldEngine = evaluator(STATE, { budgets: 'memoryMiB=4', version: PORTABLE_RULES })

test('the known wrong results are corrected', () => {
  for (const code of [
    '[-100n < -5e9, -(10n ** 15n) < -5e9, -0.5 > -1n]',
    'String(BigInt.asUintN(64, 10n ** 19n))',
    "({ ...'ab', ...('c'.repeat(600) + 'd'.repeat(600)) })",
    'Array.from({ length: 300 }, (_, i) => String(2 ** (i - 150)))',
    'String(Math.acosh(-94549.03381999365))',
    "['b', 'A', 'a', 'B', '_', '1'].sort((a, b) => a.localeCompare(b))",
    '((bytes) => (new Uint16Array(bytes.buffer).set(bytes.subarray(0, 2)), [...bytes]))(Uint8Array.of(1, 2, 3, 4))',
    "JSON.stringify([1], null, ' '.repeat(9000) + '-'.repeat(600))",
    'typeof new WeakRef({}).deref()',
    '((fs) => { for (let i = 0; i < 3; i++) { fs.push(() => i); continue } return fs.map((f) => f()) })([])',
    '((fs) => { for (const i of [1, 2]) try { const j = i; fs.push(() => j); throw i } catch {} return fs.map((f) => f()) })([])',
  ]) {
    const expected = new Function(`return ${code}`)()
    assert.equal(evaluate(code), expected, code)
    assert.not.equal(inOldEngine(code), expected, code)
  }
})

test('a generator can end at a yield in the head of a loop', () => {
  const code =
    'function* g() { try { for (const _ of yield); } finally { yield 1 } } const i = g(); i.next(); i.return().value'
  assert.is(evaluate(code), 1)
  assert.throws(() => inOldEngine(code), /stack underflow/)
})

test('a call that leaves a job or an unhandled rejection fails', () => {
  for (const code of UNFINISHED) {
    assert.throws(() => evaluate(`${code}, 1`), undefined, code)
    assert.is(inOldEngine(`${code}, 1`), 1)
  }
  assert.throws(() => evaluate(`${UNFINISHED[0]}`), /asynchronous work unfinished/)
  assert.throws(() => evaluate(`${UNFINISHED[1]}, 1`), /^not allowed$/)
  for (const code of FINISHED) assert.is(evaluate(`${code}, 1`), 1)
})

test('a module does not load if its top level leaves an unhandled rejection', () => {
  const handled = 'const early = Promise.reject(1); await 0; await early.catch(() => {}); early.catch(() => {});'
  assert.is(evaluator(`${handled} new Promise(() => {}).then()`)('1'), 1)
  const forgotten = `${handled} const table = {}; (async () => { await 0; table.limit = null.limit })()`
  assert.throws(() => evaluator(forgotten), /rejected promise without a handler/)
  assert.equal(evaluator(forgotten, { version: PORTABLE_RULES })('table'), {})
})

test('the added globals treat unusual objects as Node does', () => {
  for (const code of [
    '[...structuredClone(new (class extends Map { [Symbol.iterator]() { return this.values() } })([[1, [2, 3]]]))]',
    '[...structuredClone(new (class extends Set { *[Symbol.iterator]() {} })([1]))]',
    'Object.keys(structuredClone({ get a() { delete this.b }, b: 1 }))',
    "((keys) => { const [first] = keys; return [first, ...keys] })(new URLSearchParams('a&b').keys())",
  ])
    assert.equal(evaluate(code), new Function(`return ${code}`)(), code)
})

test('garbage with cycles does not exhaust the memory budget', () => {
  for (const [rounds, content] of [
    [200, 'new ArrayBuffer(1e5)'],
    [60, 'text.slice(1)'],
    [60, 'new TextEncoder().encode(text)'],
    [40, 'list.slice()'],
  ] as const) {
    const code = `const [kept, text, list] = [new ArrayBuffer(2e6), 'x'.repeat(5e4), Array(1e4).fill(0)]
      for (let i = 0; i < ${rounds}; i++) { const cycle = [${content}]; cycle.push(cycle) } 1`
    assert.is(evaluate(code), 1, content)
    assert.throws(() => inOldEngine(code), /MiB of memory/, content)
  }
})

test('a function that cannot be faithful throws', () => {
  for (const code of [
    "'a'.localeCompare('b', 'sv')",
    "'a2'.localeCompare('a10', undefined, { numeric: true })",
    "'é'.localeCompare('f')",
    "'I'.toLocaleLowerCase('tr')",
    ...['1234.5', '1n', '[1]', 'Uint8Array.of(1)', 'new Date(0)'].map((value) => `(${value}).toLocaleString()`),
    'new Date(0).toLocaleDateString()',
    'new Date(0).toLocaleTimeString()',
  ])
    assert.throws(() => evaluate(code), /needs Intl/, code)
  assert.throws(() => evaluate("/(a)/.test('a') && RegExp.$1"), /does not keep RegExp.\$1/)
})

test('a library cannot mistake missing support for invalid input', () => {
  for (const code of ["new Intl.DateTimeFormat('en')", "new URL('https://bücher.example')", "new URL('file:///C:/')"])
    assert.throws(() => evaluate(`try { ${code} } catch {}`), /does not support (Intl|international|drive)/)
})

test('the clock and Math.random work while a module loads, with the same values everywhere', () => {
  const load = () => evaluator('const { random } = Math, early = [Date.now(), random(), random()]')
  const [first, second] = [load(), load()]
  assert.equal(first('early'), second('early'))
  assert.equal(first('[early[0], early[1] !== early[2]]'), [0, true])
  assert.throws(() => first('random()'), /random numbers would differ/)
  assert.throws(() => first('Date.now()'), /works only in apply/)
})

test('zod validates URLs and addresses', () => {
  const contents = "import * as z from 'zod'; globalThis.schema = z.tuple([z.url(), z.ipv6()])"
  const [bundle] = buildSync({ stdin: { contents, resolveDir: '.' }, bundle: true, write: false }).outputFiles
  const isValid =
    "[['https://example.com/a', '::1'], ['example', '::1'], ['a:b', ':::']].map((x) => schema.safeParse(x).success)"
  assert.equal(evaluator(bundle?.text)(isValid), [true, false, false])
})

test('the prelude takes none of the smallest memory budget', () => {
  for (const version of [PORTABLE_RULES, undefined])
    assert.is(evaluator('', { budgets: 'memoryMiB=1', ...(version && { version }) })('new ArrayBuffer(8e5), 1'), 1)
})

test.run()
