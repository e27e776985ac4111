// runs in CI
/** A worker of the sandbox fetches large values, and those of a search for keys, when it needs them. */

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { MessagePort } from 'node:worker_threads'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { MusigError, present } from '../../../../src/lib/base/errors.js'
import { ClientCalls } from '../../../../src/lib/node/execution/keyed/client-calls.js'
import type { PooledKeyedRuntime } from '../../../../src/lib/node/execution/keyed/pooled-keyed-runtime.js'
import { machineFileName, readMachineCode } from '../../../../src/lib/node/execution/machine-code.js'
import { controllerFor, OWN_WORK, userCaller } from '../../../../src/lib/system/caller.js'
import { until } from '../../../until.js'
import { Bench, newFolder, startPooled, TestBatch } from './runtime-bench.js'

const NOTES = `import 'musig:sandbox'
export function apply({ payload }, state) {
  const { read = [], write = [], length } = JSON.parse(new TextDecoder().decode(payload))
  try {
    const result = read.map((key) => state.get(key)?.length ?? 0)
    for (const key of write) state.set(key, length ? 'x'.repeat(length) : null)
    return { ok: true, result }
  } catch {
    return { ok: true, result: 'caught' }
  }
}`
type Script = { read?: string[]; write?: string[]; length?: number }
const deps = [...'abcdefghijklmnop']
let bench: Bench<PooledKeyedRuntime, Script>
let loaded: string[] = []
let isBroken = false

test.before(async () => {
  const file = join(newFolder(), 'notes.mjs')
  writeFileSync(file, NOTES)
  bench = new Bench(await startPooled(await readMachineCode(await machineFileName(file), file), { workers: 2 }))
  const { values } = bench.runtime
  const getLatest = values.getLatest.bind(values)
  values.getLatest = (key) => {
    if (isBroken) throw new MusigError('STORE_FAILED', 'the disk has failed')
    loaded.push(key)
    return getLatest(key)
  }
})
test.after(() => bench.runtime.close())

async function resultsOf(...scripts: Script[]): Promise<unknown[]> {
  loaded = []
  const batch = bench.start(scripts.map((script) => ({ deps, script })))
  await until('the batch is committed', () => bench.commitAll())
  return batch.receipts.map((receipt) => (receipt?.ok ? receipt.result : receipt?.reason))
}

test('a large value is loaded only when it is read', async () => {
  await resultsOf({ write: deps, length: 20_000 })
  assert.equal(await resultsOf({}, { read: ['c'] }, {}), [[], [20_000], []])
  assert.equal(loaded, ['c'])
})

test('few of many medium values are loaded in advance', async () => {
  await resultsOf({ write: deps, length: 16_000 })
  assert.equal(await resultsOf({ read: ['p'] }), [[16_000]])
  assert.equal(loaded, [...'abcdep'])
})

test('a read sees the earlier writes and deletions of its group', async () => {
  await resultsOf({ write: deps, length: 20_000 })
  const changes = [30_000, 0, 5, 40_000, 0].map((length) => ({ read: ['a'], write: ['a'], length }))
  assert.equal(await resultsOf(...changes), [[20_000], [30_000], [0], [5], [40_000]])
})

test('one run of a search finds all keys, and a plain dry run stops at the first', async () => {
  await resultsOf({ write: deps, length: 7 })
  const task = present(
    new TestBatch(0, [{ deps: ['z'], script: { read: ['c', 'z', 'a'], write: ['b'] } }]).tasks[0],
    'a task',
  )
  const { usedKeys, receipt } = await bench.runtime.dryRun({ ...task, isSearch: true }, [], OWN_WORK)
  assert.equal([usedKeys, receipt], [[...'czab'], { ok: true, result: [7, 0, 7] }])
  assert.is((await bench.runtime.dryRun(task, [], OWN_WORK)).undeclaredKey, 'c')
})

/** Runs one search for each of 40 callers at once, and counts the messages to the workers. */
async function searchTogether(readBy: (caller: number) => string[], length = 7): Promise<number> {
  const { postMessage } = MessagePort.prototype
  let messages = 0
  MessagePort.prototype.postMessage = function (...message) {
    messages++
    postMessage.apply(this, message)
  }
  const search = async (caller: number) => {
    const read = readBy(caller)
    const task = present(new TestBatch(0, [{ deps: ['z'], script: { read } }]).tasks[0], 'a task')
    const transaction = { ...task.transaction, client: new Uint8Array(32).fill(caller) }
    const { signal } = controllerFor(userCaller('page', 'customers', String(caller), 'key'))
    const { usedKeys, receipt } = await bench.runtime.dryRun({ ...task, transaction, isSearch: true }, [], signal)
    const result = read.map((key) => (deps.includes(key) ? length : 0))
    assert.equal([usedKeys, receipt], [read, { ok: true, result }])
  }
  await Promise.all(Array.from({ length: 40 }, (_, caller) => search(caller))).finally(() => {
    MessagePort.prototype.postMessage = postMessage
  })
  return messages
}

/** Loads cannot tell the runs, because a slow worker gives calls back, which load their values again. */
async function countRuns(work: () => Promise<unknown>): Promise<number> {
  const { read } = ClientCalls.prototype
  let runs = 0
  ClientCalls.prototype.read = function <Result>(...call: Parameters<typeof read>) {
    runs++
    return read.apply(this, call) as Promise<Result>
  }
  await work().finally(() => {
    ClientCalls.prototype.read = read
  })
  return runs
}

test('searches that read varying rows need one run each, once the workers have seen those rows', async () => {
  await resultsOf({ write: deps, length: 7 })
  let round = 0
  await until('each search needs one run', async () => {
    round++
    return (await countRuns(() => searchTogether((caller) => [deps[(caller + round) % deps.length] ?? '']))) === 40
  })
})

test('concurrent searches find their keys with fewer messages than there are keys', async () => {
  await resultsOf({ write: deps, length: 7 })
  await searchTogether(() => deps.toReversed())
  const readBy = (caller: number) => ['a', `own ${caller}`, 'b']
  const messages = await searchTogether(readBy)
  assert.ok(messages > 0 && messages < 120, `${messages} messages`)
  const runs = await countRuns(() => searchTogether(readBy))
  assert.is(runs, 40, 'a sender that uses the same keys again needs one run')
})

test('concurrent searches read each key of a new row once, and notice a value among such keys', async () => {
  await resultsOf({ write: deps, length: 7 })
  const newKeys = (caller: number) => [1, 2, 3, 4, 5].map((number) => `new ${caller} ${number}`)
  loaded = []
  await searchTogether(newKeys)
  assert.is(loaded.filter((key) => key.startsWith('new')).length, 200)
  await searchTogether((caller) => [`newer ${caller}`, 'p', `newest ${caller}`, 'o'])
})

test('a search never ends with a value that an earlier one was sent, if that has changed or is gone', async () => {
  await resultsOf({ write: deps, length: 7 })
  for (const [key, length] of [
    ['k', 9],
    ['l', 0],
  ] as const) {
    for (let round = 0; round < 3; round++) await searchTogether(() => [key])
    // The senders' own latest keys would come with their values.
    await searchTogether((caller) => [`own ${caller}`])
    await resultsOf({ write: [key], length })
    await searchTogether(() => [key], length)
  }
})

test('a value that the store cannot read never leads to a receipt', async () => {
  await resultsOf({ write: deps, length: 20_000 })
  isBroken = true
  const batch = bench.start([{ deps, script: { read: ['a'] } }])
  await until('the transaction ends', () => batch.fatal.size > 0 || batch.isComplete)
  assert.equal(batch.finished, [])
})

test.run()
