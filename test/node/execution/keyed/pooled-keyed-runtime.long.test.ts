// runs in CI
/**
 * Tests what waits for what in the keyed runtime, and fatal and held tasks. A slow task blocks until
 * the test creates a file, so no test depends on a duration.
 */

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { MusigError } from '../../../../src/lib/base/errors.js'
import type { PooledRuntimeOptions } from '../../../../src/lib/node/execution/keyed/pooled-keyed-runtime.js'
import { OWN_WORK } from '../../../../src/lib/system/caller.js'
import { until } from '../../../until.js'
import { Bench, codeOf, newFolder, type Scripted, startPooled, TestBatch } from './runtime-bench.js'
import { type Script, scriptedMachine, serialMachine } from './scripted-machine.js'

const source = scriptedMachine({ hasQueries: true })
const [code, fixed] = [await codeOf(source), await codeOf(scriptedMachine({ version: 2 }))]

let current: Bench | undefined
test.after.each(() => current?.runtime.close())

async function newBench(options: Partial<PooledRuntimeOptions> = {}): Promise<Bench> {
  current = new Bench(await startPooled(code, options))
  return current
}

const on = (keys: string, script: Script = {}): Scripted => ({ deps: [...keys], script })
const versionsOf = ({ receipts }: TestBatch) =>
  receipts.map((receipt) => (receipt?.ok ? (receipt.result as { version: number }).version : receipt))
const errorOf = (work: Promise<unknown>) => work.then(String, ({ code, message }: MusigError) => `${code} ${message}`)

function newGate(): { waitFor: string[]; open(): void } {
  const file = join(newFolder(), 'gate')
  return { waitFor: [file], open: () => writeFileSync(file, '') }
}

test('a slow task delays only the tasks and queries that depend on it, even in its own group', async () => {
  const bench = await newBench({ workers: 2, spareCores: () => 0 })
  const { runtime } = bench
  const { waitFor, open } = newGate()
  assert.is(runtime.workers, 1)
  const first = bench.start([on('a'), on('x', { waitFor }), on('b'), on('xy'), on('y'), on('abcde')])
  const second = bench.start([on('z'), on('y'), on('a')])
  await until('the unrelated receipts', () => first.finished.length === 3 && second.finished.length === 2)
  let isAnswered = false
  const waiting = runtime.query('y', undefined, OWN_WORK).finally(() => (isAnswered = true))
  assert.ok(await runtime.query('a', undefined, OWN_WORK))
  const third = bench.start([on('y', { ending: 'delete' })])
  // The range includes the blocked keys, but its page is full before them.
  assert.equal(((await runtime.query('sum:', undefined, OWN_WORK)) as { keys: string[] }).keys, [...'abcde'])
  assert.equal([first.finished, second.finished, third.finished, isAnswered], [[0, 2, 5], [0, 2], [], false])
  open()
  assert.ok(await waiting)
  await until('all receipts', () => bench.commitAll())
  assert.is(await runtime.query('y', undefined, OWN_WORK), undefined)
})

test('slow tasks on different keys run at the same time, on no more workers than allowed', async () => {
  const bench = await newBench({ workers: 4, spareCores: () => 0 })
  const folder = newFolder()
  const waitFor = [...'abcd'].map((key) => join(folder, key))
  bench.start([...'abcdef'].map((key) => on(key, { create: join(folder, key), waitFor })))
  await until('four tasks that wait for each other', () => bench.commitAll())
  assert.is(bench.runtime.workers, 4)
})

test('a range is filled up to its limit although uncommitted tasks have deleted some of its keys', async () => {
  const bench = await newBench({ workers: 1 })
  bench.start([on('abcdefgh')])
  await until('the commit', () => bench.commitAll())
  bench.start([on('ac', { ending: 'delete' })])
  assert.equal(((await bench.runtime.query('sum:', undefined, OWN_WORK)) as { keys: string[] }).keys, [...'bdefg'])
})

test('results that do not fit into the shared memory arrive intact', async () => {
  const bench = await newBench({ workers: 1 })
  const serial = await serialMachine(source)
  const batch = bench.start([
    on('a'),
    on('abcd', { pad: 500_000 }),
    ...[...'abcdabcd'].map((k) => on(k, { pad: 400_000 })),
  ])
  await until('all receipts', () => bench.commitAll())
  assert.equal(
    batch.receipts,
    batch.tasks.map(({ transaction, position }) => serial.apply(transaction, position)),
  )
  assert.equal(bench.runtime.digest(), serial.digest())
})

test('above the limit of uncommitted writes, later batches run only while their results are small', async () => {
  const bench = await newBench({ workers: 1, limits: { uncommittedBytes: 1000 } })
  const first = bench.start([on('a', { pad: 2000 })])
  await until('the first receipt', () => first.isComplete)
  const [second, third] = [bench.start([on('b', { pad: 9000 }), on('b')]), bench.start([on('c')])]
  await until('the small result', () => third.isComplete)
  // An upgrade waits like this, and must not lift the limit.
  const idle = bench.runtime.idle()
  // The only worker would have run the tasks between these two calls.
  for (const _ of [1, 2]) await bench.runtime.query('sum:a', undefined, OWN_WORK)
  assert.equal(second.finished, [])
  bench.commitOne()
  await idle
  const serial = await serialMachine(source)
  for (const { tasks, receipts } of bench.batches)
    assert.equal(
      receipts,
      tasks.map(({ transaction, position }) => serial.apply(transaction, position)),
    )
})

