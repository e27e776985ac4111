/**
 * Runs the jobs of a keyed state machine in machine threads (decision 0047). The pool begins with
 * one worker, starts more only while jobs wait behind busy ones, and stops those that it no longer
 * needs. A job is fatal only if it has ended a worker, and then also a new worker on its own.
 */

import { setTimeout as sleep } from 'node:timers/promises'
import { MusigError } from '../../../base/errors.js'
import type { DataFormat } from '../../../protocol/contract/machine-status.js'
import { systemClock } from '../../../system/clock.js'
import { watchSpareCores } from '../../../system/spare-cores.js'
import { type MachineCode, readMachineCode } from '../machine-code.js'
import { MachineThread, type MachineThreadOptions } from '../threads/machine-thread.js'
import { groupOfOne, type Job, type JobGroup, JobQueue } from './job-queue.js'
import type { KeyedCalls } from './keyed-calls.js'
import type { OptionalFunction } from './keyed-functions.js'
import { PoolWorker } from './pool-worker.js'

/** Jobs must have waited this long before more workers start, because a start takes longer. */
const GROW_AFTER_MS = 20
/** How long the pool waits before it tries again to start a worker that did not start. */
const RETRY_START_MS = 1000
/** A worker other than the first is stopped after it has been idle for one to two such periods. */
const IDLE_PERIOD_MS = 120_000

export interface WorkerPoolOptions extends Omit<MachineThreadOptions, 'onEnded'> {
  maxWorkers: number
  /** Replaces the measurement of the cores that are free besides that of the main thread. */
  spareCores?: (() => number) | undefined
}

/** A thread that has loaded its code. */
interface LoadedThread {
  code: MachineCode
  thread: MachineThread<KeyedCalls>
  provided: readonly OptionalFunction[]
  data: DataFormat
}

export class WorkerPool {
  readonly #queue = new JobQueue()
  /** Groups go to the first idle worker, so that the last ones stay idle if they are not needed. */
  #workers: PoolWorker[] = []
  #starting = 0
  readonly #measureSpareCores = watchSpareCores()
  #loaded: LoadedThread
  #isDispatchDue = false
  #isTurnOfReads = false
  #growTimer: NodeJS.Timeout | undefined
  readonly #shrinkTimer = setInterval(() => this.#shrink(), IDLE_PERIOD_MS).unref()
  #closed: MusigError | undefined

  /** Starts the first worker. Throws `BAD_INPUT` or `MACHINE_FAILED` if the code does not load. */
  static async start(code: MachineCode, options: WorkerPoolOptions): Promise<WorkerPool> {
    return new WorkerPool(await load(code, options), options)
  }

  private constructor(
    first: LoadedThread,
    private readonly options: WorkerPoolOptions,
  ) {
    this.#loaded = first
    this.#addWorker(first)
  }

  /** The number of workers that are running. */
  get size(): number {
    return this.#workers.length
  }

  get data(): DataFormat {
    return this.#loaded.data
  }

  /** The version of the rules under which the code runs. */
  get version(): number {
    return this.#loaded.code.version
  }

