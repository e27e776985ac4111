/** `documents/6`: expiry in milliseconds, which reads show. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { DocumentChange } from '../../../src/lib/protocol/machines/apply-document-change.js'
import { positionOf, transactionOf } from '../../../src/lib/protocol/machines/compliance-test-harness.js'
import { InMemoryKeyedMachine } from '../../../src/lib/protocol/machines/in-memory-keyed-machine.js'
import { allPayload } from '../../../src/lib/protocol/machines/json-document-store.js'
import { keyedDocuments, timedDocuments } from '../../../src/lib/protocol/machines/keyed-documents.js'

const T = 1_800_000_000_123
const TAKE: DocumentChange = { op: 'create', id: 'lock', document: 'A', seconds: 1 }

function apply(machine: InMemoryKeyedMachine, timeMs: number, ...changes: DocumentChange[]) {
  const transaction = transactionOf(allPayload(changes))
  return machine.apply(transaction, { ...positionOf(transaction, 1, timeMs), time: Math.floor(timeMs / 1000) })
}

function locked(application = timedDocuments, timeMs = T): InMemoryKeyedMachine {
  const machine = new InMemoryKeyedMachine(application)
  apply(machine, timeMs, TAKE, { op: 'put', id: 'other', document: 1 })
  return machine
}

test('a lease lasts exactly its seconds, whichever millisecond it starts in', () => {
  for (let timeMs = T; timeMs < T + 1000; timeMs++) {
    const machine = locked(timedDocuments, timeMs)
    machine.restore(machine.snapshot())
    assert.not.ok(apply(machine, timeMs + 999, TAKE).ok)
    const expiresMs = timeMs + 2000
    const documents = [{ id: 'lock', version: 3, expires: Math.ceil(expiresMs / 1000), expiresMs }]
    assert.equal(apply(machine, timeMs + 1000, TAKE), { ok: true, result: { documents } })
  }
})

test('reads show a document as a transaction at the same time finds it', () => {
  const machine = locked()
  const held = { id: 'lock', version: 1, document: 'A', expires: 1_800_000_002, expiresMs: T + 1000 }
  const other = { id: 'other', version: 1, document: 1 }
  const read = (timeMs: number) =>
    ['doc:lock', 'version:lock', 'doc:lock,other', 'docs:', 'documents'].map((path) => machine.query(path, timeMs))
  const page = { documents: [held, other], next: null }
  assert.equal(read(T + 999), [held, { id: 'lock', version: 1, exists: true }, page, page, { count: 2 }])
  assert.equal(read(T + 1000), [
    undefined,
    { id: 'lock', version: 2, exists: false, expired: true },
    { documents: [{ id: 'lock', version: 2, expired: true }, other], next: null },
    { documents: [other], next: null },
    { count: 1 },
  ])
  const expect = (timeMs: number, version: number) => apply(machine, timeMs, { op: 'expect', id: 'lock', version }).ok
  assert.equal([expect(T + 999, 1), expect(T + 1000, 1), expect(T + 1000, 2)], [true, false, true])
})

test('garbage collection keeps a document until its last millisecond has passed', () => {
  const machine = locked()
  machine.collectGarbage(1_800_000_001)
  assert.ok(machine.query('doc:lock', T))
  machine.collectGarbage(1_800_000_002)
  assert.equal(machine.query('version:lock', T), { id: 'lock', version: 0, exists: false })
})

test('version 5 ignores milliseconds and the time of a read', () => {
  const shown = locked(keyedDocuments).query('doc:lock', 2 * T)
  assert.equal(shown, { id: 'lock', version: 1, document: 'A', expires: 1_800_000_001 })
})

test('an imported expiry has at most the resolution of its version', () => {
  const accepts = (expires: string) =>
    [keyedDocuments, timedDocuments].map(
      ({ validateEntry }) => validateEntry?.('doc:a', `{"document":1,"expires":${expires},"version":1}`) === undefined,
    )
  assert.equal(accepts('7'), [true, true])
  assert.equal(accepts('7.001'), [false, true])
  for (const invalid of ['7.0001', '7.10', '-1', '"7"', 'NaN']) assert.equal(accepts(invalid), [false, false], invalid)
})

test.run()
