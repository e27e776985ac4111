/**
 * Runs a whole-state machine in the protocol's thread. Every task has its receipt when `start`
 * returns, so the queue commits each batch at once and the state is always the committed state.
 */
import { performance } from 'node:perf_hooks'
import type { LoadedMachine } from './loaded-machine.js'
import type { BatchTasks, MachineRuntime } from './machine-runtime.js'

export class SynchronousRuntime implements MachineRuntime {
  constructor(readonly machine: LoadedMachine) {}

  start(batch: BatchTasks): void {
    const { machine } = this
    let startedAt = performance.now()
    for (const task of batch.tasks) {
      const receipt = machine.apply(task.transaction, task.position)
      const appliedAt = performance.now()
      machine.watch.applied(task.position.txId, appliedAt - startedAt)
      startedAt = appliedAt
      batch.onReceipt(task, receipt)
    }
    if (batch.collectsGarbageBefore !== undefined) machine.collectGarbage?.(batch.collectsGarbageBefore)
  }

  commit(): void {}

  /** Rejects nothing, because the protocol core calls the machine's `check` itself. */
  async check(): Promise<undefined[]> {
    return []
  }

  async keysOf(path: string): Promise<readonly string[] | undefined> {
    return this.machine.keysOf?.(path)
  }

  async query(path: string): Promise<unknown> {
    return this.machine.query(path)
  }

  digest(): Uint8Array {
    return this.machine.digest()
  }

  async close(): Promise<void> {
    this.machine.close()
  }
}
