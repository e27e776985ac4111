// time limit: 900 s
// runs in CI
/**
 * State machines loaded from a file: they are identified by digest or rejected with a reason, have
 * isolated variables, and cannot stop a signer.
 */
import { spawnSync } from 'node:child_process'
import { chmodSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { canonicalJson, type Json } from '../../../src/lib/base/canonical-json.js'
import type { MusigError } from '../../../src/lib/base/errors.js'
import type * as Loader from '../../../src/lib/node/execution/state-machine-loader.js'
import { MAX_RECEIPT_BYTES } from '../../../src/lib/protocol/machines/receipt-validation.js'
import type { Transaction } from '../../../src/lib/protocol/model/transaction.js'
import { until } from '../../until.js'

/** Use the built loader, because each thread would transpile the sources again. */
const LOADER = new URL('../../../dist/lib/node/execution/state-machine-loader.js', import.meta.url).href
const { checkMachineFile, loadMachine, machineFileName, upgradeMachineName } = (await import(LOADER)) as typeof Loader
const folder = mkdtempSync(join(tmpdir(), 'musig-machine-'))
const transaction: Transaction = {
  deps: [],
  payload: Uint8Array.of(1),
  client: null,
  nonce: Uint8Array.of(1),
  expiry: null,
  signature: null,
}
const position = { batchId: '00'.repeat(32), index: 0, heights: new Map(), txId: '12'.repeat(32) }

const METHODS =
  'query() { throw 1 } digest() { return new Uint8Array(32) } snapshot() { return new Uint8Array() } restore() {}'
const file = (name: string, content: string): string => {
  const path = join(folder, name)
  writeFileSync(path, content)
  return path
}
const withMethods = (name: string, methods: string) =>
  file(name, `export default class { check() {} ${METHODS} ${methods} }`)

async function load(path: string, options: Parameters<typeof loadMachine>[2] = {}) {
  return loadMachine(await machineFileName(path), path, options)
}

async function messageOf(work: Promise<unknown>): Promise<string> {
  return work.then(
    () => 'no error',
    (error: Error) => (error.name === 'MusigError' ? error.message : `not an operating error: ${error}`),
  )
}

test.after(() => rmSync(folder, { recursive: true, force: true }))

test('built-in state machines need no file, and a file is required if the manifest names one', async () => {
  assert.is((await loadMachine('documents')).constructor.name, 'Documents')
  assert.match(await messageOf(loadMachine('ducoments')), /unknown state machine/)
  assert.match(await messageOf(loadMachine('sha256:00')), /pass that file with --machine-file/)
  assert.match(await messageOf(loadMachine('documents', file('x.mjs', ''))), /built-in/)
})

test('a class or a function creates a new state machine each time', async () => {
  const asClass = file(
    'class.mjs',
    `export default class { check() {} apply() { return { ok: true, result: 'c' } } ${METHODS} }`,
  )
  const asFunction = file(
    'function.js',
    `export default async () => ({ check() {}, apply() { return { ok: true, result: 'f' } }, ${METHODS.replaceAll('} ', '}, ')} })`,
  )
  for (const [path, result] of [
    [asClass, 'c'],
    [asFunction, 'f'],
  ] as const) {
    const name = await machineFileName(path)
    assert.match(name, /^sha256:[0-9a-f]{64}$/)
    assert.is(await checkMachineFile(path), name)
    const machine = await loadMachine(name, path)
    assert.equal(machine.apply(transaction, position), { ok: true, result })
    assert.is(machine.check(transaction), undefined)
  }
})

test('output from the trial load of a module stays out of stdout, and work that it leaves running blocks nothing', () => {
  const path = file(
    'busy.mjs',
    `console.log('printed'); setInterval(() => {}, 1000); export default class { check() {} apply() {} ${METHODS} }`,
  )
  // Load the sources, as `npm run dev` does.
  const url = new URL('../../../src/lib/node/execution/state-machine-loader.ts', import.meta.url).href
  const script = `import(${JSON.stringify(url)}).then(({ checkMachineFile }) => checkMachineFile(${JSON.stringify(path)})).then(console.log)`
  const { status, stdout, stderr } = spawnSync(process.execPath, ['--import', 'tsx', '-e', script], {
    encoding: 'utf8',
    timeout: 60_000,
  })
  assert.is(status, 0, stderr)
  assert.match(stdout, /^sha256:[0-9a-f]{64}\n$/)
  assert.match(stderr, /printed/)
})

test('the name of a file says whether it is keyed, and whether it comes in by an upgrade', async () => {
  const program = (name: string, describe: string, digest: string) => {
    const path = file(
      name,
      `#!/bin/sh\nread -r line\ncase "$line" in *describe*) ${describe};; *) ${digest};; esac\nread -r line\n`,
    )
    chmodSync(path, 0o755)
    return path
  }
  const [keyed, error] = [`echo '{"id":1,"value":{"interface":"keyed"}}'`, `echo '{"id":1,"error":"no"}'`]
  for (const [path, suffix, upgraded] of [
    [withMethods('whole.mjs', 'apply() {}'), '', '/3'],
    [file('keyed.mjs', 'export function apply() {}'), '/6/keyed', '/5/keyed'],
    [program('whole', 'exit 1', `echo '{"id":1,"value":"${'00'.repeat(32)}"}'`), '/2', '/3'],
    [program('no-digest', 'exit 1', error), '/2', '/3'],
    [program('keyed', keyed, error), '/5/keyed', '/5/keyed'],
    [program('strict-keyed', keyed, 'exit 1'), '/5/keyed', '/5/keyed'],
  ] as const) {
    const digest = await machineFileName(path)
    assert.equal([await checkMachineFile(path), await upgradeMachineName(path)], [digest + suffix, digest + upgraded])
  }
})

for (const [body, message, limits] of [
  ['for (;;);', /did not answer within 200 ms/, { callMs: 200 }],
  ['process.exit(3)', /exited with code 3/, {}],
] as const)
  test(`a module is stopped and reported as a program is: ${body}`, async () => {
    const failures: MusigError[] = []
    const path = withMethods('ends.mjs', `apply() { ${body} }`)
    const machine = await load(path, { limits, failed: (error) => failures.push(error) })
    assert.throws(() => machine.apply(transaction, position), message)
    assert.throws(() => machine.digest(), `(during apply of transaction ${position.txId})`)
    assert.equal(
      failures.map(({ code }) => code),
      ['MACHINE_FAILED'],
    )
  })

test('an exception in a timer ends only the module’s thread; output and rejected promises go to the log', async () => {
  const lines: unknown[] = []
  const log = { error() {}, warn() {}, info: (fields: object) => lines.push(fields) }
  const path = withMethods(
    'stray.mjs',
    'apply() { console.log("a", 1); Promise.reject("harmless"); setTimeout(() => { throw new Error("stray") }) }',
  )
  const failures: MusigError[] = []
  const machine = await load(path, { log, failed: (error) => failures.push(error) })
  machine.apply(transaction, position)
  await until('the failure', () => failures.length > 0)
  assert.match(failures[0]?.message ?? '', /did not handle an error: stray$/)
  assert.equal(
    lines.slice(0, 2),
    ['a 1', 'harmless'].map((text) => ({ event: 'machine-output', machine: text })),
  )
})

test('state machines from one file share no variables, so one process can run several signers, also in sequence', async () => {
  const path = file(
    'shared.mjs',
    `let count = 0; export default class { check() {} apply() { return { ok: true, result: ++count } } ${METHODS} }`,
  )
  const [one, other] = [await load(path), await load(path)]
  for (const machine of [one, one, other]) machine.apply(transaction, position)
  assert.equal(one.apply(transaction, position), { ok: true, result: 3 })
  assert.equal(other.apply(transaction, position), { ok: true, result: 2 })
})

test('the code that runs is the code that was hashed, and errors name the file', async () => {
  const path = withMethods('where.mjs', 'apply() { throw new Error("here") }')
  const errors: Error[] = []
  const machine = await load(path, {
    log: { error: (fields) => errors.push((fields as { err: Error }).err), warn() {}, info() {} },
  })
  machine.apply(transaction, position)
  assert.match(errors[0]?.stack ?? '', new RegExp(`${path}\\?\\d+:1:`))
})

const REFUSED: [name: string, content: string, message: RegExp][] = [
  ['wrong.mjs', 'export default () => ({ check() {} })', /has no method “apply”/],
  ['none.mjs', 'export const nothing = 0', /default export is neither a class nor a function/],
  ['empty.js', '', /default export is neither/],
  ['nothing.js', 'export default () => undefined', /has no method “check”/],
  [
    'throws.js',
    'export default class { constructor() { throw new Error("not today") } }',
    /cannot load a state machine from .*: not today$/,
  ],
  [
    'syntax.js',
    'export default class {',
    /cannot load a state machine from .*: Unexpected end of input \(node --check/,
  ],
  [
    'imports.js',
    "import './other.js'\nexport default class {}",
    /imports “\.\/other\.js”, but the manifest’s digest covers only one file: bundle it/,
  ],
  ['package.js', "import 'musig-paxos'\nexport default class {}", /imports “musig-paxos”/],
  ['common.cjs', 'module.exports = class {}', /is CommonJS/],
  ['typed.ts', 'export default class {}', /is not JavaScript yet: build it/],
  ['machine.py', '#!/usr/bin/env python3\n', /not executable; run: chmod \+x/],
  ['binary.js', '\0\x01\x02', /cannot load a state machine/],
]

for (const [name, content, message] of REFUSED)
  test(`the loader rejects: ${name}`, async () => {
    const path = file(name, content)
    const reason = await messageOf(load(path))
    assert.match(reason, message)
    assert.not.match(reason, /data:text/)
    assert.match(await messageOf(checkMachineFile(path)), message)
  })

test('the loader rejects a wrong digest, a folder, and a missing or unreadable file', async () => {
  assert.match(
    await messageOf(loadMachine('sha256:00', file('any.mjs', ''))),
    /its digest is sha256:[0-9a-f]{64}, not sha256:00/,
  )
  assert.match(await messageOf(machineFileName(join(folder, 'missing.mjs'))), /does not exist/)
  mkdirSync(join(folder, 'folder.js'))
  assert.match(await messageOf(machineFileName(join(folder, 'folder.js'))), /is a folder/)
  chmodSync(file('closed.mjs', ''), 0o000)
  if (process.getuid?.() !== 0)
    assert.match(await messageOf(machineFileName(join(folder, 'closed.mjs'))), /cannot be read \(EACCES\)/)
})

test('Node’s own modules may be imported', async () => {
  const path = file(
    'node.mjs',
    `import { createHash } from 'node:crypto'; export default class { check() {} apply() { return { ok: true, result: createHash('md5').update('').digest('hex') } } ${METHODS} }`,
  )
  assert.equal((await load(path)).apply(transaction, position), {
    ok: true,
    result: 'd41d8cd98f00b204e9800998ecf8427e',
  })
})

test('an exception fails the transaction, and is counted and logged with it', async () => {
  const path = file(
    'fails.mjs',
    `export default class { check() { throw 1 } apply() { throw new RangeError('out of it') } ${METHODS} }`,
  )
  const lines: [object, string][] = []
  const machine = await load(path, { log: { error: (...line) => lines.push(line), warn() {}, info() {} } })
  assert.is(machine.check(transaction), 'the state machine fails on it')
  assert.equal(machine.apply(transaction, position), { ok: false, reason: 'the state machine failed' })
  assert.throws(() => machine.query('x'), /failed in a query: 1$/)
  const { failures, lastFailure } = machine.watch.report()
  assert.equal(failures, { check: 1, apply: 1, query: 1 })
  assert.equal(lastFailure, { call: 'query', txId: null, error: '1' })
  const [fields, text] = lines[1] ?? [{}, '']
  assert.is(text, 'the state machine failed in apply')
  assert.is((fields as { txId: string }).txId, position.txId)
  assert.instance((fields as { err: Error }).err, RangeError)
})

test('a state machine that overwrites its transaction does not affect other copies', async () => {
  const spoil =
    '{ t.deps.push("x"); for (const b of [t.payload, t.nonce, t.client, t.signature]) b.fill(9); return WHAT }'
  const path = file(
    'spoils.mjs',
    `export default class { check(t) ${spoil.replace('WHAT', 'undefined')} apply(t) ${spoil.replace('WHAT', '{ ok: true, result: 1 }')} ${METHODS} }`,
  )
  const machine = await load(path)
  const make = (): Transaction => ({
    ...transaction,
    deps: ['a'],
    payload: Uint8Array.of(1, 2),
    client: new Uint8Array(32),
    signature: new Uint8Array(64),
  })
  const mine = make()
  assert.is(machine.check(mine), undefined)
  assert.equal(machine.apply(mine, position), { ok: true, result: 1 })
  assert.equal(mine, make())
})

test('each kind of failure is logged a limited number of times, and always counted', async () => {
  const path = withMethods('often.mjs', 'apply() { throw 1 }')
  let lines = 0
  const machine = await load(path, { log: { error: () => lines++, warn() {}, info() {} } })
  for (let i = 0; i < 2500; i++) machine.apply(transaction, position)
  assert.is(lines, 22)
  assert.equal(machine.watch.report().failures, { apply: 2500 })
})

const NONSENSE: [string, string][] = [
  ['nothing', 'undefined'],
  ['a text', "'ok'"],
  ['a list', '[]'],
  ['no ok', '({ result: 1 })'],
  ['no reason', '({ ok: false })'],
  ['a circle', '(() => { const a = { ok: true }; a.result = a; return a })()'],
  ['a bigint', '({ ok: true, result: 1n })'],
  ['a promise', 'Promise.resolve({ ok: true, result: 1 })'],
  ['a promise that fails', 'Promise.reject(new Error("later"))'],
  ['too much', `({ ok: true, result: 'x'.repeat(${MAX_RECEIPT_BYTES}) })`],
  ['too deep', `({ ok: true, result: JSON.parse('['.repeat(500) + ']'.repeat(500)) })`],
]

test('an invalid receipt fails the transaction', async () => {
  const receipts = NONSENSE.map(([, value]) => `() => ${value}`).join()
  const machine = await load(withMethods('nonsense.mjs', `apply({ payload }) { return [${receipts}][payload[0]]() }`))
  for (const [i, [what]] of NONSENSE.entries()) {
    const receipt = machine.apply({ ...transaction, payload: Uint8Array.of(i) }, position)
    assert.equal(receipt, { ok: false, reason: 'the state machine failed' }, what)
    assert.equal(machine.watch.report().failures, { apply: i + 1 }, what)
  }
})

test('a rejected promise from any method does not end the process', async () => {
  const failing = (name: string) => `async ${name}() { throw new Error('later') }`
  const machine = await load(
    file(
      'later.mjs',
      `export default class { ${['check', 'apply', 'query', 'digest', 'snapshot', 'restore'].map(failing).join(' ')} }`,
    ),
  )
  assert.is(machine.check(transaction), 'the state machine fails on it')
  assert.throws(() => machine.query('a'), /returned a promise/)
  assert.equal(machine.digest(), new Uint8Array(32))
  assert.throws(() => machine.snapshot(), /returned a promise, but state machines must be synchronous/)
  assert.throws(() => machine.restore(new Uint8Array()), /returned a promise/)
  // By now Node would have ended the process.
  await new Promise((resolve) => setTimeout(resolve, 20))
})

test('a receipt of any depth is either canonically encodable or invalid', async () => {
  const path = withMethods(
    'deep.mjs',
    'apply(t) { return { ok: true, result: JSON.parse(new TextDecoder().decode(t.payload)) } }',
  )
  const machine = await load(path)
  for (const depth of [200, 400, 1000, 1800, 1900, 2000, 3000]) {
    const payload = new TextEncoder().encode(`${'[{"b":'.repeat(depth)}1${',"a":1}]'.repeat(depth)}`)
    const receipt = machine.apply({ ...transaction, payload }, position)
    assert.is(receipt.ok, depth === 200)
    canonicalJson(receipt as Json)
  }
})

test('a receipt is copied as plain JSON, and a long reason is truncated', async () => {
  const path = withMethods(
    'copy.mjs',
    'kept = { list: [] }; apply() { this.kept.list.push(new Date(0)); return { ok: true, result: this.kept, more: 1 } }',
  )
  const machine = await load(path)
  const first = machine.apply(transaction, position)
  machine.apply(transaction, position)
  assert.equal(first, { ok: true, result: { list: ['1970-01-01T00:00:00.000Z'] } })
  const long = await load(withMethods('long.mjs', "apply() { return { ok: false, reason: 'x'.repeat(5000) } }"))
  assert.is(JSON.stringify(long.apply(transaction, position)).length < 1100, true)
})

test('a check result that is neither a reason nor undefined counts as a failure, and null counts as undefined', async () => {
  for (const [value, expected] of [
    ['null', undefined],
    ["''", 'the state machine fails on it'],
    ['true', 'the state machine fails on it'],
    ["'no'", 'no'],
  ])
    assert.is(
      (
        await load(file('check.mjs', `export default class { apply() {} ${METHODS} check() { return ${value} } }`))
      ).check(transaction),
      expected,
    )
})

test('a failing digest yields 32 zeros, and a failing snapshot stops the node', async () => {
  const failures: MusigError[] = []
  const path = file(
    'state.mjs',
    'export default class { check() {} apply() {} query() {} digest() { return new Uint8Array(31) } snapshot() { throw new Error("too large") } restore() { throw new Error("torn") } }',
  )
  const machine = await load(path, { failed: (error) => failures.push(error) })
  assert.equal(machine.digest(), new Uint8Array(32))
  assert.equal(machine.watch.report().failures, { digest: 1 })
  assert.throws(() => machine.snapshot(), 'the state machine failed in snapshot: too large')
  assert.throws(() => machine.restore(new Uint8Array()), 'the state machine failed in restore: torn')
  assert.equal(
    failures.map(({ code }) => code),
    ['MACHINE_FAILED', 'MACHINE_FAILED'],
  )
})

test.run()
