// runs in CI
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { fromHex, toHex, utf8 } from '../../../src/lib/base/bytes.js'
import { canonicalJson, type Json } from '../../../src/lib/base/canonical-json.js'
import type { SeededRandom } from '../../../src/lib/base/prng.js'
import { readJson } from '../../../src/lib/protocol/machines/deterministic-json.js'
import {
  createPayload,
  Documents,
  deletePayload,
  documentsDraft,
  MAX_DOCUMENT_BYTES,
  patchPayload,
  putPayload,
  updatePayload,
} from '../../../src/lib/protocol/machines/json-document-store.js'
import { mergePatch } from '../../../src/lib/protocol/machines/json-merge-patch.js'
import { builtInComplies, reasonOf, transactionOf, transactionOfText } from './compliance.js'

const IDS = ['1', '2', '3']

function randomTransaction(random: SeededRandom) {
  const id = random.pick(IDS)
  const value = { n: random.upTo(5), [random.pick(['x', 'y'])]: { z: random.upTo(3) } }
  const version = random.upTo(2) === 0 ? random.upTo(30) : undefined
  switch (random.upTo(4)) {
    case 0:
      return transactionOf(createPayload(id, value))
    case 1:
      return transactionOf(updatePayload(id, value, version))
    case 2:
      return transactionOf(putPayload(id, value, version))
    case 3:
      return transactionOf(patchPayload(id, { ...value, n: null }, version))
    default:
      return transactionOf(random.upTo(1) === 0 ? deletePayload(id, version) : putPayload(id, value))
  }
}

builtInComplies(
  'documents',
  () => new Documents(),
  randomTransaction,
  (machine) => {
    const there = IDS.filter((id) => machine.query(`doc:${id}`) !== undefined)
    assert.equal(machine.query('documents'), { count: there.length })
  },
)

test('a document can be created, updated, patched and deleted', () => {
  const documents = new Documents()
  const run = (draft: Parameters<typeof transactionOf>[0]) => documents.apply(transactionOf(draft, null))
  assert.equal(run(createPayload('1', { title: 'a', tags: ['x'] })), { ok: true, result: { id: '1', version: 1 } })
  assert.equal(run(updatePayload('1', { title: 'b', tags: ['x'] }, 1)), { ok: true, result: { id: '1', version: 2 } })
  assert.equal(run(patchPayload('1', { tags: null, more: 1 })), { ok: true, result: { id: '1', version: 3 } })
  assert.equal(documents.query('doc:1'), { id: '1', version: 3, document: { title: 'b', more: 1 } })
  assert.is(reasonOf(run(createPayload('1', {}))), 'document 1 exists already, at version 3')
  assert.is(reasonOf(run(patchPayload('1', {}, 2))), 'document 1 is at version 3, not 2')
  assert.equal(run(deletePayload('1', 3)), { ok: true, result: { id: '1', version: 4 } })
  assert.is(documents.query('doc:1'), undefined)
  for (const draft of [updatePayload('1', {}), patchPayload('1', {}), deletePayload('1'), putPayload('1', {}, 4)]) {
    assert.is(reasonOf(run(draft)), 'there is no document 1')
  }
  assert.equal(run(putPayload('1', null)), { ok: true, result: { id: '1', version: 5 } }, 'no version comes twice')
  assert.equal(documents.query('doc:1'), { id: '1', version: 5, document: null })
})

test('merge patch: the examples of RFC 7386, appendix A', () => {
  const examples: [Json, Json, Json][] = [
    [{ a: 'b' }, { a: 'c' }, { a: 'c' }],
    [{ a: 'b' }, { b: 'c' }, { a: 'b', b: 'c' }],
    [{ a: 'b' }, { a: null }, {}],
    [{ a: 'b', b: 'c' }, { a: null }, { b: 'c' }],
    [{ a: ['b'] }, { a: 'c' }, { a: 'c' }],
    [{ a: 'c' }, { a: ['b'] }, { a: ['b'] }],
    [{ a: { b: 'c' } }, { a: { b: 'd', c: null } }, { a: { b: 'd' } }],
    [{ a: [{ b: 'c' }] }, { a: [1] }, { a: [1] }],
    [
      ['a', 'b'],
      ['c', 'd'],
      ['c', 'd'],
    ],
    [{ a: 'b' }, ['c'], ['c']],
    [{ a: 'foo' }, null, null],
    [{ a: 'foo' }, 'bar', 'bar'],
    [{ e: null }, { a: 1 }, { e: null, a: 1 }],
    [[1, 2], { a: 'b', c: null }, { a: 'b' }],
    [{}, { a: { bb: { ccc: null } } }, { a: { bb: {} } }],
  ]
  for (const [target, patch, result] of examples) {
    assert.equal(mergePatch(target, patch), result)
    const documents = new Documents()
    documents.apply(transactionOf(createPayload('1', target)))
    documents.apply(transactionOf(patchPayload('1', patch)))
    assert.equal(documents.query('doc:1'), { id: '1', version: 2, document: result })
  }
})

