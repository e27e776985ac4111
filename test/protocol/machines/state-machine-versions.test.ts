import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { machineByName } from '../../../src/lib/protocol/machines/built-in-machines.js'
import {
  hasCheckInConsensus,
  isBuiltInVersion,
  isKeyedMachine,
  newestName,
  parseMachineName,
  upgradeName,
} from '../../../src/lib/protocol/machines/state-machine-versions.js'

const DIGEST = `sha256:${'0a'.repeat(32)}`

test('new clusters get the newest state machine version, and a name without a number means version 1', () => {
  assert.equal(
    ['ledger', 'documents', 'append', DIGEST].map((machine) => parseMachineName(newestName(machine))),
    [
      { machine: 'ledger', version: 4, isKeyed: true },
      { machine: 'documents', version: 6, isKeyed: true },
      { machine: 'append', version: 3 },
      { machine: DIGEST, version: 2 },
    ],
  )
  assert.equal(parseMachineName('documents'), { machine: 'documents', version: 1 })
})

test('a signer rejects an unknown state machine version', () => {
  for (const name of [
    'documents/7',
    'documents/1',
    'ledger/5',
    'append/4',
    `${DIGEST}/4`,
    `${DIGEST}/99999999999999999999`,
  ])
    assert.throws(
      () => parseMachineName(name),
      /the manifest requires version \d+ of the state machine .*, which this release of musig does not have/,
    )
  assert.throws(() => machineByName('documents/7'), /version 7/)
})

test('a new cluster can be given an earlier version, under the name that earlier releases know', () => {
  assert.equal(['ledger/1', 'documents/1', 'documents/2', 'append/1', 'ledger/2'].map(newestName), [
    'ledger',
    'documents',
    'documents/2',
    'append',
    'ledger/2',
  ])
  assert.equal(['ledger', 'ledger/0', 'ledger/5', 'ledger/01', 'dist/1'].filter(isBuiltInVersion), [])
})

test('keyed files and upgraded files have names of their own, and their check is outside consensus', () => {
  const names = [DIGEST, `${DIGEST}/2`, `${DIGEST}/3`, `${DIGEST}/keyed`, 'ledger/3']
  assert.equal(names.map(isKeyedMachine), [false, false, false, true, false])
  assert.equal(names.map(hasCheckInConsensus), [true, true, false, false, true])
  assert.equal(names.map(upgradeName), [`${DIGEST}/3`, `${DIGEST}/3`, `${DIGEST}/3`, `${DIGEST}/keyed`, 'ledger/3'])
  assert.is(parseMachineName(`${DIGEST}/keyed`).machine, DIGEST)
})

test('the newest ledger and document store are keyed, and keep their check in consensus', () => {
  const names = ['ledger/4', 'documents/5', 'documents/6']
  for (const holds of [isKeyedMachine, hasCheckInConsensus, isBuiltInVersion]) assert.equal(names.filter(holds), names)
  assert.equal(['documents/4', 'append/3'].filter(isKeyedMachine), [])
})

test.run()
