/** What the runtimes of built-in keyed state machines and of users' keyed files have in common. */

import type { QueryReads } from '../../../protocol/machines/keyed-application.js'
import type { Transaction } from '../../../protocol/model/transaction.js'
import { ByteBudget } from '../../../system/byte-budget.js'
import type { CallerSignal } from '../../../system/caller.js'
import { sharesOf } from '../../../system/process-limits.js'
import type { DurableValueStore } from '../../storage/value-store.js'
import type { LoadedMachine } from '../loaded-machine.js'
import type { BatchTasks, MachineRuntime } from '../machine-runtime.js'
import type { ReadLimits } from './read-consistent-entries.js'
import { UncommittedState } from './uncommitted-state.js'

/** The most bytes of entries that all running queries hold. */
const QUERY_BYTES = 64 * 1024 * 1024

export type QueryLimits = ReadLimits & { signal: CallerSignal }

export abstract class KeyedRuntime implements MachineRuntime {
  protected readonly state: UncommittedState
  readonly #queries = new ByteBudget(Math.min(QUERY_BYTES, sharesOf().queryBytes), 'queries')

  constructor(
    readonly values: DurableValueStore,
    readonly machine: LoadedMachine,
    maxUncommittedBytes?: number,
  ) {
    this.state = new UncommittedState(values, maxUncommittedBytes)
  }

  /** A restart replays one batch at a time. */
  get isFull(): boolean {
    return this.state.isReplaying
  }

  start(batch: BatchTasks): void {
    this.run(batch)
  }

  protected abstract run(batch: BatchTasks): void

  prepareCommit(batch: BatchTasks): Promise<void> | undefined {
    return this.state.prepareCommit(batch)
  }

  commit(batch: BatchTasks): void {
    this.state.commit(batch)
  }

  abstract check(transactions: readonly Transaction[], signal: CallerSignal): Promise<(string | undefined)[]>
  abstract keysOf(path: string, signal: CallerSignal): Promise<QueryReads>

  query(path: string, timeMs: number | undefined, signal: CallerSignal): Promise<unknown> {
    const lease = this.#queries.lease(signal)
    return this.answer(path, { hold: lease.take, signal }, timeMs).finally(lease.end)
  }

  protected abstract answer(path: string, limits: QueryLimits, timeMs?: number): Promise<unknown>

  digest(): Uint8Array {
    return this.values.digest()
  }

  /** Stops executing, but leaves the store open for the next version of the state machine. */
  abstract stop(): Promise<void>

  async close(): Promise<void> {
    await this.stop()
    await this.values.close()
  }
}
