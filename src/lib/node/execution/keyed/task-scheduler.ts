/**
 * Orders the transactions of a user's keyed state machine (decision 0047). Each task waits for the
 * previous task on each of its keys and for nothing else, so no task is ever rolled back.
 */

import type { Id } from '../../../base/bytes.js'
import { dropOldest, getOrAdd } from '../../../base/collections.js'
import { MusigError, present } from '../../../base/errors.js'
import { firedKeyOf, firedNameOf, isFiring } from '../../../protocol/machines/timers.js'
import { NO_TIMER_DUE } from '../../../protocol/machines/with-timers.js'
import type { BatchTasks, Task } from '../machine-runtime.js'
import type { MachineMonitor } from '../state-machine-monitor.js'
import { MachineEnded } from '../threads/machine-thread.js'
import { type ApplyResult, type CallGroupBuilder, receiptIn, type SentValue } from './call-group.js'
import { Job, Line } from './job-queue.js'
import type { BusyKeys, TaskListener } from './read-consistent-entries.js'
import type { OpenBatch, UncommittedState } from './uncommitted-state.js'
import { ValueLoader } from './value-loader.js'
import type { WorkerPool } from './worker-pool.js'

/**
 * While the memory is full, a task of a later batch may have a result of this many characters, or
 * its share of the second number if that is more. The limits of the execution queue bound the sum.
 */
const SMALL_RESULT = { perTask: 512, perBatch: 8192 }

/** How many of the latest transactions that used an undeclared key are remembered. */
const MAX_UNDECLARED_USES = 10_000

/** The tasks of one batch that wait for a worker. */
class BatchLine extends Line {
  /** Whether a result of this batch has been discarded because it was not small. */
  hasLongResults = false
}

class TaskJob extends Job {
  declare readonly followers: TaskJob[]
  /** The held transaction that this task is, or that it depends on. */
  heldBy: Id | undefined
  /** The time that loading its values took, which is part of what the transaction costs. */
  loadMs = 0

  constructor(
    private readonly scheduler: TaskScheduler,
    readonly line: BatchLine,
    readonly batch: BatchTasks,
    readonly open: OpenBatch,
    readonly index: number,
    readonly task: Task,
  ) {
    super()
  }

  override isPaused(): boolean {
    return this.scheduler.isPaused(this)
  }

  addTo(group: CallGroupBuilder): void {
    const startedAt = performance.now()
    group.addApply(this.task, this.scheduler.loaderForTask(), this.scheduler.maxResultLength(this))
    this.loadMs += performance.now() - startedAt
  }

  override onTooLong(): void {
    this.line.hasLongResults = true
  }

  onResult(result: unknown): void {
    this.scheduler.onResult(this, result as ApplyResult)
  }

  onFatal(error: Error): void {
    this.scheduler.onFatal(this, error)
  }
}

export class TaskScheduler implements BusyKeys {
  /** The latest transactions that failed because they used an undeclared key. */
  readonly undeclaredUses = new Set<Id>()
  /** The last unfinished task on each key. */
  readonly #last = new Map<string, TaskJob>()
  /** The queries that wait for each task. */
  readonly #readers = new Map<TaskJob, Set<TaskListener>>()
  /** The transactions that are to be held when they start. */
  readonly #toHold = new Set<Id>()
  /** The tasks that are held for their own sake, without those that depend on them. */
  readonly #held = new Map<Id, TaskJob>()
  /** The number of unfinished tasks that are not held and depend on none that is. */
  #active = 0
  readonly #idleWaiters: (() => void)[] = []
  readonly #loader: ValueLoader
  #isClosed = false

  constructor(
    readonly state: UncommittedState,
    private readonly pool: WorkerPool,
    private readonly monitor: MachineMonitor,
  ) {
    this.#loader = new ValueLoader(state.get)
    state.onRoom = () => pool.retryPaused()
  }

