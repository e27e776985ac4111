/** Tests how waiting calls are divided into the groups that workers receive. */

import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { CallGroupBuilder } from '../../../../src/lib/node/execution/keyed/call-group.js'
import { Job, JobQueue, Line, ReadLine } from '../../../../src/lib/node/execution/keyed/job-queue.js'
import { userCaller } from '../../../../src/lib/system/caller.js'

/** The line of the jobs that name none. */
let commonLine = new Line()

class NamedJob extends Job {
  constructor(
    readonly name: string,
    after: readonly Job[] = [],
    readonly line: Job['line'] = commonLine,
    private readonly value = '',
  ) {
    super()
    for (const job of after) job.followers.push(this)
    this.waitsFor = after.length
  }

  addTo(group: CallGroupBuilder): void {
    group.addQuery(this.name, [['key', this.value]])
  }

  onResult(): void {}
  onFatal(): void {}
}

function queueOf(jobs: readonly Job[]): JobQueue {
  const queue = new JobQueue()
  for (const job of jobs) queue.offer(job)
  return queue
}

const take = (queue: JobQueue) => queue.takeWrites()?.jobs.map((job) => (job as NamedJob).name)

test.before.each(() => {
  commonLine = new Line()
})

test('a run of jobs that wait for each other is one group', () => {
  const jobs: Job[] = []
  while (jobs.length < 1000) jobs.push(new NamedJob(`${jobs.length}`, jobs.slice(-1)))
  assert.equal(queueOf(jobs).takeWrites()?.jobs, jobs)
})

test('a job stays behind while it also waits for a job of another group', () => {
  const [a, b] = [new NamedJob('a'), new NamedJob('b')]
  const queue = queueOf([a])
  assert.equal(take(queue), ['a'])
  for (const job of [b, new NamedJob('ab', [a, b]), new NamedJob('bb', [b, b])]) queue.offer(job)
  assert.equal(take(queue), ['b', 'bb'])
  queue.finish(b, null)
  assert.is(take(queue), undefined)
  queue.finish(a, null)
  assert.equal(take(queue), ['ab'])
})

test('a group ends when its values reach 2 MiB', () => {
  const queue = queueOf([...'abc'].map((name) => new NamedJob(name, [], commonLine, 'x'.repeat(2 ** 20))))
  assert.equal([take(queue), take(queue)], [['a', 'b'], ['c']])
})

test('lines take turns, so a short one does not wait for a long one', () => {
  const lines = [new Line(), new Line()]
  const jobs = [...'abcdxy'].map((name) => new NamedJob(name, [], lines[Number(name >= 'x')]))
  const queue = queueOf(jobs.map((job) => Object.assign(job, { maxGroupJobs: 1 })))
  assert.is(jobs.flatMap(() => take(queue)).join(''), 'axbycd')
})

test('an abandoned job is dropped, and a paused line waits without stopping the others', () => {
  let isPaused = true
  const paused = Object.assign(new NamedJob('paused', [], new Line()), { isPaused: () => isPaused })
  const queue = queueOf([paused, Object.assign(new NamedJob('gone'), { isAbandoned: () => true }), new NamedJob('a')])
  assert.equal([take(queue), queue.isEmpty], [['a'], true])
  isPaused = false
  queue.retryPaused()
  assert.equal(take(queue), ['paused'])
})

test('the reads of many callers share a group, except those of a caller that has had far more time', () => {
  const names = ['greedy', 'ann', 'bob', 'new']
  const queue = queueOf(
    names.map((name) => new NamedJob(name, [], new ReadLine(userCaller('page', 'customers', name, 'key')))),
  )
  for (const [name, microseconds] of Object.entries({ greedy: 500_000, ann: 3000, bob: 2000 }))
    queue.readTime.add(userCaller('page', 'customers', name, 'key'), microseconds, 0)
  const takeReads = () => queue.takeReads()?.jobs.map((job) => (job as NamedJob).name)
  assert.equal([takeReads(), takeReads(), takeReads()], [['new', 'ann', 'bob'], ['greedy'], undefined])
})

test.run()
