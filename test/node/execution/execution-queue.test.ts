/** The execution queue, with a runtime that lags and finishes transactions out of order. */

import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises'
import { pino } from 'pino'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { utf8 } from '../../../src/lib/base/bytes.js'
import type { MusigError } from '../../../src/lib/base/errors.js'
import { SeededRandom } from '../../../src/lib/base/prng.js'
import { ReadConsistency } from '../../../src/lib/node/api/reads/read-consistency.js'
import { refusalsOf } from '../../../src/lib/node/api/writes/admit-transactions.js'
import { QUEUE_LIMITS } from '../../../src/lib/node/execution/execution-queue.js'
import { Executor } from '../../../src/lib/node/execution/executor.js'
import type { Task } from '../../../src/lib/node/execution/machine-runtime.js'
import { finishReplay } from '../../../src/lib/node/replica/checkpoints/restore-progress.js'
import { formatWatermark } from '../../../src/lib/protocol/contract/session-token.js'
import type { ExecutedBatch } from '../../../src/lib/protocol/core/events-and-effects.js'
import { Journal } from '../../../src/lib/protocol/core/journal/journal.js'
import { Append } from '../../../src/lib/protocol/machines/append-log.js'
import { controllerFor, LOCAL_CALLER, OWN_WORK } from '../../../src/lib/system/caller.js'
import { freshSeed } from '../../fresh-seed.js'
import { SmallCluster } from '../../protocol/core/small-cluster.js'
import { executeNow } from './execute-now.js'
import { LaggingRuntime, type Verdict } from './lagging-runtime.js'
import { loaded } from './loaded-machine.js'

/** Orders one batch for each list of keys, with one transaction for each key. */
function ordered(...batches: string[][]) {
  const cluster = new SmallCluster({ n: 3 })
  let count = 0
  for (const keys of batches) {
    const transactions = keys.map((key) => ({ ...cluster.transaction([key]), payload: utf8(`${count++}`) }))
    cluster.submitAll(0, transactions)
    cluster.run(1000)
  }
  const executed = cluster.executed[0] ?? []
  assert.equal(
    executed.map(({ batch }) => batch.txIds.length),
    batches.map(({ length }) => length),
  )
  return { cluster, executed, journal: cluster.signers[0]?.journal as Journal }
}

function laggingNode(journal: Journal, limits: Partial<typeof QUEUE_LIMITS> = {}) {
  const runtime = new LaggingRuntime(loaded(new Append()), () => new Append())
  const executor = new Executor(runtime, { queueLimits: { ...QUEUE_LIMITS, ...limits } })
  const host = { journal, failures: [] as MusigError[] }
  executor.queue.attach({ journal: () => host.journal, failed: (error) => host.failures.push(error) })
  const proceed = async (verdictOf: (task: Task) => Verdict) => {
    runtime.proceed(verdictOf)
    // The queue works in time slices, so wait until a pause passes without progress.
    for (let before = -1; before !== executor.executedBatches + executor.queue.startedBatches; await nextTurn()) {
      before = executor.executedBatches + executor.queue.startedBatches
      await sleep(2)
    }
  }
  return { runtime, executor, queue: executor.queue, host, proceed }
}

const onKey = (key: string, verdict: Verdict) => (task: Task) => (task.transaction.deps.includes(key) ? verdict : 'run')
const idOf = (executed: readonly ExecutedBatch[], batch: number, index = 0) => executed[batch]?.batch.txIds[index] ?? ''
const errorOf = (promise: Promise<unknown>) =>
  promise.then(
    () => assert.unreachable(),
    (error: MusigError) => error,
  ) as Promise<MusigError>

const { cluster, executed, journal } = ordered(['a', 'b'], ['b'], ['a'], ['c'], ['b'], ['c'])

