import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { MACHINE_NAMES, machineByName } from '../../../src/lib/protocol/machines/built-in-machines.js'
import { newestName } from '../../../src/lib/protocol/machines/state-machine-versions.js'
import { POSITION, transactionOfText } from './compliance.js'

const empty = () => transactionOfText(['acct:alice', 'doc:1'], '')

test('in new clusters an empty transaction succeeds and changes no state', () => {
  for (const name of MACHINE_NAMES) {
    const machine = machineByName(newestName(name))
    const before = machine.snapshot()
    assert.is(machine.check(empty()), undefined, name)
    assert.equal(machine.apply(empty(), POSITION), { ok: true, result: { empty: true } }, name)
    assert.equal(machine.snapshot(), before, name)
  }
})

test('earlier state machine versions keep their receipts for an empty payload', () => {
  for (const name of ['ledger', 'documents', 'documents/2']) {
    assert.is(machineByName(name).check(empty()), 'not JSON in UTF-8')
    assert.equal(machineByName(name).apply(empty(), POSITION), { ok: false, reason: 'not JSON in UTF-8' })
  }
  assert.equal(machineByName('append').apply(empty(), POSITION), { ok: true, result: { counts: [1, 1] } })
})

test('a transaction with neither keys nor payload is still invalid', () => {
  for (const name of ['ledger/2', 'documents/3'])
    assert.is(machineByName(name).check(transactionOfText([], '')), 'not JSON in UTF-8')
})

test.run()
