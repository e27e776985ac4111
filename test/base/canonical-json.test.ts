// runs in CI
/** Compares canonical JSON with a direct transcription of RFC 8785. */
import fc from 'fast-check'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { canonicalJson, type Json } from '../../src/lib/base/canonical-json.js'

function expected(value: Json): string {
  if (Array.isArray(value)) return `[${value.map(expected)}]`
  if (typeof value !== 'object' || value === null) return JSON.stringify(value)
  return `{${Object.keys(value)
    .sort()
    .map((key) => `${JSON.stringify(key)}:${expected(value[key] as Json)}`)}}`
}

test('shallow and deep values have their canonical text', () => {
  const values = fc.oneof(fc.jsonValue(), fc.jsonValue({ stringUnit: 'binary' }))
  fc.assert(
    fc.property(values, fc.nat(10), (inner, depth) => {
      let value = inner as Json
      for (let i = 0; i < depth; i++) value = { b: value, 10: '\ud800\n', 9: -0, a: '"\\' }
      assert.is(canonicalJson(value), expected(value))
    }),
    { seed: 1, numRuns: 500 },
  )
})

test('what JSON cannot hold is treated as JSON.stringify treats it', () => {
  const list = Object.assign([1], { toJSON: () => 'list' })
  for (const value of [{ b: undefined, a: 1 }, [undefined, Number.NaN], { b: new Date(0), a: 1 }, list])
    assert.is(canonicalJson(value as Json), expected(JSON.parse(JSON.stringify(value))))
})

test.run()