test('a repair lifts the limit of uncommitted writes, because the oldest batch is held', async () => {
  const bench = await newBench({ workers: 1, limits: { uncommittedBytes: 1000 } })
  bench.runtime.hold([new TestBatch(0, [on('a')]).txId(0)])
  const first = bench.start([on('a'), on('b', { pad: 2000 })])
  await until('the first receipt', () => first.finished.length === 1)
  const second = bench.start([on('c', { pad: 9000 })])
  for (const _ of [1, 2]) await bench.runtime.query('sum:b', undefined, OWN_WORK)
  await bench.runtime.idle()
  assert.ok(second.isComplete)
})

test('a fatal task is named exactly and holds its dependents, which a repair runs on the new code', async () => {
  const bench = await newBench({ workers: 2 })
  const { runtime } = bench
  const first = bench.start([on('a'), on('b'), on('b', { ending: 'exit' }), on('a'), on('bc')])
  const waiting = errorOf(runtime.query('c', undefined, OWN_WORK))
  await runtime.idle()
  const second = bench.start([on('c'), on('d')])
  await runtime.idle()
  assert.equal([[...first.fatal.keys()], runtime.held()], [[2], [first.txId(2)]])
  assert.match(first.fatal.get(2) ?? '', 'exited with code 7')
  for (const error of [await waiting, await errorOf(runtime.query('c*', undefined, OWN_WORK))])
    assert.match(error, 'MACHINE_FAILED cannot answer the query: it depends on a transaction that is held')
  const refusal = await runtime.query('c', undefined, OWN_WORK).catch((error: unknown) => error)
  assert.match(Object(refusal).forOperators, first.txId(2))
  assert.ok(await runtime.query('d', undefined, OWN_WORK))

  assert.match(await errorOf(runtime.resume(await codeOf('export const apply = 1'), runtime.held())), 'BAD_INPUT')
  assert.equal(runtime.held(), [first.txId(2)])
  await runtime.resume(fixed, runtime.held())
  await until('all receipts', () => bench.commitAll())
  assert.equal([...versionsOf(first), ...versionsOf(second)], [1, 1, 2, 1, 2, 2, 1])
})

test('a task that ends one worker, but not a new one, is not fatal', async () => {
  const bench = await newBench({ workers: 1 })
  const batch = bench.start([on('a'), on('a', { exitOnce: join(newFolder(), 'once') }), on('a')])
  await bench.runtime.idle()
  assert.equal([versionsOf(batch), batch.fatal.size, bench.runtime.workers], [[1, 1, 1], 0, 1])
})

test('a task that never returns is stopped and is fatal', async () => {
  const bench = await newBench({ workers: 1, limits: { callMs: 500 } })
  const batch = bench.start([on('a'), on('b', { ending: 'hang' }), on('c')])
  await bench.runtime.idle()
  assert.equal(batch.finished, [0, 2])
  assert.match(batch.fatal.get(1) ?? '', 'did not answer within 500 ms')
})

test('listed tasks are held without running, and each repair releases only its own', async () => {
  const bench = await newBench()
  const { runtime } = bench
  const transactions = [on('a'), on('b'), on('a'), on('ab'), on('c')]
  const ids = new TestBatch(0, transactions)
  runtime.hold([ids.txId(0), ids.txId(1)])
  const batch = bench.start(transactions)
  await runtime.resume(fixed, [ids.txId(0)])
  await runtime.idle()
  assert.equal([versionsOf(batch), runtime.held()], [[2, undefined, 2, undefined, 1], [ids.txId(1)]])
  await runtime.resume(code, [ids.txId(1)])
  await runtime.idle()
  assert.equal([versionsOf(batch), batch.fatal.size], [[2, 1, 2, 1, 1], 0])
})

test('a check or a query that ends its workers fails alone, and halts nothing', async () => {
  const bench = await newBench({ workers: 1 })
  const { runtime } = bench
  const { tasks } = new TestBatch(0, [on('a'), on('a', { ending: 'exit in check' }), on('a', { ending: 'invalid' })])
  const reasons = await runtime.check(
    tasks.map(({ transaction }) => transaction),
    OWN_WORK,
  )
  assert.equal(reasons, [undefined, 'the state machine fails on it', 'it is invalid'])
  assert.match(await errorOf(runtime.query('sum:exit', undefined, OWN_WORK)), /^MACHINE_FAILED .* exited with code 1/)
  const batch = bench.start([on('a', { ending: 'invalid' })])
  await runtime.idle()
  assert.equal(batch.receipts, [{ ok: false, reason: 'it is invalid' }])
  assert.equal(runtime.machine.watch.report().failures, { check: 1, query: 1 })
})

test('closing ends the queries that wait, and reports nothing as fatal', async () => {
  const bench = await newBench({ workers: 2 })
  const batch = bench.start([on('a', { waitFor: newGate().waitFor })])
  const waiting = errorOf(bench.runtime.query('a', undefined, OWN_WORK))
  await bench.runtime.query('b', undefined, OWN_WORK)
  await bench.runtime.stop()
  assert.match(await waiting, 'the state machine has stopped')
  assert.is(batch.fatal.size, 0)
})

test.run()
