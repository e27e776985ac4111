/** Tests when a worker's group is divided, with simulated threads in virtual time. */

import { setImmediate as nextTurn } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import {
  type CallGroup,
  type CallGroupBuilder,
  readCallGroup,
} from '../../../../src/lib/node/execution/keyed/call-group.js'
import { GroupProgress } from '../../../../src/lib/node/execution/keyed/group-progress.js'
import { Job, JobQueue, Line, ReadLine } from '../../../../src/lib/node/execution/keyed/job-queue.js'
import { PoolWorker } from '../../../../src/lib/node/execution/keyed/pool-worker.js'
import { usefulWorkers } from '../../../../src/lib/node/execution/keyed/worker-pool.js'
import { serviceCaller } from '../../../../src/lib/system/caller.js'
import { type Clock, sleep } from '../../../../src/lib/system/clock.js'
import { VirtualTime } from '../../../simulation/replicas/virtual-time.js'

class TimedJob extends Job {
  endedAt = Number.NaN

  constructor(
    readonly line: Line,
    private readonly clock: Clock,
    private readonly durationMs: number,
  ) {
    super()
  }

  addTo(group: CallGroupBuilder): void {
    group.addKeysOf(String(this.durationMs))
  }

  onResult(): void {
    this.endedAt = this.clock.now()
  }

  onFatal(): void {}
}

class SimulatedPool {
  readonly time = new VirtualTime()
  readonly clock = this.time.newClock()
  readonly queue = new JobQueue()
  readonly spread = 4
  readonly workers: PoolWorker[]
  groups = 0

  constructor(
    size: number,
    readonly hasSpareCore = () => false,
  ) {
    this.workers = Array.from({ length: size }, () => new PoolWorker(this.#newThread(), this))
  }

  readonly onProgress = (): void => {
    for (const worker of this.workers) {
      const group = worker.isIdle ? (this.queue.takeWrites() ?? this.queue.takeReads()) : undefined
      if (group) void worker.run(group).then(this.onProgress)
    }
  }

  /** Starts jobs with these durations, and returns the last. */
  start(kind: 'chain' | 'unrelated', durationsMs: number[]): TimedJob {
    const line = new Line()
    const jobs = durationsMs.map((ms) => new TimedJob(line, this.clock, ms))
    for (const [index, job] of jobs.entries()) {
      if (kind === 'chain' && jobs[index - 1]?.followers.push(job)) job.waitsFor++
      this.queue.offer(job)
    }
    this.onProgress()
    return jobs.at(-1) as TimedJob
  }

  async finish(): Promise<void> {
    while (this.time.step()) await nextTurn()
  }

  #newThread(): PoolWorker['thread'] {
    const callMemory = Buffer.alloc(4096)
    const progress = new GroupProgress(callMemory)
    const call = async (_: string, group: CallGroup) => {
      this.groups++
      for (const [index, one] of readCallGroup(group).calls.entries()) {
        if (one.type !== 'keysOf' || !progress.begin(index)) break
        await sleep(this.clock, Number(one.path))
        progress.publish('0')
      }
    }
    return { callMemory, call } as unknown as PoolWorker['thread']
  }
}

const times = (count: number, ms: number) => new Array<number>(count).fill(ms)

test('a chain on one key stays in one group, even beside spare cores', async () => {
  for (const ms of [1, 50]) {
    const pool = new SimulatedPool(2, () => true)
    const last = pool.start('chain', times(100, ms))
    await pool.finish()
    assert.equal([pool.groups, last.endedAt], [1, 100 * ms])
  }
})

test('ordinary jobs are divided only if a core is spare', async () => {
  for (const isSpare of [false, true]) {
    const pool = new SimulatedPool(2, () => isSpare)
    pool.start('unrelated', times(100, 2))
    await pool.finish()
    assert.is(pool.groups > 1, isSpare)
  }
})

test('without a spare core, the job directly behind a slow one moves to another worker', async () => {
  for (const before of [0, 1, 13, 300]) {
    const pool = new SimulatedPool(2)
    const behind = pool.start('unrelated', [...times(before, 1), 5000, 1])
    await pool.finish()
    assert.ok(behind.endedAt - before <= 60, `it ended at ${behind.endedAt}, after ${before} jobs`)
  }
})

test('a long chain gives way to a job that arrives later', async () => {
  for (const ms of [1, 25]) {
    const pool = new SimulatedPool(1)
    const [last, later] = [pool.start('chain', times(300, ms)), pool.start('unrelated', [1])]
    await pool.finish()
    assert.ok(later.endedAt <= 60, `it ended at ${later.endedAt}`)
    assert.is(last.endedAt, 300 * ms + 1)
  }
})

test('in a shared group, one caller’s many reads give way to another’s, and count as its own', async () => {
  const pool = new SimulatedPool(1)
  const [greedy, modest] = [new ReadLine(serviceCaller('greedy')), new ReadLine(serviceCaller('modest'))]
  const last = new TimedJob(modest, pool.clock, 1)
  for (const ms of times(300, 1)) pool.queue.offer(new TimedJob(greedy, pool.clock, ms))
  pool.queue.offer(last)
  pool.onProgress()
  await pool.finish()
  assert.ok(last.endedAt <= 60, `it ended at ${last.endedAt}`)
  assert.ok(pool.queue.readTime.leadOver(greedy.caller, modest.caller) > 290_000)
})

test('a worker is slow after several moderately slow groups, and recovers after a few quick jobs', async () => {
  const pool = new SimulatedPool(1)
  const isSlow = []
  for (const durationsMs of [[22], [22], [22], [9000], times(5, 1)]) {
    pool.start('chain', durationsMs)
    await pool.finish()
    isSlow.push(pool.workers[0]?.isSlow)
  }
  assert.equal(isSlow, [false, false, true, true, false])
})

test('a worker whose calls take few steps is not slow, however long they take', async () => {
  const pool = new SimulatedPool(2)
  for (const { thread } of pool.workers) new GroupProgress(thread.callMemory).isLight = true
  pool.start('unrelated', times(20, 25))
  await pool.finish()
  assert.equal([pool.groups, pool.workers[0]?.isSlow], [1, false])
})

test('more than two workers are useful only for spare cores, or if all are slow', () => {
  const [quick, slow] = [{ isSlow: false }, { isSlow: true }]
  assert.equal([usefulWorkers([quick], 0), usefulWorkers([quick, slow], 0), usefulWorkers([quick], 3)], [2, 2, 4])
  assert.is(usefulWorkers([slow, slow], 0), Number.POSITIVE_INFINITY)
})

test.run()