test('a key named __proto__ is a key like any other', () => {
  const patch = readJson(utf8('{"__proto__":{"polluted":true},"constructor":1}'))
  const merged = mergePatch({ a: 1 }, patch)
  assert.is(canonicalJson(merged), '{"__proto__":{"polluted":true},"a":1,"constructor":1}')
  assert.is(Reflect.get({}, 'polluted'), undefined)
  assert.is(Object.getPrototypeOf(merged), Object.prototype)
})

test('equal documents are equal state, however they were written', () => {
  const [one, other] = [new Documents(), new Documents()]
  one.apply(transactionOfText(['doc:1'], '{"op":"put","id":"1","document":{"b":1.0,"a":"\\u00e9","2":0,"10":-0}}'))
  other.apply(
    transactionOfText(
      ['doc:1', 'more'],
      ' { "document": {"10":0, "2":0e5, "a":"é", "b":1}, "version":null, "id":"1", "op":"put" }\n',
    ),
  )
  assert.is((one.query('doc:1') as { version: number }).version, 1)
  assert.equal(one.digest(), other.digest())
  assert.equal(one.snapshot(), other.snapshot())
})

test('JSON that parsers interpret differently is rejected', () => {
  const refusals: [string, RegExp][] = [
    ['{"a":1,"\\u0061":2}', /stands twice/],
    ['[{"a":1},{"a":1,"b":{"a":1},"b":2}]', /stands twice/],
    ['"\\ud800"', /surrogate/],
    ['{"\\udc00":1}', /surrogate/],
    ['1e999', /cannot be kept/],
    ['[9007199254740993]', /cannot be kept/],
    ['[1.234567890123456789]', /cannot be kept/],
    [`${'['.repeat(65)}${']'.repeat(65)}`, /nested/],
    [`${'['.repeat(100_000)}${']'.repeat(100_000)}`, /nested|not JSON/],
    ['\ufeff1', /not JSON/],
    ['{a:1}', /not JSON/],
    ['NaN', /not JSON/],
    [`"${'\\"'.repeat(130_000)}`, /not JSON/],
  ]
  for (const [text, reason] of refusals) assert.throws(() => readJson(utf8(text)), reason)
  for (const bytes of [
    [0x22, 0xc0, 0x80, 0x22],
    [0x22, 0xed, 0xa0, 0x80, 0x22],
    [0x22, 0xff, 0x22],
    [0x22, 0xe2, 0x82],
  ]) {
    assert.throws(() => readJson(Uint8Array.from(bytes)), /not JSON in UTF-8/)
  }
  const taken = [
    '{"a":{"a":[{"a":1}]},"b":"a:{[\\"","c":1}',
    `${'['.repeat(64)}${']'.repeat(64)}`,
    '"😀"',
    '"\\ud83d\\ude00"',
    '-1.5e-7',
    `"${'x'.repeat(260_000)}"`,
  ]
  for (const text of taken) assert.equal(readJson(utf8(text)), JSON.parse(text))
})

/**
 * These documents as the first release stored them. It wrote large integers as digits, and then
 * rejected them on restore.
 */
const STORED = {
  documents: [
    '{"ns":1.797919510532109e+18}',
    '[1e16,-1E+20,9007199254740993.0]',
    '{"e":6.02214076e23,"pi":3.14159265358979323846,"tiny":1e-400}',
  ],
  snapshot:
    'a2657461626c6569646f63756d656e747367656e7472696573a36161a26474657874781a7b226e73223a313739373931393531303533323130393030307d6776657273696f6e01' +
    '6162a26474657874783b5b31303030303030303030303030303030302c2d3130303030303030303030303030303030303030302c393030373139393235343734303939325d6776' +
    '657273696f6e016163a2647465787478347b2265223a362e3032323134303736652b32332c227069223a332e3134313539323635333538393739332c2274696e79223a307d6776' +
    '657273696f6e01',
  digest: '6924b4722903ed8de6fb29eabc3398c1020ba13e396abb2eb7a64780dbe72e81',
}

