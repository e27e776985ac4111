// runs in CI
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { utf8 } from '../../../../src/lib/base/bytes.js'
import { machineFileName, readMachineCode } from '../../../../src/lib/node/execution/machine-code.js'
import { readDeclaration } from '../../../../src/lib/node/execution/sandbox/declaration.js'
import { newMachineName } from '../../../../src/lib/node/execution/state-machine-loader.js'
import { displayName, engineOf, upgradeName } from '../../../../src/lib/protocol/machines/state-machine-versions.js'
import { validateMachineStep } from '../../../../src/lib/protocol/model/state-machine-steps.js'
import { newFolder } from '../keyed/runtime-bench.js'

const APPLY = 'export const apply = () => ({ ok: true })'
const budgetsOf = (source: string) => readDeclaration(utf8(source), 'a.js')?.budgets
const failureOf = (promise: Promise<unknown>) =>
  promise.then(
    () => 'no failure',
    (error: Error) => error.message,
  )

function fileOf(source: string, name = 'machine.mjs'): string {
  const file = join(newFolder(), name)
  writeFileSync(file, source, { mode: 0o700 })
  return file
}

test('only the first statement declares the sandbox', () => {
  for (const before of ['', '\ufeff', '#!/bin/x\r\n// a\r\n/** b\n */ '])
    assert.equal(budgetsOf(`${before}import"musig:sandbox";`), { steps: 200_000_000, memoryMiB: 32, stackKiB: 1024 })
  for (const before of ['// ', '/* ', '`', 'f()\n']) assert.is(budgetsOf(`${before}import 'musig:sandbox'`), undefined)
})

test('invalid budgets are refused', () => {
  for (const budget of [
    'steps',
    'steps=1e9',
    'steps=2000000001',
    'memoryMiB=0',
    'toString=1',
    'stackKiB=64&stackKiB=64',
  ])
    assert.throws(() => budgetsOf(`import 'musig:sandbox?${budget}'`), /a\.js has the invalid sandbox budget/, budget)
})

test('the name holds the engine and the budgets, and must agree with the file', async () => {
  const source = `import 'musig:sandbox?stackKiB=64&steps=2000000000'\n${APPLY}`
  const [file, plain] = [fileOf(source), fileOf(APPLY)]
  const [machine, digest] = [await newMachineName(file), await machineFileName(file)]
  assert.is(displayName(machine), `${digest}/quickjs4-2000000000-32-64/keyed`)
  assert.is(machine, upgradeName(machine), 'earlier clients can read the genesis manifest')
  for (const [budgets, engine] of [
    ['2000000000-32-4000064', 'quickjs4'],
    ['2000000000-32-3000064', 'quickjs3'],
    ['2000000000-32-2000064', 'quickjs2'],
    ['2000000000-32-64', 'quickjs1'],
  ]) {
    const step = { type: 'upgrade', machine: `${digest}/quickjs1-${budgets}/keyed` } as const
    const { version, sandbox } = await readMachineCode(step.machine, file)
    assert.equal([engineOf(version), sandbox?.stackKiB], [engine, 64])
    assert.is(validateMachineStep('ledger/4', step), undefined)
    assert.is(upgradeName(machine) === step.machine, engine === 'quickjs4')
  }
  for (const name of [`${digest}/4/keyed`, machine.replace('64/keyed', '65/keyed')])
    assert.match(await failureOf(readMachineCode(name, file)), 'declares itself as')
  for (const other of [plain, fileOf(source, 'program')]) {
    const name = machine.replace(digest, await machineFileName(other))
    assert.match(await failureOf(readMachineCode(name, other)), 'is not a module that asks for the sandbox')
  }
})

test('a misplaced declaration runs no code, and an import gets advice', async () => {
  assert.match(
    await failureOf(newMachineName(fileOf(`process.exit(3)\nimport 'musig:sandbox'\n${APPLY}`))),
    'as its first statement',
  )
  assert.match(
    await failureOf(newMachineName(fileOf(`import 'musig:sandbox'\nimport 'node:fs'\n${APPLY}`))),
    'imports “node:fs”',
  )
})

test.run()