test('a receipt reaches its client before the batch commits, even in the batch of a slow transaction', async () => {
  const { executor, queue, proceed } = laggingNode(journal)
  for (const batch of executed) queue.add(batch)
  const ended: string[] = []
  for (const index of [0, 1])
    void executor.waiting.wait([idOf(executed, 0, index)], 60_000).then(() => ended.push('ab'[index] ?? ''))
  await proceed(onKey('a', 'wait'))
  assert.equal(ended, ['b'])
  assert.is(executor.outcome(idOf(executed, 4))?.receipt.ok, true)
  assert.is(executor.waiting.batchOf(idOf(executed, 2)), executed[2]?.batch.id)
  assert.is(executor.latest(100).length, 7)
  assert.equal([executor.executedBatches, executor.executedTransactions, queue.lag], [0, 0, 6])
  await proceed(() => 'run')
  assert.equal(ended, ['b', 'a'])
  assert.equal([executor.executedBatches, queue.lag, queue.earlyOutcomes.size], [6, 0, 0])
})

test('any order of receipts and any limit give the history of serial execution', async () => {
  const serial = new Executor(loaded(new Append()))
  const expected = executed.map((batch) => [executeNow(serial, batch), serial.machineDigest, serial.reached])
  const seed = freshSeed()
  const random = new SeededRandom(seed)
  for (let run = 0; run < 15; run++) {
    const batches = 1 + random.upTo(5)
    const { executor, queue, runtime, proceed } = laggingNode(journal, { batches })
    const seen: unknown[] = []
    queue.onCommit((_, outcomes) => seen.push([outcomes, executor.machineDigest, executor.reached]))
    for (let next = 0; next < executed.length || queue.lag > 0; ) {
      if (next < executed.length && random.upTo(2) > 0) queue.add(executed[next++] as ExecutedBatch)
      else await proceed(() => (random.upTo(7) === 0 ? 'run' : 'wait'))
      assert.ok(runtime.started.length <= batches)
    }
    assert.equal(seen, expected, `seed ${seed}`)
  }
})

for (const limits of [{ batches: 2 }, { transactions: 3 }, { bytes: (executed[0]?.batch.bytes.length ?? 0) + 1 }])
  test(`a full queue starts nothing more, and refuses only new transactions: ${Object.keys(limits)}`, async () => {
    const { executor, queue, runtime, proceed } = laggingNode(journal, limits)
    for (const batch of executed) queue.add(batch)
    assert.equal([runtime.started.length, queue.backlogSize], [2, 4])
    assert.is(executor.waiting.batchOf(idOf(executed, 5)), null, 'a transaction of the backlog is pending')
    const transactions = [cluster.transaction(['new']), ...(executed[5]?.batch.transactions ?? [])]
    const refuse = () => refusalsOf({ executor, journal }, transactions, ['0'.repeat(64), idOf(executed, 5)], OWN_WORK)
    const refusals = await refuse()
    assert.equal(
      [...refusals].map(([index, { code, definite }]) => [index, code, definite]),
      [[0, 'BUSY', true]],
    )
    assert.match(refusals.get(0)?.message ?? '', /6 batches behind/)
    await proceed(() => 'run')
    assert.equal([executor.executedBatches, (await refuse()).size], [6, 0])
  })

test('the backlog waits while the journal lacks its next batch', async () => {
  const { executor, queue, host, proceed } = laggingNode(journal, { batches: 1 })
  for (const batch of executed) queue.add(batch)
  host.journal = new Journal(cluster.manifest)
  await proceed(() => 'run')
  assert.is(executor.executedBatches, 1)
  // A starting peer must not wait for the batch, because it fetches nothing until it has started.
  await finishReplay(executor, pino({ level: 'silent' }))
  host.journal = journal
  await queue.settle()
  assert.is(executor.executedBatches, 6)
})

test('a runtime that needs later batches gets them despite the limits', async () => {
  const { queue, runtime, proceed } = laggingNode(journal, { batches: 1 })
  for (const batch of executed.slice(0, 5)) queue.add(batch)
  runtime.needsLaterBatches = true
  queue.add(executed[5] as ExecutedBatch)
  await proceed(() => 'wait')
  assert.is(runtime.started.length, 6)
})