  start(batch: BatchTasks): void {
    const open = this.state.open(batch)
    if (!open) return
    const line = new BatchLine()
    for (const [index, task] of batch.tasks.entries()) {
      const job = new TaskJob(this, line, batch, open, index, task)
      for (const key of task.transaction.deps) {
        const previous = this.#last.get(key)
        this.#last.set(key, job)
        if (!previous) continue
        previous.followers.push(job)
        job.waitsFor++
        job.heldBy ??= previous.heldBy
      }
      if (job.heldBy === undefined) this.#active++
      if (this.#toHold.has(task.position.txId)) this.#holdJob(job)
      else this.pool.offer(job)
    }
  }

  loaderForTask(): (key: string) => SentValue {
    return this.pool.canFetchValues ? this.#loader.forTask() : this.state.get
  }

  isPaused({ open, line }: TaskJob): boolean {
    return !this.#hasRoom(open) && (line.hasLongResults || this.state.isOldest(open))
  }

  /** A task has no side effects, so a result for which there is no room can be computed again. */
  maxResultLength({ open, batch }: TaskJob): number | undefined {
    if (this.#hasRoom(open)) return undefined
    return Math.max(SMALL_RESULT.perTask, Math.floor(SMALL_RESULT.perBatch / batch.tasks.length))
  }

  /** A repair lifts the limit, because it waits for the batches behind a held one. */
  #hasRoom(open: OpenBatch): boolean {
    return this.state.hasRoomFor(open) || (this.#idleWaiters.length > 0 && this.#held.size > 0)
  }

  onResult(job: TaskJob, [sent, writes, microseconds, usedUndeclaredKey, timerFailure, unusedDeps]: ApplyResult): void {
    if (this.#isClosed) return
    const receipt = receiptIn(sent)
    const { task, open } = job
    if (usedUndeclaredKey) dropOldest(this.undeclaredUses.add(task.position.txId), MAX_UNDECLARED_USES)
    // The application has chosen the keys of a timer, and may rely on hiding which of them it uses.
    const hasFired =
      this.pool.provides('onTimer') && isFiring(task.transaction) && (receipt.ok || receipt.reason !== NO_TIMER_DUE)
    if (unusedDeps && !hasFired) task.usedKeys = task.transaction.deps.filter((_, index) => !unusedDeps.includes(index))
    if (hasFired && receipt.ok) this.monitor.onTimerSucceeded(task.position.txId, this.#onlySetsTimer(task, writes))
    for (const [key, value, before] of writes) {
      this.state.write(open, key, value ?? undefined, before)
      this.#loader.noteLength(key, value?.length ?? 0)
    }
    this.state.addReceipt(open, job.index, receipt)
    for (const key of task.transaction.deps) if (this.#last.get(key) === job) this.#last.delete(key)
    this.#wakeReaders(job)
    const durationMs = job.loadMs + microseconds / 1000
    this.monitor.applied(task.position.txId, durationMs)
    this.monitor.onBatchWork?.(job.batch.batchId, durationMs)
    if (timerFailure) this.monitor.onTimerFailed(firedNameOf(task.transaction), task.position.txId, timerFailure)
    job.batch.onReceipt(task, receipt)
    this.#deactivate(1)
  }

  /** A handler undoes a change by writing the old value, so call this before the writes are applied. */
  #onlySetsTimer({ transaction }: Task, writes: ApplyResult[1]): boolean {
    const timerKey = firedKeyOf(transaction)
    const others = writes.filter(([key]) => key !== timerKey)
    return (
      writes.some(([key, value]) => key === timerKey && value !== null) &&
      others.every(([, value, lengthBefore]) => (value?.length ?? 0) === lengthBefore) &&
      others.every(([key, value]) => value === null || value === this.state.get(key))
    )
  }

  onFatal(job: TaskJob, error: Error): void {
    if (this.#isClosed) return
    this.#holdJob(job)
    job.batch.onFatal(job.task, error instanceof MachineEnded ? error.publicMessage : error.message)
  }

  isBusy(key: string): boolean {
    return this.#last.has(key)
  }

  busyKeys(): Iterable<string> {
    return this.#last.keys()
  }

  afterTasks(key: string, listener: TaskListener): () => void {
    const job = present(this.#last.get(key), 'the last task on a busy key')
    if (job.heldBy !== undefined) listener(heldError(job.heldBy))
    else getOrAdd(this.#readers, job, () => new Set()).add(listener)
    return () => this.#readers.get(job)?.delete(listener)
  }

  hold(txIds: Iterable<Id>): void {
    for (const txId of txIds) this.#toHold.add(txId)
  }

  held(): Id[] {
    return [...this.#held.keys()]
  }

  idle(): Promise<void> {
    if (this.#active === 0 || this.#isClosed) return Promise.resolve()
    this.pool.retryPaused()
    return new Promise((resolve) => this.#idleWaiters.push(resolve))
  }

  /** Runs these transactions after all, unless they also depend on one that stays held. */
  release(txIds: Iterable<Id>): void {
    this.#active += this.#markFrom([...this.#held.values()], undefined)
    for (const txId of txIds) {
      this.#toHold.delete(txId)
      const job = this.#held.get(txId)
      if (!job) continue
      this.#held.delete(txId)
      job.waitsFor--
      this.pool.offer(job)
    }
    for (const [txId, job] of this.#held) this.#deactivate(this.#markFrom([job], txId))
  }

  /** Ignores all further results, and ends the queries and the calls of `idle` that are waiting. */
  close(): void {
    this.#isClosed = true
    const error = new MusigError('UNREACHABLE', 'the state machine has stopped; try again')
    for (const job of this.#readers.keys()) this.#wakeReaders(job, error)
    for (const resolve of this.#idleWaiters.splice(0)) resolve()
  }

  #holdJob(job: TaskJob): void {
    const { txId } = job.task.position
    job.waitsFor++
    this.#held.set(txId, job)
    this.#deactivate(this.#markFrom([job], txId))
    if (this.#idleWaiters.length > 0) this.pool.retryPaused()
  }

  /**
   * Marks tasks and all that depend on them as held by a transaction, or as not held. Returns the
   * number of tasks that have changed between the two.
   */
  #markFrom(jobs: TaskJob[], heldBy: Id | undefined): number {
    let count = 0
    for (let job = jobs.pop(); job; job = jobs.pop()) {
      if ((job.heldBy === undefined) === (heldBy === undefined)) continue
      job.heldBy = heldBy
      count++
      if (heldBy !== undefined && this.#readers.has(job)) this.#wakeReaders(job, heldError(heldBy))
      jobs.push(...job.followers)
    }
    return count
  }

  #wakeReaders(job: TaskJob, error?: MusigError): void {
    if (this.#readers.size === 0) return
    for (const reader of this.#readers.get(job) ?? []) reader(error)
    this.#readers.delete(job)
  }

  #deactivate(count: number): void {
    this.#active -= count
    if (this.#active === 0) for (const resolve of this.#idleWaiters.splice(0)) resolve()
  }
}

function heldError(txId: Id): MusigError {
  return new MusigError(
    'MACHINE_FAILED',
    'cannot answer the query: it depends on a transaction that is held until the state machine is repaired',
    { detail: 'halted', forOperators: `that is transaction ${txId}` },
  )
}
