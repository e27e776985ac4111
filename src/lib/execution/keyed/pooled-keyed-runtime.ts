/** Runs a user's keyed module or program in a pool of workers (decision 0047). */

import { availableParallelism } from 'node:os'
import type { Id } from '../../base/bytes.js'
import type { DataFormat } from '../../contract/machine-status.js'
import type { Transaction } from '../../core/model/transaction.js'
import { defaultKeysOf, startDefaultQuery } from '../../machines/default-keyed-queries.js'
import { MAX_QUERY_READ_BYTES, unpagedKeysOf } from '../../machines/guard-keyed-machine.js'
import type { EntryReader, QueryReads } from '../../machines/keyed-application.js'
import type { StoredEntry } from '../../machines/keyed-state-machine.js'
import { DEFAULT_MACHINE_WORKERS } from '../../machines/worker-counts.js'
import type { DurableValueStore } from '../../storage/value-store.js'
import type { Lease } from '../../system/byte-budget.js'
import type { MachineCode } from '../machine-code.js'
import type { BatchTasks, DryRunResult, RepairableRuntime, Task } from '../machine-runtime.js'
import type { MachineLog, MachineMonitor } from '../state-machine-monitor.js'
import type { MachineLimits } from '../threads/thread-protocol.js'
import { answerIn, type CallGroupBuilder } from './call-group.js'
import { committedKeyedMachine } from './committed-keyed-machine.js'
import { Job } from './job-queue.js'
import { KeyedRuntime } from './keyed-runtime.js'
import { readConsistentEntries } from './read-consistent-entries.js'
import { TaskScheduler } from './task-scheduler.js'
import { WorkerPool } from './worker-pool.js'

export interface PooledRuntimeOptions {
  code: MachineCode
  values: DurableValueStore
  monitor: MachineMonitor
  log?: MachineLog | undefined
  /** The maximum number of workers. */
  workers?: number | undefined
  limits?: Partial<MachineLimits & { uncommittedBytes: number }> | undefined
}

/** A call of `check`, `keysOf` or `query`, or a dry run. */
class ReadJob extends Job {
  readonly isRead = true

  constructor(
    readonly addTo: (group: CallGroupBuilder) => void,
    private readonly resolve: (result: unknown) => void,
    readonly onFatal: (error: Error) => void,
  ) {
    super()
  }

  onResult(wrapped: unknown): void {
    this.resolve((wrapped as { result?: unknown }).result)
  }
}

export class PooledKeyedRuntime extends KeyedRuntime implements RepairableRuntime<MachineCode> {
  readonly #scheduler: TaskScheduler
  #isStopped = false

  /** Throws `BAD_INPUT` or `MACHINE_FAILED` if the code does not load. */
  static async start(options: PooledRuntimeOptions): Promise<PooledKeyedRuntime> {
    const { min, max } = DEFAULT_MACHINE_WORKERS
    const { code, monitor, log, limits, workers = Math.min(Math.max(availableParallelism(), min), max) } = options
    const onFailure = monitor.failed.bind(monitor)
    return new PooledKeyedRuntime(
      await WorkerPool.start(code, { maxWorkers: workers, log, limits, onFailure }),
      options,
    )
  }

  private constructor(
    private readonly pool: WorkerPool,
    { values, monitor, limits }: PooledRuntimeOptions,
  ) {
    super(values, committedKeyedMachine(values, monitor))
    this.#scheduler = new TaskScheduler(this.state, pool, monitor, limits?.uncommittedBytes)
  }

  /** The number of workers that are running. */
  get workers(): number {
    return this.pool.size
  }

  get data(): DataFormat {
    return this.pool.data
  }

  protected run(batch: BatchTasks): void {
    this.#scheduler.start(batch)
  }

  override commit(batch: BatchTasks): void {
    super.commit(batch)
    this.pool.retryPaused()
  }

  /** A transaction on which `check` is fatal is rejected, so that it never halts the cluster. */
  async check(transactions: readonly Transaction[]): Promise<(string | undefined)[]> {
    if (!this.pool.provides('check')) return []
    const checkOne = (transaction: Transaction) =>
      this.#call<string | undefined>((group) => group.addCheck(transaction)).catch((error: unknown) => {
        // During an upgrade, the next version checks the transaction before it applies it.
        if (this.#isStopped) return undefined
        this.machine.watch.failed('check', error, null)
        return 'the state machine fails on it'
      })
    return Promise.all(transactions.map(checkOne))
  }

  dryRun(task: Task, entries: readonly StoredEntry[]): Promise<DryRunResult> {
    return this.#call((group) => group.addDryRun(task, entries))
  }

  async keysOf(path: string): Promise<QueryReads> {
    if (this.pool.provides('keysOf')) return this.#callForQuery((group) => group.addKeysOf(path))
    return this.hasDefaultQueries ? defaultKeysOf(path) : unpagedKeysOf(path)
  }

  get hasDefaultQueries(): boolean {
    return !this.pool.provides('keysOf') && !this.pool.provides('query')
  }

  protected async answer(path: string, { take }: Lease): Promise<unknown> {
    if (this.hasDefaultQueries)
      return readConsistentEntries(this.state, this.#scheduler, defaultKeysOf(path), startDefaultQuery(path), take)
    const entries = await readConsistentEntries(
      this.state,
      this.#scheduler,
      await this.keysOf(path),
      collectEntries(),
      take,
    )
    return answerIn(await this.#callForQuery((group) => group.addQuery(path, entries)))
  }

  hold(txIds: Iterable<Id>): void {
    this.#scheduler.hold(txIds)
  }

  idle(): Promise<void> {
    return this.#scheduler.idle()
  }

  held(): Id[] {
    return this.#scheduler.held()
  }

  async resume(code: MachineCode, txIds: Iterable<Id>): Promise<void> {
    await this.idle()
    await this.pool.replaceCode(code)
    this.#scheduler.release(txIds)
  }

  async stop(): Promise<void> {
    this.#isStopped = true
    this.#scheduler.close()
    this.pool.close()
  }

  /** Rejects with `MACHINE_FAILED` if the call is fatal. */
  #call<Result>(addTo: (group: CallGroupBuilder) => void): Promise<Result> {
    return new Promise((resolve, reject) =>
      this.pool.offer(new ReadJob(addTo, (result) => resolve(result as Result), reject)),
    )
  }

  async #callForQuery<Result>(addTo: (group: CallGroupBuilder) => void): Promise<Result> {
    try {
      return await this.#call<Result>(addTo)
    } catch (error) {
      if (!this.#isStopped) this.machine.watch.failed('query', error, null)
      throw error
    }
  }
}

/** Collects entries until they exceed what a query may read. The worker then reports the excess. */
function collectEntries(): EntryReader<StoredEntry[]> {
  const entries: StoredEntry[] = []
  let bytes = 0
  return {
    add(key, value) {
      entries.push([key, value])
      bytes += Buffer.byteLength(value)
      return bytes <= MAX_QUERY_READ_BYTES
    },
    finish: () => entries,
  }
}
