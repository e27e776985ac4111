// runs in CI
/** Queries and checks never keep transactions from the workers, and a slow host halts nothing. */

import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { MusigError } from '../../../../src/lib/base/errors.js'
import { machineFileName, readMachineCode } from '../../../../src/lib/node/execution/machine-code.js'
import { MAX_WAITING } from '../../../../src/lib/node/execution/waiting-calls.js'
import { controllerFor, LOCAL_CALLER, OWN_WORK, serviceCaller, userCaller } from '../../../../src/lib/system/caller.js'
import { until } from '../../../until.js'
import { Bench, codeOf, newFolder, startPooled, TestBatch } from './runtime-bench.js'

const codeIn = (work: Promise<unknown>) =>
  work.then(String, ({ code, name }: MusigError) => (name === 'AbortError' ? name : code))

/** Its queries and checks append a character to a file, and then block until `open` is called. */
async function gatedMachine(workers: number) {
  const [calls, gate] = [join(newFolder(), 'calls'), join(newFolder(), 'gate')]
  writeFileSync(calls, '')
  const code = await codeOf(`import { appendFileSync, existsSync } from 'node:fs'
    function block() {
      appendFileSync(${JSON.stringify(calls)}, '.')
      while (!existsSync(${JSON.stringify(gate)})) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 5)
    }
    export const check = ({ deps }) => (deps[0] === 'slow' ? block() : undefined)
    export const apply = () => ({ ok: true })
    export const query = () => block() ?? 'answer'`)
  const runtime = await startPooled(code, { workers, limits: { callMs: 600_000 } })
  return { runtime, calls: () => readFileSync(calls).length, open: () => writeFileSync(gate, '') }
}

const transactionsOn = (key: string, length: number) =>
  new TestBatch(0, Array(length).fill({ deps: [key] })).tasks.map(({ transaction }) => transaction)

test('queries leave a worker to checks and transactions, are limited, and end with their client', async () => {
  const { runtime, calls, open } = await gatedMachine(2)
  try {
    const first = runtime.query('a', undefined, OWN_WORK)
    await until('the first query', () => calls() === 1)
    const clients = Array.from({ length: MAX_WAITING.reads }, () => controllerFor(LOCAL_CALLER))
    const outcomes = clients.map(({ signal }) => codeIn(runtime.query('a', 0, signal)))
    assert.is(await outcomes.at(-1), 'BUSY')
    assert.equal(await runtime.check(transactionsOn('a', 1), OWN_WORK), [undefined])
    const bench = new Bench(runtime)
    bench.start([{ deps: ['a'] }])
    await until('the commit', () => bench.commitAll())
    for (const client of clients) client.abort()
    assert.equal(new Set(await Promise.all(outcomes)), new Set(['AbortError', 'BUSY']))
    open()
    assert.equal([await first, await runtime.query('a', undefined, OWN_WORK), calls()], ['answer', 'answer', 2])
  } finally {
    await runtime.close()
  }
})

test('a dry run overtakes a full line of slow queries, and the slow dry runs of another token', async () => {
  const code = await codeOf(`const sleep = () => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 50)
    export const apply = ({ deps }) => ({ ok: true, result: deps[0] === 'slow' && sleep() })
    export const query = sleep`)
  const runtime = await startPooled(code, { workers: 1 })
  try {
    const dryRuns = (tokenName: string, length: number) =>
      new TestBatch(0, Array(length).fill({ deps: [tokenName] })).tasks.map((task) =>
        runtime.dryRun(task, [], controllerFor(serviceCaller(tokenName)).signal),
      )
    let finished = 0
    const count = (calls: Promise<unknown>[]) => calls.map((call) => call.then(() => finished++, String))
    await Promise.race(count(Array.from({ length: MAX_WAITING.reads }, () => runtime.query('a', undefined, OWN_WORK))))
    count(dryRuns('slow', MAX_WAITING.reads))
    await Promise.all(dryRuns('quick', 1))
    assert.ok(finished < 200, `${finished}`)
  } finally {
    await runtime.close()
  }
})