test('long numbers of the first release are restored, and come out the same when they are executed again', () => {
  const [restored, again] = [new Documents(), new Documents()]
  restored.restore(fromHex(STORED.snapshot))
  assert.is(toHex(restored.digest()), STORED.digest)
  assert.equal(restored.query('doc:a'), { id: 'a', version: 1, document: { ns: 1797919510532109000 } })
  STORED.documents.forEach((document, i) => {
    const id = 'abc'.charAt(i)
    const transaction = transactionOfText([`doc:${id}`], `{"op":"put","id":"${id}","document":${document}}`)
    assert.is(again.check(transaction), undefined)
    assert.equal(again.apply(transaction), { ok: true, result: { id, version: 1 } })
  })
  assert.is(toHex(again.digest()), STORED.digest)
  assert.is(toHex(again.snapshot()), STORED.snapshot)
})

test('numbers from clients are accepted if they can be stored exactly as written', () => {
  const objection = (number: string) =>
    new Documents().objection(transactionOfText(['doc:1'], `{"op":"put","id":"1","document":[${number},"1e999"]}`))
  for (const number of ['0.1', '1.10', '1e3', '1e16', '1.797919510532109e+18', '0.10000000000000001'])
    assert.is(objection(number), undefined)
  assert.is(
    objection('1.234567890123456789'),
    'the number 1.234567890123456789 cannot be kept exactly; write it as text, in quotes',
  )
  assert.is(
    objection('9007199254740993.0'),
    'the number 9007199254740993.0 cannot be kept exactly; write it as text, in quotes',
  )
  assert.is(objection('10000000000000000'), 'the whole number 10000000000000000 is above 2^53 − 1; write it as 1e+16')
  assert.is(objection('1e'), undefined, 'what is no JSON is refused by check')
})

test('a value that was read can be written back as text, and a program that may have rounded a number is told so', () => {
  const { payload, deps } = documentsDraft({
    op: 'put',
    id: '1',
    document: JSON.parse('{"ns":1797919510532109000,"-5":"10000000000000000"}'),
  })
  assert.is(
    new TextDecoder().decode(payload),
    '{"op":"put","id":"1","document":{"ns":1.797919510532109e+18,"-5":"10000000000000000"}}',
  )
  const documents = new Documents()
  assert.ok(documents.apply(transactionOf({ deps, payload })).ok)
  assert.is((documents.query('doc:1') as { document: { ns: number } }).document.ns, 1797919510532109000)
  assert.throws(() => putPayload('1', 2 ** 53), /cannot be kept exactly/)
})

test('the size of a document is limited', () => {
  const documents = new Documents()
  const part = 'x'.repeat(MAX_DOCUMENT_BYTES / 2 - 100)
  assert.ok(documents.apply(transactionOf(createPayload('1', { a: part }))).ok)
  assert.ok(documents.apply(transactionOf(patchPayload('1', { b: part }))).ok)
  assert.match(reasonOf(documents.apply(transactionOf(patchPayload('1', { c: part })))), /larger than/)
  assert.is((documents.query('doc:1') as { version: number }).version, 2)
})

test('check rejects transactions that can never be valid, and names the reason', () => {
  const cases: [string[], string, string | RegExp][] = [
    [[], '{"op":"delete","id":"1"}', '“doc:1” is touched and not among the dependency keys'],
    [['doc:1'], '{"op":"create","id":"1","document":{},"version":0}', 'create: unknown field “version”'],
    [['doc:1'], '{"op":"update","id":"1"}', 'update: “document” is missing'],
    [['doc:1'], '{"op":"update","id":"1","document":1,"version":"1"}', 'update.version: not a whole number ≥ 0'],
    [['doc:1'], '{"op":"patch","id":"1","document":1}', 'patch: “patch” is missing'],
    [['doc:1'], '{"op":"drop","id":"1"}', 'op: not one of create, update, put, patch, delete'],
    [['doc:1'], `{"op":"delete","id":"1","${'y'.repeat(1000)}":1}`, /^delete: unknown field “y+…”$/],
  ]
  for (const [deps, text, expected] of cases) {
    const fault = new Documents().check(transactionOfText(deps, text)) ?? 'taken'
    if (typeof expected === 'string') assert.is(fault, expected, text)
    else assert.match(fault, expected)
  }
})

test.run()
