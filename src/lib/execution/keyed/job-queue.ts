/**
 * The calls that wait for a worker, and the order among them. A group for a worker consists of jobs
 * that can run now, followed by jobs that wait only for others in the same group. A run of
 * transactions on one key therefore needs only one message.
 */
import { type CallGroup, CallGroupBuilder } from './call-group.js'

/** The maximum number of jobs in a group. */
const MAX_GROUP_JOBS = 4096
/** No job is added to a group whose payloads and values have reached this size, in bytes. */
const MAX_GROUP_BYTES = 2 * 1024 * 1024

/** One call of the state machine. */
export abstract class Job {
  /** The number of unfinished jobs that must run first, plus one while the job is held. */
  waitsFor = 0
  /** The jobs that count this one in `waitsFor`, once for each time that they count it. */
  readonly followers: Job[] = []
  /** The job travels only in groups of at most this many jobs. It shrinks near slow jobs. */
  maxGroupJobs = MAX_GROUP_JOBS
  /** Whether a worker has the job. */
  isSent = false
  /** Whether the job has a queue of its own, so that it does not wait behind transactions. */
  abstract readonly isRead: boolean

  /** Whether the job must not start now. `JobQueue.retryPaused` asks again. */
  isPaused(): boolean {
    return false
  }

  abstract addTo(group: CallGroupBuilder): void
  abstract onResult(result: unknown): void
  /** Called instead if the job has ended two workers, the second of which ran nothing else. */
  abstract onFatal(error: Error): void
}

/** Jobs in the order in which they must run, with their message. */
export interface JobGroup {
  jobs: Job[]
  calls: CallGroup
}

export function groupOfOne(job: Job): JobGroup {
  const builder = new CallGroupBuilder()
  job.addTo(builder)
  return { jobs: [job], calls: builder.build() }
}

export class JobQueue {
  readonly #reads = new Line()
  readonly #others = new Line()
  #paused: Job[] = []
  #isTurnOfReads = false

  /** The number of jobs that wait only for a worker. */
  get length(): number {
    return this.#reads.length + this.#others.length
  }

  /** Queues a job, unless it still waits for something else. */
  offer(job: Job): void {
    if (job.waitsFor === 0 && !job.isSent) this.#lineOf(job).push(job)
  }

  /** Returns jobs that a worker did not run to the front of the queue. */
  putBack(jobs: readonly Job[]): void {
    for (const job of jobs.toReversed()) {
      job.isSent = false
      if (job.waitsFor === 0) this.#lineOf(job).unshift(job)
    }
  }

  /** Passes a result to its job, and queues the jobs that waited only for that one. */
  finish(job: Job, result: unknown): void {
    job.onResult(result)
    for (const follower of job.followers) {
      follower.waitsFor--
      this.offer(follower)
    }
  }

  retryPaused(): void {
    if (this.#paused.length > 0) this.putBack(this.#paused.splice(0))
  }

  /** Removes the next group. Reads and other jobs take turns, so that neither kind starves. */
  takeGroup(): JobGroup | undefined {
    this.#isTurnOfReads = !this.#isTurnOfReads
    const [first, second] = this.#isTurnOfReads ? [this.#reads, this.#others] : [this.#others, this.#reads]
    return this.#takeFrom(first) ?? this.#takeFrom(second)
  }

  /** Removes and returns all jobs that wait only for a worker. */
  clear(): Job[] {
    const jobs = this.#paused.splice(0)
    for (const line of [this.#reads, this.#others]) for (let job = line.shift(); job; job = line.shift()) jobs.push(job)
    return jobs
  }

  #lineOf(job: Job): Line {
    return job.isRead ? this.#reads : this.#others
  }

  #takeFrom(line: Line): JobGroup | undefined {
    if (line.length === 0) return undefined
    const builder = new CallGroupBuilder()
    const jobs: Job[] = []
    let maxJobs = MAX_GROUP_JOBS
    const tryAdd = (job: Job): boolean => {
      if (jobs.length >= Math.min(maxJobs, job.maxGroupJobs) || builder.size >= MAX_GROUP_BYTES) return false
      maxJobs = Math.min(maxJobs, job.maxGroupJobs)
      job.isSent = true
      job.addTo(builder)
      jobs.push(job)
      return true
    }
    for (let job = line.shift(); job; job = line.shift()) {
      if (job.isPaused()) this.#paused.push(job)
      else if (!tryAdd(job)) {
        line.unshift(job)
        break
      }
    }
    // The loop also visits the jobs that it adds.
    const awaitedInGroup = new Map<Job, number>()
    for (const job of jobs)
      for (const follower of job.followers) {
        const count = 1 + (awaitedInGroup.get(follower) ?? 0)
        if (count < follower.waitsFor) awaitedInGroup.set(follower, count)
        else if (!follower.isPaused()) tryAdd(follower)
      }
    return jobs.length > 0 ? { jobs, calls: builder.build() } : undefined
  }
}

/** A queue whose operations take constant time on average, unlike those of a long array. */
class Line {
  /** The oldest jobs, in reverse order. */
  #front: Job[] = []
  #back: Job[] = []

  get length(): number {
    return this.#front.length + this.#back.length
  }

  push(job: Job): void {
    this.#back.push(job)
  }

  unshift(job: Job): void {
    this.#front.push(job)
  }

  shift(): Job | undefined {
    if (this.#front.length === 0) [this.#front, this.#back] = [this.#back.reverse(), this.#front]
    return this.#front.pop()
  }
}
