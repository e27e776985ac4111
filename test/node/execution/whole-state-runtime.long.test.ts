// runs in CI
/**
 * The runtime of whole-state machines: lock step with commits, checks and queries that end the
 * state machine, fatal transactions, and their repair.
 */

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { toHex } from '../../../src/lib/base/bytes.js'
import type { MusigError } from '../../../src/lib/base/errors.js'
import { type MachineCode, machineFileName, readMachineCode } from '../../../src/lib/node/execution/machine-code.js'
import type { BatchTasks, Task } from '../../../src/lib/node/execution/machine-runtime.js'
import type * as Runtime from '../../../src/lib/node/execution/whole-state/whole-state-runtime.js'
import { positionOf, transactionOf } from '../../../src/lib/protocol/machines/compliance-test-harness.js'
import { controllerFor, LOCAL_CALLER, OWN_WORK } from '../../../src/lib/system/caller.js'
import { until } from '../../until.js'

/** Use the built module, because each thread would transpile the sources again. */
const { WholeStateRuntime } = (await import(
  new URL('../../../dist/lib/node/execution/whole-state/whole-state-runtime.js', import.meta.url).href
)) as typeof Runtime

const folder = mkdtempSync(join(tmpdir(), 'musig-whole-state-'))
const opened: Runtime.WholeStateRuntime[] = []
test.after.each(async () => {
  for (const runtime of opened.splice(0)) await runtime.close()
})
test.after(() => rmSync(folder, { recursive: true, force: true }))

let files = 0
/** A module that appends `label` and the payload to each key. `overrides` replaces methods. */
async function codeOf(label: string, overrides = '', suffix = ''): Promise<MachineCode> {
  const file = join(folder, `machine-${files++}.mjs`)
  writeFileSync(
    file,
    `import { createHash } from 'node:crypto'
    import { existsSync, writeFileSync } from 'node:fs'
    const text = (bytes) => Buffer.from(bytes).toString()
    class Base {
      state = {}
      check(t) { if (text(t.payload) === 'kills check') process.exit(1); if (text(t.payload) === 'bad') return 'bad' }
      apply(t) {
        for (const key of t.deps) this.state[key] = (this.state[key] ?? '') + '${label}' + text(t.payload)
        return { ok: true, result: t.deps.map((key) => this.state[key]).join() }
      }
      query(path) { if (path === 'kill') process.exit(2); return this.state[path] }
      keysOf(path) { return path === 'all' ? undefined : [path] }
      json() { return JSON.stringify(Object.entries(this.state).sort()) }
      digest() { return createHash('sha256').update(this.json()).digest() }
      snapshot() { return Buffer.from(this.json()) }
      restore(bytes) { this.state = Object.fromEntries(JSON.parse(text(bytes))) }
    }
    export default class extends Base { ${overrides} }`,
  )
  return readMachineCode((await machineFileName(file)) + suffix, file)
}

/** Changes the state, and then exits on the payload `!`. */
const EXITS =
  "apply(t) { const receipt = super.apply(t); if (text(t.payload) === '!') process.exit(3); return receipt }"

