/**
 * One worker of a pool: sends a group of jobs to a machine thread and collects the results. If the
 * group turns out to be slow, the jobs that have not begun go back to the queue for other workers.
 */

import { parseExactly } from '../../base/json-depth.js'
import type { MachineThread } from '../threads/machine-thread.js'
import { GroupProgress } from './group-progress.js'
import type { Job, JobGroup, JobQueue } from './job-queue.js'
import type { KeyedCalls } from './keyed-calls.js'

/** How often the progress of a running group is checked, in milliseconds. */
const CHECK_EVERY_MS = 2
/** A group is slow if its jobs took this many milliseconds on average between two checks. */
const SLOW_JOB_MS = 0.5

/** The job that was running when a worker died. */
interface Suspect {
  job: Job
  error: Error
}

export class PoolWorker {
  /** The time at which the latest group ended, from `performance.now()`. */
  idleSince = performance.now()
  readonly #progress: GroupProgress
  /** The jobs of the current group that have not been taken back. */
  #jobs: Job[] = []
  #finished = 0
  #timer: NodeJS.Timeout | undefined

  /**
   * The jobs that are taken back from a slow group are divided into `spread` groups. `onProgress`
   * is called when jobs may have entered the queue in the middle of a group.
   */
  constructor(
    readonly thread: MachineThread<KeyedCalls>,
    private readonly queue: JobQueue,
    private readonly spread: number,
    private readonly onProgress: () => void,
  ) {
    this.#progress = new GroupProgress(thread.callMemory)
  }

  get isIdle(): boolean {
    return this.#jobs.length === 0
  }

  get isReading(): boolean {
    return this.#jobs[0]?.line === 'reads'
  }

  /** Whether the thread is in the middle of a job, rather than waiting for a message. */
  isComputing(): boolean {
    this.#collect()
    return !this.isIdle && this.#progress.begun > this.#finished
  }

  /** Runs a group. If the thread dies, the result names the first job without a result. */
  async run({ jobs, calls }: JobGroup): Promise<Suspect | undefined> {
    this.#jobs = jobs
    this.#finished = 0
    this.#progress.reset()
    if (jobs.length > 1) this.#checkLater(0)
    const outcome = await this.thread.call('run', calls).catch((error: Error) => error)
    clearTimeout(this.#timer)
    if (outcome instanceof Error) this.thread.close()
    this.#collect()
    if (typeof outcome === 'string') this.#finishNext(parseExactly(outcome))
    const unfinished = this.#jobs.slice(this.#finished)
    if (outcome === undefined && this.#progress.begun > this.#finished) unfinished[0]?.onTooLong()
    this.#jobs = []
    this.idleSince = performance.now()
    const job = outcome instanceof Error ? unfinished.shift() : undefined
    // Only as many results as this group had can be expected to fit into the shared memory.
    this.#putBack(unfinished, typeof outcome === 'string' ? this.#finished : unfinished.length)
    return job && outcome instanceof Error ? { job, error: outcome } : undefined
  }

  #checkLater(begunBefore: number): void {
    const since = performance.now()
    this.#timer = setTimeout(() => {
      const { begun } = this.#progress
      const isSlow = begunBefore > 0 && (begun - begunBefore) * SLOW_JOB_MS < performance.now() - since
      if (isSlow) {
        const waiting = this.#jobs.splice(this.#progress.close())
        this.#putBack(waiting, Math.ceil(waiting.length / this.spread))
      } else this.#checkLater(begun)
      this.#collect()
      this.onProgress()
    }, CHECK_EVERY_MS)
  }

  #putBack(jobs: readonly Job[], maxGroupJobs: number): void {
    for (const job of jobs) job.maxGroupJobs = maxGroupJobs
    this.queue.putBack(jobs)
  }

  #collect(): void {
    if (!this.isIdle) for (const result of this.#progress.takeResults()) this.#finishNext(result)
  }

  #finishNext(result: unknown): void {
    const job = this.#jobs[this.#finished++]
    if (job) this.queue.finish(job, result)
  }
}
