/** Runs a user's keyed module or program in a pool of workers (decision 0047). */

import { availableParallelism } from 'node:os'
import type { Id } from '../../../base/bytes.js'
import type { DataFormat } from '../../../protocol/contract/machine-status.js'
import { defaultKeysOf, startDefaultQuery } from '../../../protocol/machines/default-keyed-queries.js'
import { MAX_QUERY_READ_BYTES, unpagedKeysOf } from '../../../protocol/machines/guard-keyed-machine.js'
import type { EntryReader, QueryReads } from '../../../protocol/machines/keyed-application.js'
import type { StoredEntry } from '../../../protocol/machines/keyed-state-machine.js'
import { QUICKJS3_RULES } from '../../../protocol/machines/state-machine-versions.js'
import { refusalOfFiring } from '../../../protocol/machines/with-timers.js'
import { DEFAULT_MACHINE_WORKERS } from '../../../protocol/machines/worker-counts.js'
import type { Transaction } from '../../../protocol/model/transaction.js'
import type { CallerSignal } from '../../../system/caller.js'
import { FairSeats } from '../../../system/fair-seats.js'
import { sharesOf } from '../../../system/process-limits.js'
import type { DurableValueStore } from '../../storage/value-store.js'
import type { MachineCode } from '../machine-code.js'
import type { BatchTasks, DryRunResult, DryRunTask, RepairableRuntime } from '../machine-runtime.js'
import type { MachineLog, MachineMonitor } from '../state-machine-monitor.js'
import { MachineEnded } from '../threads/machine-thread.js'
import type { MachineLimits } from '../threads/thread-protocol.js'
import { answerIn } from './call-group.js'
import { type AddCall, ClientCalls } from './client-calls.js'
import { committedKeyedMachine } from './committed-keyed-machine.js'
import { KeyedRuntime, type QueryLimits } from './keyed-runtime.js'
import { readConsistentEntries } from './read-consistent-entries.js'
import { SearchRunner } from './search-runner.js'
import { TaskScheduler } from './task-scheduler.js'
import { WorkerPool, type WorkerPoolOptions } from './worker-pool.js'

export interface PooledRuntimeOptions extends Pick<WorkerPoolOptions, 'spareCores'> {
  code: MachineCode
  values: DurableValueStore
  monitor: MachineMonitor
  log?: MachineLog | undefined
  /** The maximum number of workers. */
  workers?: number | undefined
  limits?: Partial<MachineLimits & { uncommittedBytes: number }> | undefined
}

export class PooledKeyedRuntime extends KeyedRuntime implements RepairableRuntime<MachineCode> {
  readonly #scheduler: TaskScheduler
  readonly #calls: ClientCalls
  readonly #searches: SearchRunner
  /** A range is read on the main thread, which accepts only one connection in each turn of its loop. */
  readonly #rangesOfUsers = new FairSeats(2)
  #isStopped = false

  /** Throws `BAD_INPUT` or `MACHINE_FAILED` if the code does not load. */
  static async start(options: PooledRuntimeOptions): Promise<PooledKeyedRuntime> {
    const { code, monitor, log, limits, spareCores, workers = defaultWorkers(code) } = options
    const onFailure = monitor.failed.bind(monitor)
    const readValue = (key: string) => runtime.state.get(key)
    const runtime: PooledKeyedRuntime = new PooledKeyedRuntime(
      await WorkerPool.start(code, { maxWorkers: workers, log, limits, spareCores, onFailure, readValue }),
      options,
    )
    return runtime
  }

  private constructor(
    private readonly pool: WorkerPool,
    { values, monitor, limits }: PooledRuntimeOptions,
  ) {
    super(values, committedKeyedMachine(values, monitor), limits?.uncommittedBytes)
    this.#scheduler = new TaskScheduler(this.state, pool, monitor)
    this.#calls = new ClientCalls(pool)
    this.#searches = new SearchRunner(this.#calls, (key) => this.state.get(key))
  }

  /** The number of workers that are running. */
  get workers(): number {
    return this.pool.size
  }

  get hasTimers(): boolean {
    return this.pool.provides('onTimer')
  }

  get data(): DataFormat {
    return this.pool.data
  }

  protected run(batch: BatchTasks): void {
    this.#scheduler.start(batch)
  }

  /** A transaction on which `check` is fatal is rejected, so that it never halts the cluster. */
  async check(transactions: readonly Transaction[], signal: CallerSignal): Promise<(string | undefined)[]> {
    if (!this.pool.provides('check'))
      return this.pool.version >= QUICKJS3_RULES ? transactions.map(refusalOfFiring) : []
    const calls = transactions.map(
      (transaction): AddCall =>
        (group) =>
          group.addCheck(transaction),
    )
    return this.#calls.check(calls, signal, (error) => {
      // During an upgrade, the next version checks the transaction before it applies it.
      if (this.#isStopped) return undefined
      this.machine.watch.failed('check', error, null)
      return 'the state machine fails on it'
    })
  }

  dryRun(task: DryRunTask, entries: readonly StoredEntry[], signal: CallerSignal): Promise<DryRunResult> {
    if (task.isSearch && this.pool.canFetchValues) return this.#searches.run(task, entries, signal)
    const search = task.isSearch ? { sent: [], assumes: false } : undefined
    return this.#calls.read((group) => group.addDryRun(task, entries, search), signal, true)
  }

  usedUndeclaredKey(txId: Id): boolean {
    return this.#scheduler.undeclaredUses.has(txId)
  }

  async keysOf(path: string, signal: CallerSignal): Promise<QueryReads> {
    if (this.pool.provides('keysOf')) return this.#callForQuery((group) => group.addKeysOf(path), signal)
    return this.hasDefaultQueries ? defaultKeysOf(path) : unpagedKeysOf(path)
  }

  async isDefaultPath(path: string, signal: CallerSignal): Promise<boolean | undefined> {
    if (!this.pool.provides('keysOf')) return undefined
    return this.#callForQuery((group) => group.addIsDefaultPath(path), signal)
  }

  get hasDefaultQueries(): boolean {
    return !this.pool.provides('keysOf') && !this.pool.provides('query')
  }

  protected async answer(path: string, limits: QueryLimits): Promise<unknown> {
    const { signal } = limits
    const seats = signal.caller.type === 'user' ? this.#rangesOfUsers : undefined
    const read = <Result>(reads: QueryReads, reader: EntryReader<Result>) =>
      readConsistentEntries(this.state, this.#scheduler, reads, reader, { ...limits, seats })
    if (this.hasDefaultQueries) return read(defaultKeysOf(path), startDefaultQuery(path))
    const entries = await read(await this.keysOf(path, signal), collectEntries())
    return answerIn(await this.#callForQuery((group) => group.addQuery(path, entries), signal))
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

  async #callForQuery<Result>(call: AddCall, signal: CallerSignal): Promise<Result> {
    try {
      return await this.#calls.read<Result>(call, signal)
    } catch (error) {
      if (error instanceof MachineEnded && !this.#isStopped) this.machine.watch.failed('query', error, null)
      throw error
    }
  }
}

function defaultWorkers({ sandbox }: MachineCode): number {
  const { min, max } = DEFAULT_MACHINE_WORKERS
  const fitting = sharesOf().workers((sandbox?.memoryMiB ?? 0) * 1024 * 1024)
  return Math.min(Math.max(availableParallelism(), min), max, fitting)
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