  /** Code outside the sandbox runs in another process, which must be sent all its values. */
  get canFetchValues(): boolean {
    return Boolean(this.#loaded.code.sandbox)
  }

  provides(name: OptionalFunction): boolean {
    return this.#loaded.provided.includes(name)
  }

  /** Runs a job once it waits for nothing. Call this again after reducing its `waitsFor`. */
  offer(job: Job): void {
    if (this.#closed) return job.onFatal(this.#closed)
    this.#queue.offer(job)
    this.#dispatchSoon()
  }

  /** Call this when paused jobs may be able to run. */
  retryPaused(): void {
    this.#queue.retryPaused()
    this.#dispatchSoon()
  }

  /**
   * Runs all further jobs on other code. Jobs that are running are repeated on the new code. Throws
   * like `start`, and changes nothing then.
   */
  async replaceCode(code: MachineCode): Promise<void> {
    const loaded = await load(code, this.options)
    if (this.#closed) return loaded.thread.close()
    this.#loaded = loaded
    this.#stopWorkers()
    this.#addWorker(loaded)
    this.#dispatchSoon()
  }

  /** Stops all workers. Jobs that are running or queued get `onFatal`. */
  close(): void {
    this.#closed ??= new MusigError('MACHINE_FAILED', `the state machine ${this.#loaded.code.file} was closed`)
    clearInterval(this.#shrinkTimer)
    this.#stopWorkers()
    this.#dispatch()
  }

  /** Waits for the end of the current synchronous run, so that its jobs share one group. */
  #dispatchSoon(): void {
    if (this.#isDispatchDue) return
    this.#isDispatchDue = true
    queueMicrotask(() => {
      this.#isDispatchDue = false
      this.#dispatch()
    })
  }

  #dispatch(): void {
    if (this.#closed) for (const job of this.#queue.clear()) job.onFatal(this.#closed)
    this.#workers = this.#workers.filter(({ thread }) => !thread.isEnded)
    for (const worker of this.#workers) {
      const group = worker.isIdle ? this.#takeGroup() : undefined
      if (group) void this.#run(worker, group)
    }
    if (this.#queue.isEmpty) {
      clearTimeout(this.#growTimer)
      this.#growTimer = undefined
    } else this.#growTimer ??= setTimeout(() => this.#grow(), GROW_AFTER_MS)
  }

  /**
   * Writes go first, and reads leave them one worker. So that reads do not starve, they get every
   * second turn while none of them runs.
   */
  #takeGroup(): JobGroup | undefined {
    const queue = this.#queue
    let readers = 0
    for (const worker of this.#workers) if (worker.isReading) readers++
    // Each worker optimizes its own code, so one that gets all ordinary writes needs the least time.
    const hasWriter = this.#workers.some(({ isIdle, isReading, isSlow }) => !isIdle && !isReading && !isSlow)
    const takeWrites = () => (hasWriter && this.#spareCores() === 0 ? undefined : queue.takeWrites())
    if (readers >= Math.max(1, this.options.maxWorkers - 1)) return takeWrites()
    const first = this.#isTurnOfReads && readers === 0 ? queue.takeReads() : undefined
    const group = first ?? takeWrites() ?? queue.takeReads()
    if (group) this.#isTurnOfReads = !group.jobs[0]?.line.hasReads
    return group
  }

  /** `isRetry` means that the group is one job that has already ended another worker. */
  async #run(worker: PoolWorker, group: JobGroup, isRetry = false): Promise<void> {
    const loaded = this.#loaded
    const suspect = await worker.run(group)
    if (suspect) {
      const { job, error } = suspect
      if (this.#closed || loaded !== this.#loaded) this.#queue.putBack([job])
      else if (isRetry) {
        job.isSent = false
        job.onFatal(error)
      } else {
        // The worker may have died of an earlier job, or of a cause that is not a job at all.
        this.options.log?.warn({ reason: error.message }, 'a state machine worker has ended; repeating its call')
        void this.#startWorker(job)
      }
    }
    this.#dispatch()
  }

  /**
   * Outside the sandbox, a job runs in another process and may block without using a core, so the
   * measurement says nothing about it.
   */
  #spareCores(): number {
    if (this.options.spareCores) return this.options.spareCores()
    return this.#loaded.code.sandbox ? this.#measureSpareCores() : Number.POSITIVE_INFINITY
  }

  /** Doubles the workers if all are computing. Otherwise the jobs only wait for this thread. */
  #grow(): void {
    this.#growTimer = undefined
    // The look at each worker also shows whether it has become slow.
    const computing = this.#workers.filter((worker) => worker.isComputing())
    if (this.#starting === 0 && computing.length === this.size) {
      const limit = Math.min(this.options.maxWorkers, usefulWorkers(this.#workers, this.#spareCores()))
      const count = Math.min(this.size || 1, this.#queue.length, limit - this.size)
      for (let i = 0; i < count; i++) void this.#startWorker()
    }
    this.#dispatch()
  }

  #shrink(): void {
    for (const worker of this.#workers.slice(1))
      if (worker.isIdle && performance.now() - worker.idleSince >= IDLE_PERIOD_MS) worker.thread.close()
    this.#dispatch()
  }

  /** Starts a worker, whose first group is `suspect` alone if that is given. */
  async #startWorker(suspect?: Job): Promise<void> {
    const current = this.#loaded
    this.#starting++
    const loaded = await loadAgain(current.code, this.options)
    this.#starting--
    if (loaded && !this.#closed && current === this.#loaded) {
      const worker = this.#addWorker(loaded)
      if (suspect && !suspect.isAbandoned()) void this.#run(worker, groupOfOne(suspect), true)
    } else {
      loaded?.thread.close()
      if (suspect) this.#queue.putBack([suspect])
    }
    this.#dispatch()
  }

  #addWorker({ thread }: LoadedThread): PoolWorker {
    const worker = new PoolWorker(thread, {
      queue: this.#queue,
      clock: systemClock,
      spread: Math.max(2, this.options.maxWorkers),
      hasSpareCore: () => this.#spareCores() > 0,
      onProgress: () => this.#dispatch(),
    })
    this.#workers.push(worker)
    return worker
  }

  #stopWorkers(): void {
    for (const { thread } of this.#workers.splice(0)) thread.close()
  }
}

/**
 * The number of workers that can shorten a wait. For ordinary jobs, more workers than cores only
 * take time from each other. A second one is always useful, because it is ready for a slow job.
 */
export function usefulWorkers(workers: readonly { isSlow: boolean }[], spareCores: number): number {
  return workers.every(({ isSlow }) => isSlow) ? Number.POSITIVE_INFINITY : Math.max(2, 1 + spareCores)
}

async function load(code: MachineCode, options: MachineThreadOptions): Promise<LoadedThread> {
  const thread = new MachineThread<KeyedCalls>(code, 'keyed', options)
  try {
    return { code, thread, provided: await thread.call('describe'), data: await thread.call('dataFormat') }
  } catch (error) {
    thread.close()
    throw error
  }
}

/** Loads code that has loaded before. After a failure, this waits and then returns undefined. */
async function loadAgain(code: MachineCode, options: MachineThreadOptions): Promise<LoadedThread | undefined> {
  try {
    // A program is started from its file, which someone may have changed in the meantime.
    if (code.kind === 'program') await readMachineCode(code.digest, code.file)
    return await load(code, options)
  } catch (error) {
    options.log?.error({ err: error }, 'cannot start a state machine worker')
    return sleep(RETRY_START_MS, undefined)
  }
}
