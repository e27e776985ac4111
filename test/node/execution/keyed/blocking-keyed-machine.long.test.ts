// runs in CI
/** A keyed file behind the synchronous interface, as tests and state sync use it. */

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { loadMachine, machineFileName } from '../../../../src/lib/node/execution/state-machine-loader.js'
import { digestOfEntries } from '../../../../src/lib/protocol/machines/keyed-state-digest.js'
import type { StateMachine } from '../../../../src/lib/protocol/machines/state-machine.js'
import { openMachine, positionOf, transactionOf } from '../../../../src/state-machine-compliance-tests.js'
import { newFolder } from './runtime-bench.js'

const folder = mkdtempSync(join(tmpdir(), 'musig-blocking-keyed-'))
const file = join(folder, 'machine.mjs')
writeFileSync(
  file,
  `export const check = ({ payload }) => (payload.length === 0 ? 'empty' : undefined)
  export function apply({ deps: [key], payload }, state) {
    const before = state.get(key) ?? 'none'
    state.set(key, JSON.parse(new TextDecoder().decode(payload)))
    return { ok: true, result: before }
  }
  export const keysOf = (path) => (path === 'keys' ? { prefix: '' } : undefined)
  export const query = (path, values) => [...values.keys()]`,
)
test.after(() => rmSync(folder, { recursive: true }))

function put(machine: StateMachine, key: string, payload: string) {
  const transaction = transactionOf({ deps: [key], payload })
  return machine.apply(transaction, positionOf(transaction))
}

test('openMachine runs a keyed file and throws its errors', async () => {
  const machine = await openMachine(file)
  assert.equal(put(machine, 'a', '1'), { ok: true, result: 'none' })
  assert.equal(put(machine, 'a', 'null'), { ok: true, result: 1 })
  assert.equal(put(machine, 'b', ''), { ok: false, reason: 'empty' })
  assert.throws(() => put(machine, 'b', '{'), /JSON/)
  put(machine, 'b', '2')
  assert.equal([machine.query('keys'), machine.query('b'), machine.query('a')], [['b'], 2, undefined])
  assert.equal(machine.digest(), digestOfEntries([['b', '2']]))
  machine.close()
})

test('loadMachine gives the receipts of a node instead', async () => {
  const machine = await loadMachine(`${await machineFileName(file)}/keyed`, file)
  assert.equal(put(machine, 'b', '{'), { ok: false, reason: 'the state machine failed' })
  machine.close()
})

test('sandboxed instances have states of their own, and outlive each other', async () => {
  const adding = (amount: number) => {
    const path = join(newFolder(), 'machine.mjs')
    const apply = `(_, state) => (state.set('a', (state.get('a') ?? 0) + ${amount}), { ok: true })`
    writeFileSync(path, `import 'musig:sandbox'\nexport const apply = ${apply}`)
    return path
  }
  const [one, ten] = [adding(1), adding(10)]
  const machines = [await openMachine(one), await openMachine(one), await openMachine(ten)]
  const transaction = transactionOf({ deps: ['a'], payload: '' })
  const values = machines.map((machine) => {
    machine.apply(transaction, positionOf(transaction))
    const value = machine.query('a')
    machine.close()
    return value
  })
  assert.equal(values, [1, 1, 10])
})

test.run()