/** Starts a runtime behind a small queue that commits batches in order, as the node's does. */
async function nodeOf(code: MachineCode, options: Partial<Runtime.WholeStateOptions> = {}) {
  const failures: MusigError[] = []
  const runtime = await WholeStateRuntime.start(code, { failed: (error) => failures.push(error), ...options })
  opened.push(runtime)
  const results = new Map<string, unknown>()
  const fatal = new Map<string, string>()
  const digestsAtHalts: Uint8Array[] = []
  const commits: { digest: string; state: string | undefined }[] = []
  const started: { batch: BatchTasks; missing: number }[] = []
  const ids = new Map<string, string>()
  let number = 0
  const commit = () => {
    for (let [oldest] = started; oldest?.missing === 0; [oldest] = started) {
      started.shift()
      runtime.commit(oldest.batch)
      const state = runtime.canCapture ? Buffer.from(runtime.machine.snapshot()).toString() : undefined
      commits.push({ digest: toHex(runtime.digest()), state })
    }
  }
  const idOf = (name: string) => {
    if (!ids.has(name)) ids.set(name, (ids.size + 1).toString(16).padStart(64, '0'))
    return ids.get(name) ?? ''
  }
  /** Starts a batch. A transaction is written `KEYS:PAYLOAD`, with one letter for each key. */
  const start = (names: string[], isReplay = false) => {
    const tasks = names.map((name): Task => {
      const [keys = '', payload = ''] = name.split(':')
      const transaction = transactionOf({ deps: [...keys], payload })
      return { transaction, position: { ...positionOf(transaction), txId: idOf(name) } }
    })
    const nameOf = (task: Task) => names[tasks.indexOf(task)] ?? ''
    const done = () => {
      entry.missing--
      queueMicrotask(commit)
    }
    const batch: BatchTasks = {
      ...{ batchId: '00'.repeat(32), number: number++, tasks, isReplay },
      onReceipt(task, receipt) {
        assert.not.ok(results.has(nameOf(task)), 'a task gets one receipt')
        results.set(nameOf(task), receipt.ok ? receipt.result : receipt)
        done()
      },
      onFatal(task, reason) {
        fatal.set(nameOf(task), reason)
        digestsAtHalts.push(runtime.digest())
      },
      onBlocked() {},
      defer() {
        entry.missing++
        return done
      },
    }
    const entry = { batch, missing: tasks.length }
    started.push(entry)
    runtime.start(batch)
  }
  return { runtime, failures, fatal, digestsAtHalts, commits, start, idOf, results: () => Object.fromEntries(results) }
}

const messageOf = (work: Promise<unknown>) =>
  work.then(
    () => 'no error',
    (error: Error) => error.message,
  )

test('slow queries let a batch go first, and those whose client is gone never run', async () => {
  const slow = `query() { Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 30); return ++this.queries }
    queries = 0`
  const { runtime, start, results } = await nodeOf(await codeOf('', slow))
  const client = controllerFor(LOCAL_CALLER)
  const answers = Array.from({ length: 100 }, () => runtime.query('a', 0, client.signal).catch(() => undefined))
  start(['a:1'])
  await until('the receipt', () => 'a:1' in results())
  client.abort()
  const answered = (await Promise.all(answers)).filter(Boolean).length
  assert.ok(answered < 100)
  assert.is(await runtime.query('a', undefined, OWN_WORK), answered + 1)
})

test('each commit shows the state after its batch, although later batches and queries have started', async () => {
  const { runtime, start, commits } = await nodeOf(await codeOf(''))
  const empty = toHex(runtime.digest())
  for (const batch of [['a:1', 'b:2'], [], ['a:3']]) start(batch)
  const answer = runtime.query('a', undefined, OWN_WORK)
  start(['a:4'])
  assert.is(toHex(runtime.digest()), empty)
  assert.is(await answer, '13')
  await runtime.idle()
  assert.equal(
    commits.map(({ state }) => state),
    ['1', '1', '13', '134'].map((a) => `[["a","${a}"],["b","2"]]`),
  )
  assert.is(new Set([empty, ...commits.map(({ digest }) => digest)]).size, 4)
})

test('a replay computes the digest only at its end, and where it halts', async () => {
  const { runtime, start, commits, idOf } = await nodeOf(await codeOf(''))
  for (const batch of [['a:1'], ['a:2'], []]) start(batch, true)
  await runtime.idle()
  assert.equal(
    commits.map(({ digest }) => digest.length),
    [0, 64, 64],
  )
  runtime.hold([idOf('a:4')])
  for (const batch of [['a:3'], ['a:4'], ['b:5']]) start(batch, true)
  await runtime.idle()
  const live = await nodeOf(await codeOf(''))
  live.start(['a:1', 'a:2', 'a:3'])
  await live.runtime.idle()
  assert.equal(runtime.digest(), live.runtime.digest())
})

test('a replay knows its digest at the moment when it reports a fatal transaction', async () => {
  const { runtime, start, digestsAtHalts } = await nodeOf(await codeOf('', EXITS))
  for (const batch of [['a:1'], ['a:!']]) start(batch, true)
  await runtime.idle()
  assert.is(runtime.digest().length, 32)
  assert.equal(digestsAtHalts, [runtime.digest()])
})

