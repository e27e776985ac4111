/**
 * Tests text and JSON as editors, Windows and other tools save them. Each form gives the same
 * value, or a one-line error that names the cause.
 */
import fc from 'fast-check'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { findAmbiguity, hasEachNameOnce, isJson } from '../../src/lib/base/detect-ambiguous-json.js'
import { MusigError } from '../../src/lib/base/errors.js'
import { findJsonSyntaxError } from '../../src/lib/base/json-syntax-errors.js'
import { readJsonDocuments, readJsonText, readText } from '../../src/lib/base/text-decoding.js'
import { freshSeed } from '../fresh-seed.js'

const seed = freshSeed()
console.log(`text: seed ${seed}`)
const TEXT = '{"name": "José 🎉"}\n{"two": 2}\n'
const bigEndian = (text: string) => Buffer.from(text, 'utf16le').swap16()

const SAVED: Record<string, Uint8Array> = {
  'UTF-8': Buffer.from(TEXT),
  'UTF-8 with a byte-order mark': Buffer.from(`\ufeff${TEXT}`),
  'UTF-16 as Windows saves it': Buffer.from(`\ufeff${TEXT}`, 'utf16le'),
  'big-endian UTF-16': bigEndian(`\ufeff${TEXT}`),
  'Windows line ends': Buffer.from(TEXT.replaceAll('\n', '\r\n')),
  'line ends of old Macs': Buffer.from(TEXT.replaceAll('\n', '\r')),
}
for (const [form, bytes] of Object.entries(SAVED))
  test(`the same text is read from ${form}`, () => assert.is(readText(bytes, 'file'), TEXT))

const refusal = (run: () => unknown): string => {
  try {
    run()
  } catch (error) {
    assert.ok(error instanceof MusigError && error.code === 'BAD_INPUT', String(error))
    return error.message
  }
  throw new Error('nothing was refused')
}

test('other encodings are rejected with the line number, without quoting the text', () => {
  const latin1 = Buffer.from('{"deps":["a"]}\n{"deps":["müller"]}\n', 'latin1')
  assert.is(
    refusal(() => readText(latin1, 'list.jsonl')),
    'list.jsonl, line 2, is not UTF-8; save it again with the encoding UTF-8 (in Notepad: File, Save as, Encoding)',
  )
  assert.match(
    refusal(() => readText(Buffer.from([0xff, 0xfe, 0x41]), 'x')),
    /^x is damaged UTF-16/,
  )
  assert.match(
    refusal(() => readText(Buffer.from('PK\x03\x04\x14\x00'), 'x.xlsx')),
    /^x.xlsx is a workbook or an archive, not text/,
  )
})

test('UTF-16 without a byte order mark is refused', () => {
  for (const bytes of [Buffer.from('{}', 'utf16le'), bigEndian('{}')])
    assert.match(
      refusal(() => readText(bytes, 'x')),
      /^x has zero bytes, like UTF-16 without a byte order mark/,
    )
})

test('too many values or documents are refused before they are parsed', () => {
  // Parsing would report the malformed end.
  assert.match(
    refusal(() => readJsonText(`{"signers":[${'{},'.repeat(2e6)}x]}`, 'f')),
    /^f has more than 3000000 JSON values/,
  )
  assert.match(
    refusal(() => readJsonDocuments('1\n2\n3\nx', 'f', 2)),
    /^f holds more than 2 documents/,
  )
  assert.is(readJsonText('"a,b,c,d"', 'f', 1, 2), 'a,b,c,d')
})

