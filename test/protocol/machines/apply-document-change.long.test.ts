// runs in CI
/**
 * Version 2 of the documents state machine: atomic groups of changes, and documents that expire.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { toHex } from '../../../src/lib/base/bytes.js'
import { SeededRandom } from '../../../src/lib/base/prng.js'
import type { DocumentChange } from '../../../src/lib/protocol/machines/apply-document-change.js'
import { allPayload, Documents, documentsDraft } from '../../../src/lib/protocol/machines/json-document-store.js'
import type { Receipt } from '../../../src/lib/protocol/machines/state-machine.js'
import { builtInComplies, POSITION, reasonOf, transactionOf, transactionOfText } from './compliance.js'

const IDS = ['1', '2', '3', '4']

function randomChange(random: SeededRandom): DocumentChange {
  const id = random.pick(IDS)
  const version = random.upTo(3) === 0 ? { version: random.upTo(9) } : {}
  const seconds = random.upTo(2) === 0 ? { seconds: random.upTo(20) } : {}
  const document = { n: random.upTo(9) }
  switch (random.upTo(9)) {
    case 0:
      return { op: 'expect', id, version: random.upTo(5) }
    case 1:
      return { op: 'create', id, document, ...seconds }
    case 2:
      return { op: 'delete', id, ...version }
    case 3:
    case 4:
      return { op: 'patch', id, patch: { m: random.upTo(9) }, ...version, ...seconds }
    case 5:
      return { op: 'update', id, document, ...version, ...seconds }
    default:
      return { op: 'put', id, document, ...seconds }
  }
}

const randomChanges = (random: SeededRandom) => Array.from({ length: 1 + random.upTo(2) }, () => randomChange(random))

builtInComplies(
  'documents/2',
  () => new Documents(2),
  (random) => transactionOf(allPayload(randomChanges(random))),
  (machine) => {
    const { documents, next } = machine.query('docs:') as { documents: { id: string }[]; next: null }
    assert.equal(machine.query('documents'), { count: documents.length })
    assert.equal(
      [...documents.map(({ id }) => id), next],
      [...IDS.filter((id) => machine.query(`doc:${id}`) !== undefined), null],
    )
  },
)

const at = (documents: Documents, time: number, ...changes: DocumentChange[]): Receipt =>
  documents.apply(transactionOf(allPayload(changes)), { ...POSITION, time })

test('a group of changes is applied in order, either completely or not at all', () => {
  const documents = new Documents(2)
  const stock = at(
    documents,
    0,
    { op: 'put', id: 'stock', document: { left: 3 } },
    { op: 'patch', id: 'stock', patch: { left: 2 } },
  )
  assert.equal(stock, { ok: true, result: { documents: [{ id: 'stock', version: 2 }] } })
  const order = { op: 'create', id: 'order', document: 1 } as const
  const before = toHex(documents.digest())
  assert.is(
    reasonOf(at(documents, 0, order, { op: 'patch', id: 'stock', patch: { left: 1 }, version: 1 })),
    'document stock is at version 2, not 1',
  )
  assert.is(
    reasonOf(at(documents, 0, order, { op: 'expect', id: 'other', version: 1 })),
    'document other is at version 0, not 1',
  )
  assert.is(toHex(documents.digest()), before)
  const made = at(documents, 0, { op: 'expect', id: 'stock', version: 2 }, order, {
    op: 'expect',
    id: 'other',
    version: 0,
  })
  assert.equal(made, { ok: true, result: { documents: [{ id: 'order', version: 1 }] } })
})

test('every named document must be among the keys, and version 1 does not support groups of changes', () => {
  const text = '{"op":"all","changes":[{"op":"delete","id":"1"},{"op":"expect","id":"2","version":0}]}'
  assert.equal(documentsDraft(JSON.parse(text)).deps, ['doc:1', 'doc:2'])
  assert.is(new Documents(2).check(transactionOfText(['doc:1', 'doc:2'], text)), undefined)
  assert.is(
    new Documents(2).check(transactionOfText(['doc:1'], text)),
    '“doc:2” is touched and not among the dependency keys',
  )
  assert.is(
    new Documents().check(transactionOfText(['doc:1', 'doc:2'], text)),
    'op: not one of create, update, put, patch, delete',
  )
  const lasting = '{"op":"put","id":"1","document":1,"seconds":5}'
  assert.is(new Documents().check(transactionOfText(['doc:1'], lasting)), 'put: unknown field “seconds”')
  const nested = '{"op":"all","changes":[{"op":"all","changes":[]}]}'
  assert.is(
    new Documents(2).check(transactionOfText([], nested)),
    'op: not one of create, update, put, patch, delete, expect',
  )
})

test('a lock has one holder until it expires by the ordered timestamps, and its versions count its holders', () => {
  const documents = new Documents(2)
  const take = (by: string): DocumentChange => ({ op: 'create', id: 'lock', document: by, seconds: 30 })
  assert.equal(at(documents, 1000, take('a')), {
    ok: true,
    result: { documents: [{ id: 'lock', version: 1, expires: 1030 }] },
  })
  assert.is(reasonOf(at(documents, 1029, take('b'))), 'document lock exists already, at version 1')
  assert.equal(at(documents, 1020, { op: 'patch', id: 'lock', patch: 'still a', version: 1, seconds: 30 }).ok, true)
  assert.is(reasonOf(at(documents, 1030, take('b'))), 'document lock exists already, at version 2')
  assert.is(
    reasonOf(at(documents, 1050, { op: 'update', id: 'lock', document: 'a', version: 2 })),
    'there is no document lock',
  )
  assert.equal(at(documents, 1050, take('b')), {
    ok: true,
    result: { documents: [{ id: 'lock', version: 4, expires: 1080 }] },
  })
  assert.equal(documents.query('doc:lock'), { id: 'lock', version: 4, document: 'b', expires: 1080 })
})

test('for any batch timestamps a version has only one content, and a restored machine behaves identically', () => {
  const seed = 'times'
  const random = new SeededRandom(seed)
  let documents = new Documents(2)
  const contents = new Map<string, string>()
  for (let i = 0; i < 400; i++) {
    const [time, changes] = [random.upTo(60), randomChanges(random)]
    const copy = new Documents(2)
    copy.restoreParts(documents.parts())
    const receipt = at(documents, time, ...changes)
    assert.equal(at(copy, time, ...changes), receipt, `${seed}, ${i}`)
    assert.is(toHex(copy.digest()), toHex(documents.digest()), `${seed}, ${i}`)
    for (const id of IDS) {
      const { version } = documents.query(`version:${id}`) as { version: number }
      const content = JSON.stringify(documents.query(`doc:${id}`) ?? null)
      assert.is(contents.get(`${id}/${version}`) ?? content, content, `${seed}, ${i}`)
      contents.set(`${id}/${version}`, content)
    }
    documents = copy
  }
})

test('several documents are read atomically, by id or id prefix, in pages', () => {
  interface Page {
    documents: { id: string; document?: unknown }[]
    next: string | null
  }
  const documents = new Documents()
  const put = (id: string, document: unknown) =>
    documents.apply(transactionOfText([`doc:${id}`], JSON.stringify({ op: 'put', id, document })))
  const count = 1200
  for (let i = count - 1; i >= 0; i--) put(`order.${String(i).padStart(4, '0')}`, i)
  put('other', 1)
  documents.apply(transactionOfText(['doc:order.0001'], '{"op":"delete","id":"order.0001"}'))
  const first = documents.query('docs:order.') as Page
  const second = documents.query(first.next ?? '') as Page
  assert.equal([first.documents.length, first.next, second.next], [1000, 'docs:order.,order.1000', null])
  const found = [...first.documents, ...second.documents].map(({ document }) => document)
  assert.equal(
    found,
    Array.from({ length: count }, (_, i) => i).filter((i) => i !== 1),
  )
  const [other, deleted, never] = [
    { id: 'other', version: 1, document: 1 },
    { id: 'order.0001', version: 2 },
    { id: 'never', version: 0 },
  ]
  assert.equal(documents.query('doc:other,order.0001,never'), { documents: [other, deleted, never], next: null })
  assert.equal(documents.query('version:order.0001'), { id: 'order.0001', version: 2, exists: false })
  const many = documents.query(`doc:${'other,'.repeat(1001)}`) as Page
  assert.equal([many.documents.length, many.next], [1000, 'doc:other,'])
  assert.equal(documents.query('doc:other,'), { documents: [other], next: null })
  for (let i = 0; i < 6; i++) put(`large.${i}`, 'x'.repeat(250_000))
  assert.is((documents.query('docs:large.') as Page).next, 'docs:large.,large.4')
})

test.run()