for (const [how, recovery] of [
  ['the log alone', {}],
  ['a snapshot and the log', { logBytes: 1 }],
] as const)
  test(`fatal transactions and their dependents wait for one repair, and all others run (from ${how})`, async () => {
    const { runtime, start, results, fatal, commits, idOf, failures } = await nodeOf(await codeOf('o', EXITS), {
      recovery,
    })
    for (const batch of [['a:1'], ['b:2', 'a:!', 'ac:3', 'd:4'], ['c:5', 'e:!', 'd:6'], []]) start(batch)
    await runtime.idle()
    const given = { 'a:1': 'o1', 'b:2': 'o2', 'd:4': 'o4', 'd:6': 'o4o6' }
    assert.equal(results(), given)
    assert.equal([...fatal.keys()], ['a:!', 'e:!'])
    assert.is(fatal.get('a:!'), `the state machine exited with code 3 (during apply of transaction ${idOf('a:!')})`)
    assert.equal(runtime.held(), [idOf('a:!'), idOf('e:!')])
    assert.equal([commits.length, toHex(runtime.digest()), runtime.canCapture], [1, commits[0]?.digest, false])
    assert.is(await runtime.query('d', undefined, OWN_WORK), 'o4o6')
    for (const path of ['c', 'all'])
      assert.match(await messageOf(runtime.query(path, undefined, OWN_WORK)), /this node is halted/)

    const broken = await codeOf('x', "restore() { throw new Error('no') }", '/3')
    assert.match(await messageOf(runtime.resume(broken, runtime.held())), /failed in restore: no/)
    assert.equal(results(), given)
    await runtime.resume(await codeOf('n', '', '/3'), runtime.held())
    await runtime.idle()
    assert.equal(results(), { ...given, 'a:!': 'o1n!', 'ac:3': 'o1n!n3,n3', 'c:5': 'n3n5', 'e:!': 'n!' })
    const state = '[["a","o1n!n3"],["b","o2"],["c","n3n5"],["d","o4o6"],["e","n!"]]'
    assert.equal(
      commits.slice(1).map((commit) => [commit.digest.length, commit.state]),
      [
        [0, undefined],
        [64, state],
        [64, state],
      ],
    )
    assert.equal(failures, [])
  })

test('a listed transaction is held without running, and a repair releases only those that it lists', async () => {
  const { runtime, start, results, fatal, idOf } = await nodeOf(await codeOf('o'))
  runtime.hold([idOf('a:1'), idOf('b:2')])
  start(['a:1', 'b:2', 'ab:3', 'a:4', 'c:5'])
  await runtime.resume(await codeOf('n', '', '/3'), [idOf('a:1')])
  await runtime.idle()
  assert.equal(results(), { 'c:5': 'o5', 'a:1': 'n1' })
  assert.equal([runtime.held(), fatal.size], [[idOf('b:2')], 0])
})

test('a transaction that ends the state machine only once is not fatal', async () => {
  const marker = JSON.stringify(join(folder, 'marker'))
  const once = `apply(t) { if (!existsSync(${marker})) { writeFileSync(${marker}, ''); process.exit(1) } return super.apply(t) }`
  const { runtime, start, results, fatal } = await nodeOf(await codeOf('', once))
  start(['a:1'])
  await runtime.idle()
  assert.equal([results(), fatal.size], [{ 'a:1': '1' }, 0])
})

test('a query or a check that ends the state machine fails alone', async () => {
  const { runtime, start, results, failures } = await nodeOf(await codeOf(''), { isSigner: true })
  start(['a:1'])
  assert.match(
    await messageOf(runtime.query('kill', undefined, OWN_WORK)),
    /^the state machine exited with code 2 \(during query\)/,
  )
  start(['a:2'])
  const batch = ['fine', 'kills check', 'bad'].map((payload) => transactionOf({ deps: [], payload }))
  const reasons = [undefined, 'the state machine fails on it', 'bad']
  assert.equal(
    batch.map((transaction) => runtime.machine.check(transaction, batch)),
    reasons,
  )
  assert.is(await runtime.query('a', undefined, OWN_WORK), '12')
  assert.equal([results(), failures], [{ 'a:1': '1', 'a:2': '12' }, []])
  assert.equal(runtime.machine.watch.report().failures, { query: 1, check: 1 })
})

