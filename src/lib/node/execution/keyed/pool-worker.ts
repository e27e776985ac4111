/**
 * One worker of a pool: sends a group of jobs to a machine thread and collects the results. If the
 * group holds up jobs that need not wait for it, those that have not begun go back to the queue.
 */

import { backoffMs } from '../../../base/backoff.js'
import { parseExactly } from '../../../base/json-depth.js'
import type { CancelTimer, Clock } from '../../../system/clock.js'
import { Pace } from '../pace.js'
import type { MachineThread } from '../threads/machine-thread.js'
import { GroupProgress } from './group-progress.js'
import type { Job, JobGroup, JobQueue } from './job-queue.js'
import type { KeyedCalls } from './keyed-calls.js'

/** The interval between the checks of a group doubles, because each wakes the main thread. */
const CHECK_MS = { first: 4, max: 16 }
/** Jobs that take this many milliseconds on average are worth sending to a spare core. */
const SHARED_JOB_MS = 0.5
/** A worker is slow once it is this many milliseconds behind the pace of ordinary jobs. */
const SLOW_MS = 30
/** A group gives way to waiting jobs after this many milliseconds. */
const TURN_MS = 40

/** What a worker needs from its pool. */
interface Pool {
  queue: JobQueue
  clock: Clock
  /** The number of groups into which the jobs that go back to the queue are divided. */
  spread: number
  hasSpareCore(): boolean
  /** Called when jobs may have entered the queue in the middle of a group. */
  onProgress(): void
}

/** The job that was running when a worker died. */
interface Suspect {
  job: Job
  error: Error
}

export class PoolWorker {
  /** The time at which the latest group ended. */
  idleSince: number
  readonly #pace = new Pace(SLOW_MS)
  readonly #progress: GroupProgress
  /** The jobs of the current group that have not been taken back. */
  #jobs: Job[] = []
  #finished = 0
  #startedAt = 0
  #collectedAt = 0
  #cancelCheck: CancelTimer | undefined

  constructor(
    readonly thread: MachineThread<KeyedCalls>,
    private readonly pool: Pool,
  ) {
    this.idleSince = pool.clock.now()
    this.#progress = new GroupProgress(thread.callMemory)
  }

  get isIdle(): boolean {
    return this.#jobs.length === 0
  }

  get isReading(): boolean {
    return this.#jobs[0]?.line.hasReads === true
  }

  /**
   * Whether its latest jobs took far longer than ordinary ones, as of the last look at them. Light
   * jobs do not count, or a cold worker would cause further ones to start, which are just as cold.
   */
  get isSlow(): boolean {
    return this.#pace.isSlow && !this.#progress.isLight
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
    this.#startedAt = this.pool.clock.now()
    this.#collectedAt = this.#startedAt
    if (jobs.length > 1) this.#checkLater(0)
    const outcome = await this.thread.call('run', calls).catch((error: Error) => error)
    this.#cancelCheck?.()
    if (outcome instanceof Error) this.thread.close()
    this.#collect()
    if (typeof outcome === 'string') this.#finishNext(parseExactly(outcome))
    const unfinished = this.#jobs.slice(this.#finished)
    if (outcome === undefined && this.#progress.begun > this.#finished) unfinished[0]?.onTooLong()
    this.#jobs = []
    this.idleSince = this.pool.clock.now()
    const job = outcome instanceof Error ? unfinished.shift() : undefined
    // Only as many results as this group had can be expected to fit into the shared memory.
    this.#putBack(unfinished, typeof outcome === 'string' ? this.#finished : unfinished.length)
    return job && outcome instanceof Error ? { job, error: outcome } : undefined
  }

  #checkLater(checks: number): void {
    const { clock, queue, spread, onProgress } = this.pool
    this.#cancelCheck = clock.setTimer(backoffMs(CHECK_MS, checks), () => {
      this.#collect()
      const elapsedMs = clock.now() - this.#startedAt
      const holdsOtherReader = this.isReading && this.#jobs[this.#finished]?.line !== this.#jobs.at(-1)?.line
      const mustGiveWay = elapsedMs >= TURN_MS && (!queue.isEmpty || holdsOtherReader)
      if (this.#progress.begun > 0 && (mustGiveWay || this.#shouldShare(elapsedMs))) {
        const rest = this.#jobs.splice(this.#progress.close())
        this.#putBack(rest, Math.ceil(rest.length / spread))
        // A job may have ended meanwhile, and its result must not wait for a slow successor.
        this.#collect()
      } else this.#checkLater(checks + 1)
      onProgress()
    })
  }

  /**
   * Whether other workers would finish some jobs sooner. They cannot help with a chain of jobs on
   * one key, nor with ordinary jobs while all cores are busy. Dividing such a group only adds messages.
   */
  #shouldShare(elapsedMs: number): boolean {
    const { begun } = this.#progress
    const isWorthwhile = this.isSlow || (elapsedMs > begun * SHARED_JOB_MS && this.pool.hasSpareCore())
    const firstWaiting = Math.max(begun, this.#finished + 1)
    return isWorthwhile && this.#jobs.some((job, index) => index >= firstWaiting && job.waitsFor === 0)
  }

  #putBack(jobs: readonly Job[], maxGroupJobs: number): void {
    for (const job of jobs) job.maxGroupJobs = maxGroupJobs
    this.pool.queue.putBack(jobs)
  }

  #collect(): void {
    if (this.isIdle) return
    const [results, now] = [this.#progress.takeResults(), this.pool.clock.now()]
    this.#pace.record(now - this.#collectedAt, results.length)
    if (this.isReading) this.#chargeReads(now)
    this.#collectedAt = now
    for (const result of results) this.#finishNext(result)
  }

  /** Divides the time since the last look among the jobs that have run in it. */
  #chargeReads(now: number): void {
    const jobs = this.#jobs.slice(this.#finished, Math.max(this.#progress.begun, this.#finished + 1))
    const microseconds = (1000 * (now - this.#collectedAt)) / jobs.length
    for (const { line } of jobs) this.pool.queue.readTime.add(line.caller, microseconds, now)
  }

  #finishNext(result: unknown): void {
    const job = this.#jobs[this.#finished++]
    if (job) this.pool.queue.finish(job, result)
  }
}