test('dry runs that end their workers are charged to their caller', async () => {
  const code = await codeOf(`export const apply = ({ deps }) => (deps[0] === 'fatal' ? process.exit(1) : { ok: true })`)
  const runtime = await startPooled(code, { workers: 1 })
  try {
    const dryRuns = (name: string, length: number) =>
      new TestBatch(0, Array(length).fill({ deps: [name] })).tasks.map((task) =>
        runtime.dryRun(task, [], controllerFor(serviceCaller(name)).signal),
      )
    let failed = 0
    await Promise.race(dryRuns('fatal', 20).map((call) => call.catch(() => failed++)))
    await Promise.all(dryRuns('quick', 1))
    assert.ok(failed <= 4, `${failed}`)
  } finally {
    await runtime.close()
  }
})

test('ranges that wait for a busy key leave their seats to other users', async () => {
  const code = await codeOf(`export const apply = () => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0)`)
  const runtime = await startPooled(code, { workers: 1, limits: { callMs: 600_000 } })
  const greedy = controllerFor(userCaller('token', 'customers', 'greedy', 'key'))
  try {
    new Bench(runtime).start([{ deps: ['busy:1'] }])
    for (let i = 0; i < 4; i++) void codeIn(runtime.query('busy:*', 0, greedy.signal))
    assert.equal(
      await runtime.query('other:*', 0, controllerFor(userCaller('token', 'customers', 'ann', 'key')).signal),
      { entries: [], next: null },
    )
  } finally {
    greedy.abort()
    await runtime.close()
  }
})

test('waiting checks are limited except for small submissions, and end with their client', async () => {
  const { runtime, calls, open } = await gatedMachine(1)
  try {
    const first = runtime.check(transactionsOn('slow', 1), OWN_WORK)
    await until('the first check', () => calls() === 1)
    const client = controllerFor(LOCAL_CALLER)
    const abandoned = codeIn(runtime.check(transactionsOn('slow', MAX_WAITING.checks - 1), client.signal))
    assert.is(await codeIn(runtime.check(transactionsOn('a', 17), OWN_WORK)), 'BUSY')
    const small = runtime.check(transactionsOn('a', 16), OWN_WORK)
    client.abort()
    assert.is(await abandoned, 'AbortError')
    open()
    assert.equal([(await first).length, (await small).length, calls()], [1, 16, 1])
  } finally {
    await runtime.close()
  }
})

test('a token whose checks fill the queue gives way to another one', async () => {
  const { runtime, calls, open } = await gatedMachine(1)
  try {
    const checkAs = (token: string, key: string, count: number) =>
      runtime.check(transactionsOn(key, count), controllerFor(serviceCaller(token)).signal)
    const first = checkAs('greedy', 'slow', 1)
    await until('the first check', () => calls() === 1)
    const flood = codeIn(checkAs('greedy', 'a', MAX_WAITING.checks - 1))
    const modest = checkAs('modest', 'a', 17)
    open()
    assert.equal([(await modest).length, (await first).length, await flood], [17, 1, 'BUSY'])
  } finally {
    await runtime.close()
  }
})

test('a small submission is checked even if its token must give way', async () => {
  const { runtime, calls, open } = await gatedMachine(1)
  try {
    const checkAs = (token: string, key: string, count: number) =>
      runtime.check(transactionsOn(key, count), controllerFor(serviceCaller(token)).signal).then(
        ({ length }) => length,
        ({ code }: MusigError) => code,
      )
    const first = checkAs('importer', 'slow', 1)
    await until('the first check', () => calls() === 1)
    const later = [
      checkAs('importer', 'a', MAX_WAITING.checks - 1),
      checkAs('importer', 'a', 16),
      checkAs('modest', 'a', 17),
    ]
    open()
    assert.equal(await Promise.all([first, ...later]), [1, 'BUSY', 16, 17])
  } finally {
    await runtime.close()
  }
})

test('a call in the sandbox runs until it has used its budget, however long that takes', async () => {
  const file = join(newFolder(), 'machine.mjs')
  writeFileSync(file, "import 'musig:sandbox?steps=1000000000'\nexport function apply() { for (;;); }")
  const code = await readMachineCode(await machineFileName(file), file)
  const runtime = await startPooled(code, { workers: 1, limits: { callMs: 1, stateMs: 1 } })
  try {
    const batch = new Bench(runtime).start([{ deps: ['a'] }])
    await runtime.idle()
    assert.equal(batch.receipts, [{ ok: false, reason: 'the state machine exceeded its budget of 1000000000 steps' }])
  } finally {
    await runtime.close()
  }
})

test.run()
