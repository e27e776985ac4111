/** Under retention, deleted documents leave nothing behind, and their versions are not reused. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { toHex } from '../../../src/lib/base/bytes.js'
import { Documents, documentsDraft } from '../../../src/lib/protocol/machines/json-document-store.js'

/** Applies an operation at the time 100, and returns its result or the reason why it failed. */
function apply(machine: Documents, operation: object): unknown {
  const transaction = {
    ...documentsDraft(operation),
    client: null,
    nonce: new Uint8Array(1),
    expiry: null,
    signature: null,
  }
  const receipt = machine.apply(transaction, { batchId: '', index: 0, heights: new Map(), txId: '', time: 100 })
  return receipt.ok ? receipt.result : receipt.reason
}

for (const version of [1, 3, 4])
  test(`version ${version}: the state after a collection does not depend on the deleted ids`, () => {
    const [few, many] = [1, 1500].map((count) => {
      const machine = new Documents(version)
      apply(machine, { op: 'create', id: 'kept', document: 1 })
      for (const op of ['create', 'delete']) {
        for (let i = 0; i < count; i++) apply(machine, { op, id: `d${i}`, ...(op === 'create' && { document: i }) })
        machine.digest()
      }
      machine.collectGarbage(0)
      return machine
    }) as [Documents, Documents]
    assert.equal([many.snapshot(), toHex(many.digest())], [few.snapshot(), toHex(few.digest())])
    assert.equal(many.query('docs:'), { documents: [{ id: 'kept', version: 1, document: 1 }], next: null })
    const restored = new Documents(version)
    restored.restore(many.snapshot())
    assert.equal(apply(restored, { op: 'create', id: 'd0', document: 2 }), { id: 'd0', version: 3 })
  })

test('a guard with a version from before the collection never matches a new document', () => {
  const machine = new Documents(4)
  apply(machine, { op: 'create', id: 'lock', document: 'first', seconds: 10 })
  machine.collectGarbage(109)
  assert.equal(machine.query('version:lock'), { id: 'lock', version: 1, exists: true })
  for (const time of [110, 120]) machine.collectGarbage(time)
  assert.equal(machine.query('version:lock'), { id: 'lock', version: 0, exists: false })
  const changes = [
    { op: 'expect', id: 'lock', version: 0 },
    { op: 'put', id: 'lock', document: 'second' },
  ]
  assert.equal(apply(machine, { op: 'all', changes }), { documents: [{ id: 'lock', version: 3 }] })
  assert.is(apply(machine, { op: 'delete', id: 'lock', version: 1 }), 'document lock is at version 3, not 1')
})

test.run()