test('reads wait for batches to start, and subscriptions for them to commit', async () => {
  const { executor, queue, proceed } = laggingNode(journal, { batches: 2 })
  const reads = new ReadConsistency(executor, async () => true)
  const tokenAfter = (count: number) => {
    const other = new Executor(loaded(new Append()))
    for (const batch of executed.slice(0, count)) executeNow(other, batch)
    return formatWatermark(other.reached as NonNullable<Executor['reached']>)
  }
  for (const batch of executed.slice(0, 2)) queue.add(batch)
  await proceed(onKey('a', 'wait'))
  assert.is(formatWatermark(queue.startedWatermark as NonNullable<Executor['reached']>), tokenAfter(2))
  await reads.awaitLinearizable('b', 20, controllerFor(LOCAL_CALLER))
  assert.is(await reads.awaitCommitted(null, 20, OWN_WORK), false)

  queue.add(executed[2] as ExecutedBatch)
  await reads.awaitSessionToken(tokenAfter(2), 'b', 20, controllerFor(LOCAL_CALLER))
  assert.is((await errorOf(reads.awaitSessionToken(tokenAfter(3), 'a', 20, controllerFor(LOCAL_CALLER)))).code, 'BUSY')
  assert.is((await errorOf(reads.awaitLinearizable('a', 20, controllerFor(LOCAL_CALLER)))).code, 'TIMED_OUT')
  const waits = [
    reads.awaitSessionToken(tokenAfter(3), 'a', 60_000, controllerFor(LOCAL_CALLER)),
    reads.awaitCommitted(null, 60_000, OWN_WORK),
  ]
  await proceed(() => 'run')
  assert.equal(await Promise.all(waits), [undefined, true])
})

test('a fatal transaction halts the queue until it has a receipt, and others go on', async () => {
  const { executor, queue, proceed } = laggingNode(journal, { batches: 4 })
  for (const batch of executed) queue.add(batch)
  await proceed(onKey('a', 'fatal'))
  await queue.settle()
  assert.equal(queue.halt, { fatal: [{ txId: idOf(executed, 0), reason: 'the worker exited' }], blocked: null })
  assert.ok(executor.isExecuted(idOf(executed, 3)))
  const fresh = await errorOf(
    new ReadConsistency(executor, async () => true).awaitLinearizable('c', 60_000, controllerFor(LOCAL_CALLER)),
  )
  assert.match(fresh.forOperators ?? '', /musig machine repair FILE/)
  await proceed(() => 'run')
  assert.equal([queue.isHalted, queue.halt.fatal, executor.executedBatches], [false, [], 6])
})

test('a deferred batch keeps later ones from committing, and a blocked one makes writes go elsewhere', async () => {
  const { executor, queue, runtime, proceed } = laggingNode(journal)
  for (const batch of executed) queue.add(batch)
  const done = runtime.started[1]?.defer()
  runtime.started[1]?.onBlocked('the file is missing')
  await proceed(() => 'run')
  assert.equal([executor.executedBatches, queue.halt.blocked], [1, 'the file is missing'])
  const refusals = await refusalsOf({ executor, journal }, [cluster.transaction(['new'])], ['0'.repeat(64)], OWN_WORK)
  assert.equal([refusals.get(0)?.code, refusals.get(0)?.afterMs], ['BUSY', undefined])
  done?.()
  await proceed(() => 'run')
  assert.equal([executor.executedBatches, queue.isHalted], [6, false])
})

test('a stopped queue gives no further receipt, and a failed commit stops the queue', async () => {
  const stopped = laggingNode(journal)
  for (const batch of executed) stopped.queue.add(batch)
  stopped.queue.stop()
  await stopped.proceed(() => 'run')
  assert.equal([stopped.executor.executedBatches, stopped.executor.isExecuted(idOf(executed, 1))], [0, false])

  const { executor, queue, host, proceed } = laggingNode(journal)
  queue.onCommit(() => {
    throw new Error('the disk is full')
  })
  for (const batch of executed) queue.add(batch)
  await proceed(() => 'run')
  assert.equal([executor.executedBatches, host.failures.length], [1, 1])
})

test('a started batch keeps neither its votes nor its value, which may be padded', () => {
  const { executed, journal } = ordered(['a'])
  const { queue } = laggingNode(journal).executor
  for (const batch of executed) queue.add(batch)
  assert.equal(queue.startedAt(0)?.executed.certificate, { type: 'fast' })
  assert.equal(queue.startedAt(0)?.executed.value, { untimely: undefined })
})

test.run()
