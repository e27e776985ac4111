import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { toHex } from '../../../src/lib/base/bytes.js'
import { keyedBuiltIn, MACHINE_NAMES, machineByName } from '../../../src/lib/protocol/machines/built-in-machines.js'
import {
  BUILT_IN_VERSIONS,
  isKeyedMachine,
  newestName,
} from '../../../src/lib/protocol/machines/state-machine-versions.js'
import { validateMachineStep } from '../../../src/lib/protocol/model/state-machine-steps.js'

test('built-in state machines are found by name, as a new instance each time', () => {
  assert.equal([...MACHINE_NAMES], ['ledger', 'documents', 'append'])
  for (const name of MACHINE_NAMES) assert.is.not(machineByName(name), machineByName(name))
})

test('empty machines of different kinds have different digests', () => {
  assert.is.not(toHex(machineByName('ledger').digest()), toHex(machineByName('documents').digest()))
  assert.throws(
    () => machineByName('ledger').restore(machineByName('documents').snapshot()),
    'snapshot.table: not one of ledger',
  )
})

test('an unknown name is rejected with the list of available names', () => {
  assert.throws(
    () => machineByName('constructor'),
    'unknown state machine “constructor”; the built-in ones are ledger, documents, append',
  )
})

test('the implementations and the rule for upgrades agree with the table of versions', () => {
  const toWholeState = { type: 'upgrade', machine: `sha256:${'a'.repeat(64)}/3` } as const
  for (const [machine, { newest }] of BUILT_IN_VERSIONS) {
    for (let version = 1; version <= newest; version++) {
      const name = newestName(`${machine}/${version}`)
      machineByName(name)
      assert.is(keyedBuiltIn(name) !== undefined, isKeyedMachine(name), name)
      assert.is(validateMachineStep(name, toWholeState) !== undefined, isKeyedMachine(name), name)
    }
    for (const version of [0, 1, '02', newest + 1]) assert.throws(() => machineByName(`${machine}/${version}`))
  }
})

test.run()
