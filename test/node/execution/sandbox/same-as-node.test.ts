// runs in CI
/**
 * The engine gives the same result as Node for generated expressions, or says that the sandbox does
 * not support one. `MUSIG_EXPRESSIONS` sets their number.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { SeededRandom } from '../../../../src/lib/base/prng.js'
import { guardKeyedMachine } from '../../../../src/lib/protocol/machines/guard-keyed-machine.js'
import type { KeyedStateMachine } from '../../../../src/lib/protocol/machines/keyed-state-machine.js'
import {
  PORTABLE_RULES,
  QUICKJS3_RULES,
  SYNCHRONOUS_RULES,
} from '../../../../src/lib/protocol/machines/state-machine-versions.js'
import { freshSeed } from '../../../fresh-seed.js'
import { Expressions } from './generate-expressions.js'
import { Operands } from './generate-operands.js'
import { generateProgram } from './generate-programs.js'
import { evaluator, loadSandbox } from './load-sandbox.js'

process.env.TZ = 'UTC'
const COUNT = Number(process.env.MUSIG_EXPRESSIONS ?? 10_000)
const PER_CALL = 50
/** The standard says that this throws. */
const WRONG_IN_NODE_20 = /^Object\.seal\(\w+Array/
const REFUSED = 'refused'

/** Defines `outcomeOf`, which describes a value completely, and an exception by its name. */
const HARNESS = `
const approximately = (value) => ({ approximately: value })
function show(value, depth = 0) {
  if (typeof value === 'string') return JSON.stringify(value)
  if (typeof value === 'function') return 'function'
  if (Object(value) !== value) return Object.is(value, -0) ? '-0' : typeof value + ' ' + String(value)
  if (depth === 0 && 'approximately' in value) return '~' + value.approximately
  if (depth > 5 || Object.hasOwn(value, 'constructor')) return '…'
  const tag = Object.prototype.toString.call(value).slice(8, -1)
  const content =
    tag === 'ArrayBuffer' ? [...new Uint8Array(value)]
    : tag === 'DataView' ? [value.buffer]
    : tag === 'RegExp' ? [String(value)]
    : /^(Map|Set)$|Iterator/.test(tag) ? [...value]
    : /^(Date|Number|BigInt|Boolean|Symbol)$/.test(tag) ? [value.valueOf()]
    : tag === 'Error' ? [value.name] : []
  const fields = tag === 'String' ? [[String(value)]] : Reflect.ownKeys(value).filter((key) => key !== 'stack' && key !== 'input').map((key) => [key, value[key]])
  return tag + '(' + [...content, ...fields.flat()].map((part) => show(part, depth + 1)) + ')'
}
function outcomeOf(expression) {
  try {
    return show(eval(expression))
  } catch (error) {
    return /sandbox/.test(error.message) ? '${REFUSED}' : 'throws ' + error.name
  }
}`

const inNode = new Function('code', `'use strict'; ${HARNESS}; return eval(code)`) as (code: string) => unknown

/** Some refusals end the whole call, and so does a regular expression that takes too many steps. */
function outcomesIn(evaluate: (code: string) => unknown, expressions: string[]): string[] {
  try {
    return evaluate(`${JSON.stringify(expressions)}.map(outcomeOf)`) as string[]
  } catch (error) {
    if (expressions.length > 1) return expressions.flatMap((expression) => outcomesIn(evaluate, [expression]))
    return [/sandbox|budget of \d+ steps/.test(String(error)) ? REFUSED : String(error)]
  }
}

function agree(actual: string, expected: string): boolean {
  if (!actual.startsWith('~') || !expected.startsWith('~')) return actual === expected
  const [a, b] = [Number(actual.slice(1)), Number(expected.slice(1))]
  return actual === expected || Math.abs(a - b) <= 1e-15 * Math.abs(b) + Number.MIN_VALUE
}

function compare(
  count: number,
  seed: number,
  version?: number,
): { differences: string[]; refused: number; thrown: number } {
  const inSandbox = evaluator(HARNESS, { budgets: 'steps=2000000000', ...(version && { version }) })
  const generator = new Expressions(new SeededRandom(seed), [inSandbox, inNode])
  const result = { differences: [] as string[], refused: 0, thrown: 0 }
  for (let done = 0; done < count; done += PER_CALL) {
    const expressions = Array.from({ length: PER_CALL }, () => generator.next())
    const expected = outcomesIn(inNode, expressions)
    for (const [i, actual] of outcomesIn(inSandbox, expressions).entries()) {
      if (actual === REFUSED) result.refused++
      else if (WRONG_IN_NODE_20.test(expressions[i] ?? '')) continue
      else if (!agree(actual, expected[i] ?? ''))
        result.differences.push(
          `${expressions[i]}\n  sandbox: ${actual.slice(0, 300)}\n  Node: ${expected[i]?.slice(0, 300)}`,
        )
      else if (actual.startsWith('throws')) result.thrown++
    }
  }
  return result
}

test(`${COUNT} generated expressions give the results of Node`, () => {
  const { differences, refused, thrown } = compare(COUNT, freshSeed())
  console.log(`${differences.length} differ, ${refused} are refused, and ${thrown} throw the same error`)
  assert.is(differences.slice(0, 20).join('\n'), '')
  assert.ok(refused < COUNT / 50 && thrown < COUNT / 3, 'most expressions have a value')
})

test(`${COUNT / 50} generated programs give the results of Node`, () => {
  const [random, inSandbox] = [new SeededRandom(freshSeed()), evaluator('', { budgets: 'steps=2000000000' })]
  for (let done = 0; done < COUNT; done += 50) {
    const program = generateProgram(random)
    assert.is(inSandbox(program), inNode(program), program)
  }
})

test(`the host converts ${COUNT / 10} generated values as the prelude of quickjs2 does`, () => {
  const operands = new Operands(new SeededRandom(freshSeed()))
  const source = 'export const query = (code) => eval(code), migrate = (key, code) => [[key, eval(code)]]'
  const [byHost, byPrelude] = [QUICKJS3_RULES, SYNCHRONOUS_RULES].map((version) => {
    const machine = loadSandbox(source, { version }).exports as Required<KeyedStateMachine>
    const { migrate } = guardKeyedMachine(machine, () => {})
    return (code: string) =>
      [() => machine.query(code, new Map()), () => migrate?.('a', JSON.stringify(code))].map((convert) => {
        try {
          return JSON.stringify(convert())
        } catch (error) {
          return String(error)
        }
      })
  })
  for (let done = 0; done < COUNT; done += 10) {
    const code = `({ z: ${operands.any()}, [${operands.key()}]: [${operands.number()}] })`
    assert.equal(byHost?.(code), byPrelude?.(code), code)
  }
})

test('the comparison finds the faults of quickjs1', () => {
  const differences = compare(5000, 1, PORTABLE_RULES).differences.join('\n')
  for (const fault of [/^BigInt\.asUintN/m, /^\(\(-.*n\).* [<>]=? \(-|^\(\(-.* [<>]=? \(-.*n\)/m, /\.\.\.b, \.\.\.a/])
    assert.match(differences, fault)
})

test.run()
