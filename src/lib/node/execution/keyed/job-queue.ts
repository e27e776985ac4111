/**
 * The calls that wait for a worker, and the order among them. A group for a worker consists of jobs
 * that can run now, followed by jobs that wait only for others in the same group. A run of
 * transactions on one key therefore needs only one message. Each batch and each submission has a
 * line of its own, and the lines take turns, so that a large one does not delay the others.
 */

import { renewIfEmpty } from '../../../base/collections.js'
import { type Caller, LOCAL_CALLER } from '../../../system/caller.js'
import { RecentUse } from '../../../system/fair-shares.js'
import { type CallGroup, CallGroupBuilder } from './call-group.js'

/** The maximum number of jobs in a group. */
const MAX_GROUP_JOBS = 4096
/** No job is added to a group whose payloads and values have reached this size, in bytes. */
const MAX_GROUP_BYTES = 2 * 1024 * 1024
/**
 * A group has the reads of up to this many callers, or each read would need a turn of the main
 * thread. A caller that is further ahead in worker time waits, or it could add a slow read to each group.
 */
const SHARED_READS = { lines: 64, leadMicroseconds: 40_000 }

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
  abstract readonly line: Line

  /** Whether the jobs of this line must not start now. `JobQueue.retryPaused` asks again. */
  isPaused(): boolean {
    return false
  }

  /** Whether nobody waits for the result any more. The job is then dropped without a call. */
  isAbandoned(): boolean {
    return false
  }

  abstract addTo(group: CallGroupBuilder): void
  abstract onResult(result: unknown): void
  /** Called instead if the result was longer than the job allowed. The job is queued again. */
  onTooLong(): void {}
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

/** Collects the jobs of one group. */
class GroupBuilder {
  readonly jobs: Job[] = []
  readonly #calls = new CallGroupBuilder()
  #maxJobs = MAX_GROUP_JOBS

  tryAdd(job: Job): boolean {
    if (this.jobs.length >= Math.min(this.#maxJobs, job.maxGroupJobs) || this.#calls.size >= MAX_GROUP_BYTES)
      return false
    this.#maxJobs = Math.min(this.#maxJobs, job.maxGroupJobs)
    job.isSent = true
    job.addTo(this.#calls)
    this.jobs.push(job)
    return true
  }

  /** Moves jobs from a line. Returns false if some remain, because the group is full. */
  tryAddAll(line: Line): boolean {
    for (let job = line.peek(); job; job = line.peek()) {
      if (!this.tryAdd(job)) return false
      line.shift()
    }
    return true
  }

  /** Adds the jobs that wait only for others in the group. Returns undefined for an empty group. */
  finish(): JobGroup | undefined {
    const { jobs } = this
    const awaitedInGroup = new Map<Job, number>()
    // The loop also visits the jobs that it adds.
    for (const job of jobs)
      for (const follower of job.followers) {
        const count = 1 + (awaitedInGroup.get(follower) ?? 0)
        if (count < follower.waitsFor) awaitedInGroup.set(follower, count)
        else if (!follower.isPaused()) this.tryAdd(follower)
      }
    return jobs.length > 0 ? { jobs, calls: this.#calls.build() } : undefined
  }
}

export class JobQueue {
  /** The lines of queries and dry runs that may have jobs, in the order of their turns. */
  #reads = new Set<Line>()
  /** The microseconds for which workers have run each caller's reads. */
  readonly readTime = new RecentUse()
  /** The other lines that have jobs, in the order of their turns. */
  #lines = new Set<Line>()
  readonly #paused = new Set<Line>()

  /** The number of jobs that wait only for a worker. */
  get length(): number {
    let length = 0
    for (const line of this.#reads) length += line.length
    for (const line of this.#lines) length += line.length
    return length
  }

  get isEmpty(): boolean {
    for (const line of this.#reads) if (line.peek()) return false
    return this.#lines.size === 0
  }

  /** Queues a job, unless it still waits for something else. */
  offer(job: Job): void {
    if (job.waitsFor === 0 && !job.isSent) this.#enter(job).push(job)
  }

  /** Returns jobs that a worker did not run to the front of their lines. */
  putBack(jobs: readonly Job[]): void {
    for (const job of jobs.toReversed()) {
      job.isSent = false
      if (job.waitsFor === 0) this.#enter(job).unshift(job)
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
    if (this.#paused.size === 0) return
    for (const line of this.#paused) this.#lines.add(line)
    this.#paused.clear()
  }

  /** Removes the next group of queries and dry runs. The caller that has had the least comes first. */
  takeReads(): JobGroup | undefined {
    for (const line of this.#reads) if (!line.peek()) this.#reads.delete(line)
    const first = this.readTime.next(this.#reads)
    if (!first) return undefined
    const lines = new Set([first])
    for (const line of this.#reads) {
      if (lines.size === SHARED_READS.lines) break
      if (this.readTime.leadOver(line.caller, first.caller) <= SHARED_READS.leadMicroseconds) lines.add(line)
    }
    const group = new GroupBuilder()
    for (const line of lines) {
      this.#reads.delete(line)
      if (group.tryAddAll(line)) continue
      this.#reads.add(line)
      break
    }
    this.#reads = renewIfEmpty(this.#reads)
    return group.finish()
  }

  /** Removes the next group of checks and transactions. */
  takeWrites(): JobGroup | undefined {
    if (this.#lines.size === 0) return undefined
    const group = new GroupBuilder()
    for (const line of this.#lines) {
      const before = group.jobs.length
      if (line.peek()?.isPaused()) this.#paused.add(line)
      else if (!group.tryAddAll(line)) {
        if (group.jobs.length > before && this.#lines.delete(line)) this.#lines.add(line)
        break
      }
      this.#lines.delete(line)
    }
    this.#lines = renewIfEmpty(this.#lines)
    return group.finish()
  }

  /** Removes and returns all jobs that wait only for a worker. */
  clear(): Job[] {
    const jobs: Job[] = []
    for (const line of [...this.#reads, ...this.#lines, ...this.#paused])
      for (let job = line.shift(); job; job = line.shift()) jobs.push(job)
    this.#lines.clear()
    this.#paused.clear()
    return jobs
  }

  #enter({ line }: Job): Line {
    if (line.hasReads) this.#reads.add(line)
    else if (line.length === 0) this.#lines.add(line)
    return line
  }
}

/** A queue whose operations take constant time on average, unlike those of a long array. */
export class Line {
  readonly hasReads: boolean = false
  /** The oldest jobs, in reverse order. */
  #front: Job[] = []
  #back: Job[] = []

  constructor(readonly caller: Caller = LOCAL_CALLER) {}

  get length(): number {
    return this.#front.length + this.#back.length
  }

  push(job: Job): void {
    this.#back.push(job)
  }

  unshift(job: Job): void {
    this.#front.push(job)
  }

  /** Returns the oldest job, after dropping the abandoned ones before it. */
  peek(): Job | undefined {
    for (; ; this.#front.pop()) {
      if (this.#front.length === 0) [this.#front, this.#back] = [this.#back.reverse(), this.#front]
      const job = this.#front.at(-1)
      if (!job?.isAbandoned()) return job
    }
  }

  shift(): Job | undefined {
    return this.peek() && this.#front.pop()
  }
}

/** A line of queries or dry runs. */
export class ReadLine extends Line {
  override readonly hasReads = true
}