const REFUSED: [json: string, reason: RegExp][] = [
  ['{"a": 1,\n"b": 2,\n"a": 3}', /^f, line 3, has the name "a" twice/],
  ['{"a": 1, "\\u0061": 3}', /^f, line 1, has the name "\\u0061" twice/],
  ['{"n":\n 9007199254740993}', /^f, line 2, has the number 9007199254740993, which cannot be kept exactly/],
  ['"\\ud800"', /half a character/],
  [`${'['.repeat(65)}${']'.repeat(65)}`, /nested more than 64 deep/],
  ['{\n"a": 1,\n}', /^f is not JSON: line 3: a comma too many$/],
  ['{"a": 1,\n"b": NaN}', /^f is not JSON: line 2: a value that JSON does not have; /],
  ['[1,\n// two\n2]', /^f is not JSON: line 2: a comment; JSON has none$/],
  ['{\n“a”: 1}', /^f is not JSON: line 2: typographic quotes; /],
  ["{'a': 1}", /^f is not JSON: line 1: quotes that JSON does not have; /],
  ['{"a": 1\n"b": 2}', /^f is not JSON: line 2: a comma is missing$/],
  ['{"a": 1,\n"b": ', /^f is not JSON: line 2: it ends too early$/],
  ['{"a": "x\ny"}', /^f is not JSON: line 1: text with a line end/],
  ['{\u00a0"a": 1}', /^f is not JSON: line 1: a space that JSON does not have$/],
  ['{a: 1}', /^f is not JSON: line 1: a name without quotes$/],
  ['{} {}', /^f is not JSON: line 1: something after the end$/],
  ...['1_000', '01', '0x10', '.5', '5.', '+1'].map((number): [string, RegExp] => [
    `{"a": 1,\n"b": ${number}}`,
    /^f is not JSON: line 2: a number as JSON does not write it; write 1000, 0\.5, -3 or 1e6$/,
  ]),
  ['{"a": 1,5}', /^f is not JSON: line 1: .*decimals have a point, as in 1\.5$/],
  ['hidden secret', /^f is not JSON: line 1: text without quotes$/],
  ['deps;payload\nacct:a;hello\n', /^f is not JSON but a table; --help says what to write$/],
  ['"deps","payload"\n"acct:a","hello"\n', /^f is not JSON but a table; /],
  [' \n', /^f is not JSON: it is empty$/],
]
for (const [json, reason] of REFUSED)
  test(`rejected: ${json.slice(0, 30).replaceAll('\n', ' ')}`, () =>
    assert.match(
      refusal(() => readJsonText(json, 'f')),
      reason,
    ))

test('a syntax error with a position is found exactly when the JavaScript engine rejects the JSON', () => {
  const signs = fc.constantFrom(...'{}[],:" \n\\u0-1.eE', '"a"', '12', 'true', 'null', '"a":', '\\n', '\u00a0')
  const spoiled = fc
    .tuple(fc.json(), fc.nat(), signs)
    .map(([json, at, sign]) => json.slice(0, at % (json.length + 1)) + sign + json.slice(at % (json.length + 1)))
  fc.assert(
    fc.property(
      fc.oneof(
        spoiled,
        fc.array(signs, { maxLength: 8 }).map((all) => all.join('')),
      ),
      (text) => {
        const fault = findJsonSyntaxError(text)
        assert.is(fault === undefined, isJson(text), text)
        assert.ok(fault === undefined || fault.at <= text.length)
      },
    ),
    { seed, numRuns: 2000 },
  )
})

test('the fast check of names never accepts a duplicate name', () => {
  const name = fc.constantFrom('a', 'b:c', ':', 'é')
  const json = fc.letrec((tie) => ({
    value: fc.oneof(
      { maxDepth: 4 },
      fc.constantFrom('1', 'null', '":"', '"a\\":"', '"\\u003a"'),
      fc.array(tie('value')).map((items) => `[${items.join(' , ')}]`),
      fc
        .array(fc.tuple(name, tie('value')), { maxLength: 3 })
        .map((fields) => `{${fields.map(([key, value]) => `"${key}" : ${value}`).join(',')}}`),
    ),
  })).value as fc.Arbitrary<string>
  let passed = 0
  fc.assert(
    fc.property(json, (text) => {
      const isTwice = findAmbiguity(text)?.type === 'name twice'
      const isPassed = hasEachNameOnce(text, JSON.parse(text))
      assert.not.ok(isTwice && isPassed, text)
      // Without escapes, the fast check accepts every text that has no duplicate name.
      assert.ok(isTwice || isPassed || text.includes('\\'), text)
      passed += Number(isPassed)
    }),
    { seed },
  )
  assert.ok(passed > 0)
})

test('the input may be a single document, a list of documents, or one document per line', () => {
  assert.equal(readJsonDocuments(' \n', 'f'), { documents: [], isSingle: false })
  const one = { json: { a: 1 }, number: 1 }
  assert.equal(readJsonDocuments('{\n"a": 1\n}\n', 'f'), { documents: [one], isSingle: true })
  assert.equal(readJsonDocuments('[\n{"a": 1},\n2]', 'f'), {
    documents: [one, { json: 2, number: 2 }],
    isSingle: false,
  })
  assert.equal(readJsonDocuments('{"a": 1}\n\n  2 \n', 'f'), {
    documents: [one, { json: 2, number: 3 }],
    isSingle: false,
  })
  assert.match(
    refusal(() => readJsonDocuments('{"a": 1}\n\n{"b": 1, "b": 2}', 'f')),
    /^f, line 3, has the name "b" twice/,
  )
  assert.match(
    refusal(() => readJsonDocuments('{"a": 1}\n{"b"}', 'f')),
    /^f is not JSON: line 2: /,
  )
})

test.run()
