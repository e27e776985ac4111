// time limit: 300 s
// runs in CI
/**
 * Subprocess state machines: the calls that they receive, and the immediate termination of a
 * subprocess that dies, hangs or sends invalid responses, together with its children.
 */
import { execFileSync, spawn } from 'node:child_process'
import { chmodSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { MusigError } from '../../../src/lib/base/errors.js'
import type { LoadedMachine } from '../../../src/lib/node/execution/loaded-machine.js'
import type * as MachineFile from '../../../src/lib/node/execution/state-machine-loader.js'
import { MACHINE_LIMITS, type MachineLimits } from '../../../src/lib/node/execution/threads/thread-protocol.js'
import { positionOf, transactionOf } from '../../../src/lib/protocol/machines/compliance-test-harness.js'
import type { Receipt } from '../../../src/lib/protocol/machines/state-machine.js'
import { bundled } from '../../bundled-scripts.js'
import { isLongRun, longTest } from '../../long-run.js'
import { until } from '../../until.js'

/** Use the built modules, because each thread would transpile the sources again. */
const built = (module: string): Promise<unknown> =>
  import(new URL(`../../../dist/lib/node/execution/${module}.js`, import.meta.url).href)
const { loadMachine, machineFileName } = (await built('state-machine-loader')) as typeof MachineFile

const FILE = fileURLToPath(new URL('../../fixtures/machine/obeys', import.meta.url))
const PARENT = await bundled(new URL('./program-parent.ts', import.meta.url))
const folder = mkdtempSync(join(tmpdir(), 'musig-program-'))

test.after(() => rmSync(folder, { recursive: true, force: true }))

const give = (text: string) => transactionOf({ deps: ['a'], payload: text })
const apply = (machine: LoadedMachine, text: string): Receipt => machine.apply(give(text), positionOf(give(text)))

/** The processes whose command line holds this text. */
function running(text: string): string[] {
  return execFileSync('ps', ['-A', '-ww', '-o', 'args='], { encoding: 'utf8' })
    .split('\n')
    .filter((line) => line.includes(text) && !line.includes('ps -A'))
}

/** A copy of the program under a name of its own, by which its processes are found. */
let copies = 0
function copy(content?: string): string {
  const file = join(folder, `program-${process.pid}-${copies++}`)
  writeFileSync(file, content ?? execFileSync('cat', [FILE]))
  chmodSync(file, 0o755)
  return file
}

async function started(file = copy(), limits: Partial<MachineLimits> = {}, edition = 2) {
  const failures: MusigError[] = []
  const said: string[] = []
  const warnings: string[] = []
  const log = {
    error() {},
    warn: (_: object, message: string) => warnings.push(message),
    info: (fields: object) => said.push((fields as { machine: string }).machine),
  }
  const machine = await loadMachine(`${await machineFileName(file)}${edition > 1 ? `/${edition}` : ''}`, file, {
    failed: (error) => failures.push(error),
    log,
    limits,
  })
  return { machine, failures, said, warnings, file }
}

function failureOf(work: () => unknown): MusigError {
  try {
    work()
  } catch (error) {
    return error as MusigError
  }
  throw new Error('it did not fail')
}

/** Returns the error of a call that failed without ending the state machine. */
function errorOf(machine: LoadedMachine, call: () => unknown): string {
  const count = () => Object.values(machine.watch.report().failures).reduce((sum, failures) => sum + failures, 0)
  const before = count()
  call()
  assert.is(count(), before + 1)
  return machine.watch.report().lastFailure?.error ?? ''
}

test('every call arrives with its arguments, and its response is returned', async () => {
  const { machine, failures, file } = await started()
  assert.is(machine.check(give('')), 'empty')
  assert.is(machine.check(give('x')), undefined)
  const place = { batchId: 'ab'.repeat(32), index: 2, heights: new Map([['a', 7]]), txId: 'cd'.repeat(32) }
  const told = { batchId: place.batchId, index: 2, heights: { a: 7 }, txId: place.txId }
  const before = machine.digest()
  assert.equal(machine.apply(give('täxt “1”'), place), { ok: true, result: { text: 'täxt “1”', place: told } })
  assert.is.not(machine.digest().join(), before.join())
  assert.equal(machine.query('texts'), ['täxt “1”'])
  assert.is(machine.query('nothing'), undefined)
  const snapshot = machine.snapshot()
  assert.is(new TextDecoder().decode(snapshot), '["täxt “1”"]')
  machine.restore(new TextEncoder().encode('[]'))
  assert.equal(machine.digest(), before)
  machine.restore(snapshot)
  assert.equal(machine.query('texts'), ['täxt “1”'])
  machine.close()
  machine.close()
  await until('the end of the program', () => running(file).length === 0)
  assert.equal(failures, [])
})

longTest('a payload of the largest size and a state of some megabytes fit', async () => {
  const { machine } = await started()
  const large = 'x'.repeat(256 * 1024)
  for (let i = 0; i < 8; i++) assert.ok(apply(machine, large).ok)
  const snapshot = machine.snapshot()
  assert.ok(snapshot.length > 2 * 1024 * 1024)
  machine.restore(snapshot)
  assert.equal(machine.snapshot(), snapshot)
  machine.close()
})

const MISBEHAVIOUR: [text: string, message: RegExp][] = [
  ['die', /exited with code 3 \(during apply of transaction [0-9a-f]{64}\)$/],
  ['die loudly', /was terminated by SIGTERM; last stderr output: the last words \(during apply/],
  ['hang', /did not answer within 500 ms \(during apply/],
  ['not json', /sent an invalid response to apply: not JSON: “hello”/],
  ['two lines', /wrote more than one line/],
  ['another id', /not an object with "id": 2/],
  ['no receipt', /receipt: “ok” is neither true nor false/],
  ['more fields', /unknown field “more”/],
  ['not a number', /not JSON: “{"id":2/],
  ['no end', /did not answer within 500 ms/],
  ['not utf-8', /not UTF-8/],
  ['closes stdout', /closed its output|ended with/],
]

for (const [text, message] of isLongRun ? MISBEHAVIOUR : MISBEHAVIOUR.slice(0, 4))
  test(`${text}: the subprocess is terminated, all later calls fail, and the owner is notified once`, async () => {
    const { machine, failures, file } = await started()
    assert.ok(apply(machine, 'fine').ok)
    machine.query('texts')
    // Only a subprocess that hangs or never finishes should time out. A short limit for the other
    // cases would make the test depend on machine load.
    const { machine: second, failures: failuresOfSecond } = await started(
      file,
      /did not answer/.test(message.source) ? { callMs: 500 } : {},
    )
    const error = failureOf(() => apply(second, text))
    assert.is(error.code, 'MACHINE_FAILED')
    assert.match(error.message, message)
    assert.ok(error.message.startsWith(`the state machine ${file} `), error.message)
    assert.not.match(error.message, /\n/)
    for (const call of [
      () => apply(second, 'fine'),
      () => second.check(give('x')),
      () => second.digest(),
      () => second.query('texts'),
    ])
      assert.is(failureOf(call), error)
    assert.equal(failuresOfSecond, [error])
    assert.ok(apply(machine, 'another one goes on').ok)
    machine.close()
    await until('the end of the program and of what it started', () => running(file).length === 0)
    assert.equal(failures, [])
  })

test('unsolicited output, and an exit between calls, are reported at once', async () => {
  const { machine, failures, file } = await started()
  assert.ok(apply(machine, 'unasked').ok)
  await until('the failure', () => failures.length > 0)
  assert.match(failures[0]?.message ?? '', /wrote to stdout while no call was pending: “and another thing·”$/)
  assert.is(
    failureOf(() => machine.digest()),
    failures[0],
  )
  await until('the end of the program', () => running(file).length === 0)

  const other = await started()
  execFileSync('pkill', ['-KILL', '-f', `node ${other.file}`])
  await until('the failure', () => other.failures.length > 0)
  assert.match(other.failures[0]?.message ?? '', /was terminated by SIGKILL$/)
})

test('an error response fails only that call', async () => {
  const file = copy()
  const machine = await loadMachine(await machineFileName(file), file)
  assert.equal(apply(machine, 'says it failed'), { ok: false, reason: 'the state machine failed' })
  const txId = positionOf(give('')).txId
  assert.equal(machine.watch.report().failures, { apply: 1 })
  assert.equal(machine.watch.report().lastFailure, { call: 'apply', txId, error: 'no such thing' })
  assert.ok(apply(machine, 'fine').ok)
  assert.throws(() => machine.restore(new TextEncoder().encode('[')), 'the state machine')
  machine.close()
})

test('a number that would be rounded fails the call; version 1 clusters still round it and log that once', async () => {
  const { machine, failures } = await started()
  assert.is(
    errorOf(machine, () => apply(machine, 'long number')),
    'its response contains the number 9007199254740993, which cannot be represented exactly; return it as a string',
  )
  assert.ok(apply(machine, 'fine').ok)
  assert.equal(failures, [])
  machine.close()
  const { machine: first, warnings } = await started(copy(), {}, 1)
  for (let i = 0; i < 2; i++)
    assert.equal(apply(first, 'long number'), { ok: true, result: [0.1, 1797919510532109000, 9007199254740992] })
  assert.equal(warnings, [
    'its response contains the number 9007199254740993, which cannot be represented exactly; return it as a string. In this cluster such numbers are rounded',
  ])
  first.close()
})

test('a receipt that is too long or too deep fails only that call, as for a module, because clients can cause it', async () => {
  const { machine, failures } = await started()
  assert.match(
    errorOf(machine, () => apply(machine, 'deep')),
    /^its response is nested too deeply$/,
  )
  assert.match(
    errorOf(machine, () => apply(machine, 'too long')),
    /^its response has more than 1049600 bytes$/,
  )
  assert.match(
    errorOf(machine, () => apply(machine, 'a little too long')),
    /^its receipt has more than 1048576 bytes$/,
  )
  assert.ok(apply(machine, 'goes on').ok)
  machine.close()
  assert.equal(failures, [])
})

test('an oversized read response fails only that call, so reads and state sync cannot stop a signer', async () => {
  const { machine, failures } = await started(copy(), { lineBytes: 100_000, stateBytes: 1000 })
  const large = 'x'.repeat(40_000)
  for (let i = 0; i < 6; i++) assert.ok(apply(machine, large).ok)
  assert.match(
    errorOf(machine, () => assert.throws(() => machine.query('texts'), /more than 100000 bytes/)),
    /^its response has more than 100000 bytes$/,
  )
  assert.match(
    errorOf(machine, () => machine.offer?.()),
    /^its response has more than 102000 bytes$/,
  )
  assert.ok(apply(machine, 'goes on').ok)
  assert.is(machine.query('nothing'), undefined)
  machine.close()
  assert.equal(failures, [])
})

test('stderr of the subprocess is forwarded, within limits', async () => {
  const { machine, said } = await started()
  assert.ok(apply(machine, 'says much').ok)
  await until('its lines', () => said.length >= 100)
  await new Promise((resolve) => setTimeout(resolve, 200))
  assert.is(said.length, 100)
  assert.is(said[0], 'a line')
  machine.close()
})

test('a program that cannot start or speaks another protocol is rejected with a reason', async () => {
  const cases: [content: string, message: RegExp, stateMs?: number][] = [
    ['#!/nowhere/at/all\n', /exited with code 12[67]; last stderr output: .*not found/],
    [
      '#!/bin/sh\necho hello\n',
      /sent an invalid response to digest: not JSON: “hello” \(during digest\)|wrote to stdout while no call was pending/,
    ],
    ['#!/bin/sh\nexit 0\n', /exited with code 0/],
    ['#!/bin/sh\nread -r line; echo \'{"id":1,"value":"ff"}\'; read -r line\n', /digest: 1 bytes, not 32/],
    ['#!/bin/sh\nread -r line; echo \'{"id":1,"value":"0x"}\'; read -r line\n', /digest: not lower-case hex/],
    ['#!/bin/sh\nsleep 1000\n', /did not answer within 300 ms/, 300],
  ]
  for (const [content, message, stateMs] of cases) {
    const file = copy(content)
    const error = await started(file, stateMs === undefined ? {} : { stateMs }).then(
      () => undefined,
      (reason: MusigError) => reason,
    )
    assert.is(error?.code, 'MACHINE_FAILED')
    assert.match(error?.message ?? '', message)
    await until('the end of the program', () => running(file).length === 0)
  }
})

/** Starts a parent process with a state machine, and resolves once it has printed a line. */
async function parentOf(file: string, text: string) {
  const child = spawn(process.execPath, [PARENT, file, text], { stdio: ['ignore', 'pipe', 'inherit'] })
  let printed = ''
  child.stdout.setEncoding('utf8').on('data', (part: string) => {
    printed += part
  })
  await until('the call', () => printed.includes('calls\n'))
  return { child, printed: () => printed }
}

for (const text of isLongRun ? ['hang', 'idle'] : ['hang'])
  test(`killing the parent also ends its subprocess (${text})`, async () => {
    const file = copy()
    const { child } = await parentOf(file, text)
    await until('the program', () => running(file).length > 1)
    child.kill('SIGKILL')
    await until('the end of the program', () => running(file).length === 0)
    await until('the end of what it started', () =>
      running('sleep 1000').every((line) => !line.startsWith('/bin/sleep')),
    )
  })

longTest('a parent that was suspended for longer than the response timeout continues with the response', async () => {
  const { child, printed } = await parentOf(copy(), 'late')
  child.kill('SIGSTOP')
  await new Promise((resolve) => setTimeout(resolve, 3000))
  child.kill('SIGCONT')
  await until('the receipt', () => printed().includes('receipt'))
  assert.match(printed(), /receipt {"ok":true,"result":"late"}/)
  child.kill('SIGKILL')
})

test('the largest receipt fits into a line', () => {
  assert.ok(MACHINE_LIMITS.lineBytes > 1024 * 1024)
})

test.run()
