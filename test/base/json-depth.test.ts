/** Nesting is limited before JSON or YAML from outside reaches its parser. */
import fc from 'fast-check'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { findExcessiveNesting, parseJson } from '../../src/lib/base/json-depth.js'
import { readJsonDocuments, readJsonText } from '../../src/lib/base/text-decoding.js'
import { parseFields } from '../../src/lib/tools/cli/read-flags-from-yaml.js'

const nested = (depth: number) => '['.repeat(depth) + ']'.repeat(depth)

function depthOf(value: unknown): number {
  return typeof value === 'object' && value !== null ? 1 + Math.max(0, ...Object.values(value).map(depthOf)) : 0
}

test('the depth of a text is that of its value, whatever its strings contain', () => {
  const values = fc.array(fc.jsonValue({ stringUnit: fc.constantFrom(...'[]{}"\\a') }))
  const property = fc.property(values, (value) => {
    const [text, depth] = [JSON.stringify(value), depthOf(value)]
    return findExcessiveNesting(text, depth) === undefined && findExcessiveNesting(text, depth - 1) !== undefined
  })
  fc.assert(property, { seed: 1, numRuns: 500 })
})

test('a deep text never reaches JSON.parse', () => {
  const { parse } = JSON
  let calls = 0
  JSON.parse = (text) => {
    calls++
    return parse(text)
  }
  try {
    assert.throws(() => readJsonText(`\n${nested(65)}`, 'a.json'), /a.json, line 2, is nested more than 64 deep/)
    assert.throws(() => readJsonText('{"a":'.repeat(2000), 'a.json'), /nested more than 64 deep/)
    assert.throws(() => readJsonDocuments(`${nested(2000)}\n1`, 'a.jsonl'), /line 1, is nested more than 64 deep/)
    assert.throws(() => parseJson(nested(1001)), /nested more than 1000 deep/)
  } finally {
    JSON.parse = parse
  }
  assert.is(calls, 0)
  assert.is(depthOf(readJsonText(nested(64), 'a.json')), 64)
  assert.is(depthOf(parseJson(nested(1000))), 1000)
})

test('deep YAML is rejected with its line, in every style', () => {
  for (const value of [nested(400_000), '{a: '.repeat(200_000), '- '.repeat(400_000), '? '.repeat(400_000), nested(64)])
    assert.throws(() => parseFields(`a:\n  ${value}\nb: 1`, 'a.yaml'), /a.yaml:2: it is nested more than 64 deep/)
  assert.is(depthOf(parseFields(`a: ${nested(63)}`, 'a.yaml')[0]?.value), 63)
})

test('field names with escapes are read exactly, whatever was parsed before', () => {
  for (const name of ['\\', '\n', '"', 'x\\', 'x\t', '\\n', '\nz', '\\u', '\0z', '":{']) {
    const value = { a: [-1.5e30, true, null, {}, [[]], '],"\\'], [name]: { ['__proto__']: 1, [name]: '' } }
    for (const indent of [0, 1])
      assert.is(JSON.stringify(parseJson(JSON.stringify(value, null, indent))), JSON.stringify(value))
  }
  assert.is(JSON.stringify(parseJson('{"a":1,"b":2,"\\u0061" :3E+0}')), '{"a":3,"b":2}')
  assert.throws(() => parseJson('{"\\n":1,}'))
})

test.run()
