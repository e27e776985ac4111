/** What the runtimes of built-in keyed state machines and of users' keyed files have in common. */
import type { Transaction } from '../../../core/model/transaction.js'
import type { QueryReads } from '../../../state-machines/keyed-application.js'
import type { LoadedMachine } from '../loaded-machine.js'
import type { BatchTasks, MachineRuntime } from '../machine-runtime.js'
import type { DurableValueStore } from '../value-store.js'
import { UncommittedState } from './uncommitted-state.js'

export abstract class KeyedRuntime implements MachineRuntime {
  protected readonly state: UncommittedState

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
  abstract query(path: string, timeMs?: number): Promise<unknown>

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
