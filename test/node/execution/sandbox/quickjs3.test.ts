// runs in CI
/** What `quickjs3` corrects and leaves to the host. `quickjs2` must keep each fault. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { SeededRandom } from '../../../../src/lib/base/prng.js'
import { meteredBuild, storedBuild } from '../../../../src/lib/node/execution/sandbox/quickjs-build.js'
import { sortIndexes } from '../../../../src/lib/node/execution/sandbox/timsort.js'
import { guardKeyedMachine } from '../../../../src/lib/protocol/machines/guard-keyed-machine.js'
import type { KeyedStateMachine } from '../../../../src/lib/protocol/machines/keyed-state-machine.js'
import { QUICKJS3_RULES, SYNCHRONOUS_RULES } from '../../../../src/lib/protocol/machines/state-machine-versions.js'
import { freshSeed } from '../../../fresh-seed.js'
import { evaluator, loadSandbox } from './load-sandbox.js'

const budgets = 'memoryMiB=4&stackKiB=128'
const evaluate = evaluator('const table = { ["made" + "Later"]: 2 }', { budgets })
const inOldEngine = evaluator('', { budgets, version: SYNCHRONOUS_RULES })
const inNode = new Function('code', "'use strict'; return eval(code)") as (code: string) => unknown

function outcomeOf(run: (code: string) => unknown, code: string): unknown {
  try {
    return run(code)
  } catch (error) {
    return (error as Error).name
  }
}

function assertCorrected(code: string, expected = outcomeOf(inNode, code)): void {
  assert.equal(outcomeOf(evaluate, code), expected, code)
  assert.not.equal(outcomeOf(inOldEngine, code), expected, code)
}

test('the known wrong results are corrected', () => {
  for (const code of [
    "['a1', 'b1', 'c0'].sort((a, b) => (a[1] > b[1] ? -1 : 1))",
    '[...Int8Array.of(1, 2, 3, 4, 5, 6, 7, 8).toSorted((a, b) => a > 2 ? 1 : b % 2)]',
    'let calls = 0; [1, 1].sort(() => calls++); calls',
    'Object.freeze([1, 2]).sort()',
    '((a, get = () => a) => { a = 2; return get() })(1)',
    '(({ a }, set = () => a++) => { set(); return a })({ a: 1 })',
    '((a, b = a++) => a)(1)',
    'new (class { #x = 8; half = (a = this.#x / 2) => a })().half()',
    '((a = `8` / 2) => a)()',
    '0xff.toString(2)',
    "[{ x: 0 }, {}].map((receiver) => [Reflect.set({}, 'x', 1, Object.seal(receiver)), receiver])",
    "Reflect.ownKeys(new Proxy({}, { ownKeys: () => 'ab' }))",
    "Object.defineProperty({}, 'a', { get get() { throw new RangeError() } })",
    "Object.defineProperty({}, 'a', { get set() { throw new RangeError() } })",
    `class Refusal extends Error { constructor() { super('no'); Error.captureStackTrace(this, Refusal) } }
     const error = (function place() { return new Refusal() })();
     [error.message, Object.keys(error), /at (\\w+)/.exec(error.stack)[1]]`,
  ])
    assertCorrected(code)
})

// Node 20 has no helpers, so the generated expressions include them only on later versions.
test('iterator helpers end early, close their source once, and stay closed', () => {
  for (const helper of ['map((x) => x)', 'filter(Boolean)', 'drop(0)', 'take(9)', 'flatMap((x) => [x])'])
    assertCorrected(`new Set([1, 2, 3]).values().${helper}.take(2).toArray()`, [1, 2])
  const source =
    'let closed = 0; const source = (done) => Iterator.from({ next: () => ({ done }), return: () => [closed++] });'
  assertCorrected(
    `${source} const it = source().map(() => null.x); try { it.next() } catch {} [it.next().done, closed]`,
    [true, 1],
  )
  assertCorrected(`${source} [1].values().flatMap(() => source(true)).toArray(); closed`, 0)
  assertCorrected(`${source} try { source(true).reduce(Math.max) } catch {} closed`, 0)
})

test('map frees the items that it has passed on', () => {
  assertCorrected('Array(99).keys().map(() => new ArrayBuffer(1e5)).map(() => 1).toArray().length', 99)
})

test('an array pattern exports its names', () => {
  const checkIn = (version: number) =>
    typeof loadSandbox('export const [check] = [() => {}]', { version }).exports.check
  assert.equal([QUICKJS3_RULES, SYNCHRONOUS_RULES].map(checkIn), ['function', 'undefined'])
})

test('the collector can run while an array is copied', () => {
  assertCorrected(`const kept = {}; Array(1000).fill(kept).slice()
    const source = { length: 1000, get 0() { return [new ArrayBuffer(3e6), {}].length } }
    Array.prototype.with.call(source, 1, 1)[0]`)
})

test('long sorts compare the same pairs as Node', () => {
  const random = new SeededRandom(freshSeed())
  for (let round = 0; round < 200; round++) {
    const [period, noise, errorEvery] = [1 + random.upTo(900), random.pick([0, 1, 30]), 2 + random.upTo(500)]
    const keys = Array.from({ length: random.upTo(5000) }, (_, i) => (((i ** 1.2) | 0) % period) + random.upTo(noise))
    const [actual, expected]: [number[], number[]] = [[], []]
    const isLess = (pairs: number[], a: number, b: number) =>
      Number(keys[a]) < Number(keys[b]) !== (pairs.push(a * 1e4 + b) % errorEvery === 0)
    actual.push(...sortIndexes(keys.length, (a, b) => isLess(actual, a, b)))
    expected.push(...[...keys.keys()].sort((a, b) => (isLess(expected, a, b) ? -1 : 1)))
    assert.is(
      expected.findIndex((value, i) => value !== actual[i]),
      -1,
      `round ${round}`,
    )
  }
})

test('the work of the host ends at a budget', () => {
  for (const [code, unit] of [
    ['(function again() { [1, 2].sort(again) })()', /KiB of stack/],
    ["Array(1e4).fill('x'.repeat(1e6))", /budget/],
    ['let tree = []; for (let i = 0; i < 60; i++) tree = [tree, tree]; tree', /steps/],
    ["JSON.parse(String('[' + '{},'.repeat(2e5) + '1]')).length", /MiB of memory/],
  ] as const)
    assert.throws(() => evaluate(code), unit, code)
})

test('values from the host are freed, and survive a collection while they are built', () => {
  const code = `const text = JSON.stringify(Array.from({ length: 50 }, (_, i) => ({ ['name' + i]: [{ a: 'x'.repeat(999) }] })))
    let value; for (let i = 0; i < 80; i++) { value = JSON.parse(text); value.self = value }
    JSON.stringify(value) === text`
  assert.is(evaluate(code), true)
})

test('a name that a call frees is not confused with a new one', () => {
  const code = 'for (const name in table) delete table[name]; ({ ["an" + "other"]: 1, ["one" + "More"]: 2 })'
  assert.equal(evaluate(code), { another: 1, oneMore: 2 })
})

test('updating a list costs less than a third of the steps of quickjs2', () => {
  const list = JSON.stringify(Array.from({ length: 100 }, (_, id) => ({ id, name: 'item', price: 1.5 })))
  const [now = 0, before = 0] = [QUICKJS3_RULES, SYNCHRONOUS_RULES].map((version) => {
    const sandbox = loadSandbox('export const migrate = (key, value) => [[key, value]]', { version })
    const application = guardKeyedMachine(sandbox.exports as unknown as KeyedStateMachine, () => {})
    assert.equal(application.migrate?.('a', list), [['a', list]])
    return sandbox.usage().steps
  })
  assert.ok(now < before / 3, `${now} and ${before}`)
})

test('the steps for loading grow with the module, and a failure names its size', () => {
  const source = `const bytes = new Uint8Array(1e5); for (let i = 0; i < 5e4; i++) bytes.fill(0)`
  assert.throws(() => loadSandbox(source), /steps while it loaded \d+ bytes of code; do less at its top level/)
  loadSandbox(source.padEnd(1e5))
  assert.throws(() => loadSandbox(''.padEnd(5e6), { budgets }), /loaded 5000\d+ bytes of code; raise memoryMiB/)
})

test('a stored engine is used only if it is the metered build', () => {
  const folder = mkdtempSync(`${tmpdir()}/musig-engines-`)
  for (const engine of ['quickjs2', 'quickjs3'] as const) {
    const build = meteredBuild(engine)
    assert.not.ok(storedBuild(engine, folder))
    writeFileSync(`${folder}/${engine}.wasm`, build)
    assert.ok(storedBuild(engine, folder))
    writeFileSync(`${folder}/${engine}.wasm`, build.fill(0, 9000, 9010))
    assert.not.ok(storedBuild(engine, folder))
  }
  rmSync(folder, { recursive: true })
})

test.run()