test('a client’s check that ends the state machine does not make another signer’s batch invalid', async () => {
  const { runtime } = await nodeOf(await codeOf('', '', '/3'), { isSigner: true })
  const submitted = runtime.check([transactionOf({ deps: [], payload: 'kills check' })], OWN_WORK)
  // The client's call is sent in a microtask.
  await Promise.resolve()
  assert.is(runtime.machine.check(transactionOf({ deps: [], payload: 'fine' })), undefined)
  assert.equal(await submitted, ['the state machine fails on it'])
})

test('a stream of reads does not starve execution', async () => {
  const { runtime, start, results } = await nodeOf(await codeOf(''))
  let left = 200
  const read = async () => {
    while (left-- > 0 && !results()['a:1']) await runtime.keysOf('a', OWN_WORK)
  }
  const readers = [read(), read()]
  start(['a:1'])
  await Promise.all(readers)
  assert.ok(left > 0)
})

test('a state machine that ends at every snapshot keeps executing after its log is dropped', async () => {
  const recovery = { logBytes: 1, maxLogBytes: 1 }
  const { runtime, start, results, failures } = await nodeOf(await codeOf('', 'snapshot() { process.exit(1) }'), {
    recovery,
  })
  // The queue of this test takes a snapshot at each commit, if it may.
  Object.defineProperty(runtime, 'canCapture', { value: false })
  for (const payload of '1234') start([`a:${payload}`])
  await messageOf(runtime.idle())
  assert.equal([results()['a:4'], failures], ['1234', []])
})

test('after an upgrade, the snapshot is migrated, and check runs at admission and before apply', async () => {
  const migrate = "migrate(bytes) { return Buffer.from(text(bytes).replace('old', 'new')) }"
  const snapshot = Buffer.from('[["a","old"]]')
  const { runtime, start, results } = await nodeOf(await codeOf('', migrate, '/3'), { snapshot, migrates: true })
  const submitted = ['kills check', 'fine', 'bad'].map((payload) => transactionOf({ deps: [], payload }))
  assert.equal(await runtime.check(submitted, OWN_WORK), ['the state machine fails on it', undefined, 'bad'])
  start(['a:bad', 'a:1'])
  assert.is(Buffer.from(await runtime.snapshot()).toString(), '[["a","new1"]]')
  assert.equal(results(), { 'a:bad': { ok: false, reason: 'bad' }, 'a:1': 'new1' })
})

test('a digest that ends the state machine is not called again, and execution goes on', async () => {
  const digest = 'digest() { if (this.state.a) process.exit(1); return super.digest() }'
  const { runtime, start, results, commits } = await nodeOf(await codeOf('', digest))
  for (const batch of [['a:1', 'a:2'], ['a:3']]) start(batch)
  await runtime.idle()
  assert.equal(results(), { 'a:1': '1', 'a:2': '12', 'a:3': '123' })
  assert.is(commits.at(-1)?.digest, '00'.repeat(32))
  assert.equal(runtime.machine.watch.report().failures, { digest: 1 })
})

test('the node stops rather than continue from a snapshot that restores another state', async () => {
  const { runtime, start, failures } = await nodeOf(await codeOf('', 'restore() {}'), { recovery: { logBytes: 1 } })
  for (const batch of [['a:1'], ['a:2']]) start(batch)
  await messageOf(runtime.query('kill', undefined, OWN_WORK))
  await until('the failure', () => failures.length > 0)
  assert.match(failures[0]?.message ?? '', /another digest after restoring its own snapshot/)
})

test('a program is not started again from a file that has changed', async () => {
  const file = join(folder, 'program')
  const script = `#!/bin/sh\nread -r line; echo '{"id":1,"value":"${'00'.repeat(32)}"}'; read -r line\n`
  writeFileSync(file, script, { mode: 0o700 })
  const { runtime, failures } = await nodeOf(await readMachineCode(await machineFileName(file), file))
  writeFileSync(file, `${script}# changed\n`)
  assert.match(await messageOf(runtime.query('any', undefined, OWN_WORK)), /exited with code 0/)
  await until('the failure', () => failures.length > 0)
  assert.match(failures[0]?.message ?? '', /is not the state machine of the manifest/)
})

test.run()
