/** What the runtimes of built-in keyed state machines and of users' keyed files have in common. */
import type { Transaction } from '../../core/model/transaction.js'
import type { QueryReads } from '../../machines/keyed-application.js'
import type { DurableValueStore } from '../../storage/value-store.js'
import { ByteBudget, type Lease } from '../../system/byte-budget.js'
import type { LoadedMachine } from '../loaded-machine.js'
import type { BatchTasks, MachineRuntime } from '../machine-runtime.js'
import { UncommittedState } from './uncommitted-state.js'

/** The most bytes of entries that all running queries hold. */
const QUERY_BYTES = 128 * 1024 * 1024

export abstract class KeyedRuntime implements MachineRuntime {
  protected readonly state: UncommittedState
  readonly #queries = new ByteBudget(QUERY_BYTES, 'queries')

  constructor(
    readonly values: DurableValueStore,
    readonly machine: LoadedMachine,
  ) {
    this.state = new UncommittedState(values)
  }

  start(batch: BatchTasks): void {
    // Commits wait for a slow disk. The store itself reports a failure to write.
    if (this.values.isFull) this.values.flush().then(batch.defer(), () => {})
    this.run(batch)
  }

  protected abstract run(batch: BatchTasks): void

  commit(batch: BatchTasks): void {
    this.state.commit(batch)
  }

  abstract check(transactions: readonly Transaction[]): Promise<(string | undefined)[]>
  abstract keysOf(path: string): Promise<QueryReads>

  query(path: string, timeMs?: number): Promise<unknown> {
    const lease = this.#queries.lease()
    return this.answer(path, lease, timeMs).finally(lease.end)
  }

  /** Answers a query, and counts the entries that it holds in `lease`. */
  protected abstract answer(path: string, lease: Lease, timeMs?: number): Promise<unknown>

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
