/** A guard of a document operation either takes effect or causes an error. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { DocumentChange } from '../../../src/lib/protocol/machines/apply-document-change.js'
import {
  allPayload,
  createPayload,
  Documents,
  deletePayload,
  documentsDraft,
  patchPayload,
  putPayload,
  updatePayload,
} from '../../../src/lib/protocol/machines/json-document-store.js'
import { transactionLineReader } from '../../../src/lib/protocol/machines/transaction-file-parser.js'
import { POSITION, transactionOfText } from './compliance.js'

const PUT = { op: 'put', id: 'stock', document: 1 }
const NOT_VERSIONS: unknown[] = [
  null,
  Number.NaN,
  Number.POSITIVE_INFINITY,
  '1',
  true,
  -1,
  1.5,
  {},
  () => 1,
  new Date(''),
]
const INEFFECTIVE: object[] = [
  { ...PUT, version: null },
  { ...PUT, seconds: null },
  { ...PUT, version: '1' },
  { ...PUT, verison: 1 },
  { ...PUT, op: 'create', version: 1 },
  { op: 'delete', id: 'stock', seconds: 1 },
  { op: 'expect', id: 'stock' },
]

test('the payload functions reject every version that is not a whole number', () => {
  for (const value of NOT_VERSIONS) {
    const version = value as number
    for (const make of [
      () => putPayload('stock', 1, version),
      () => updatePayload('stock', 1, version),
      () => patchPayload('stock', 1, version),
      () => deletePayload('stock', version),
      () => allPayload([{ op: 'delete', id: 'stock', version }]),
    ])
      assert.throws(make, /version/, String(value))
  }
  assert.throws(() => createPayload('stock', 1, 1 as never), /version/)
})

test('null, misspelt, wrongly typed and inapplicable guards are rejected by clients and by signers', () => {
  for (const change of INEFFECTIVE) {
    assert.throws(() => allPayload([change as DocumentChange]), /version|verison|seconds/)
    for (const operation of [change, { op: 'all', changes: [PUT, change] }]) {
      const text = JSON.stringify(operation)
      assert.throws(
        () => transactionLineReader('documents/3')(JSON.parse(text), 1),
        (error: Error) => 'code' in error && /^BAD_/.test(String(error.code)),
        text,
      )
      for (const machine of [1, 2, 3].map((version) => new Documents(version))) {
        const transaction = transactionOfText(['doc:stock'], text)
        assert.ok(machine.objection(transaction) ?? machine.check(transaction), text)
      }
    }
  }
  assert.throws(
    () => documentsDraft({ op: 'all', changes: [PUT, { ...PUT, version: null }] }),
    /changes\[1\]\.version is null: .* omit “version”/,
  )
  assert.throws(() => transactionLineReader('documents/3')({ transaction: {}, version: 1 }, 1), /no effect/)
})

test('null inside a document is data, and a stored transaction with a null guard keeps its receipt', () => {
  for (const machine of [1, 2, 3].map((version) => new Documents(version))) {
    const data = JSON.stringify({ ...PUT, document: { version: null } })
    assert.is(machine.objection(transactionOfText(['doc:stock'], data)), undefined)
    const stored = transactionOfText(['doc:stock'], JSON.stringify({ ...PUT, version: null }))
    assert.is(machine.check(stored), undefined)
    assert.equal(machine.apply(stored, POSITION), { ok: true, result: { id: 'stock', version: 1 } })
  }
})

test('all commands accept a dependency key in place of a name, and remove its prefix once', () => {
  const keysOf = (operation: object, machine = 'documents/3') =>
    transactionLineReader(machine)(operation, 1).content.deps
  const expectation = { op: 'expect', id: 'doc:lock', version: 0 }
  assert.equal(keysOf({ op: 'all', changes: [{ ...PUT, id: 'doc:stock' }, expectation] }), ['doc:lock', 'doc:stock'])
  assert.equal(keysOf({ ...PUT, id: 'doc:stock' }, 'documents'), ['doc:stock'])
  assert.equal(keysOf({ ...PUT, id: 'doc:doc:stock' }), ['doc:doc:stock'])
  assert.equal(keysOf({ op: 'transfer', from: 'acct:a', to: 'b', amount: 1 }, 'ledger/2'), ['acct:a', 'acct:b'])
  assert.equal(putPayload('doc:stock', 1).deps, ['doc:doc:stock'], 'programs give literal ids')
})

test.run()
