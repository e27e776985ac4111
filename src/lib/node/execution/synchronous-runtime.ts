/**
 * Runs a whole-state machine in the protocol's thread. Every task has its receipt when `start`
 * returns, so the queue commits each batch at once and the state is always the committed state.
 */
import { performance } from 'node:perf_hooks'
import { toHex } from '../../base/bytes.js'
import type { BatchTasks, MachineRuntime } from './machine-runtime.js'
import type { LoadedMachine } from './state-machine-loader.js'

/**
 * The time per batch that may be spent on computing a state digest after each transaction, in
 * milliseconds. Once it is used up, the digest is computed only at the end of the batch.
 */
const DIGEST_BUDGET_MS = 20

export class SynchronousRuntime implements MachineRuntime {
  constructor(readonly machine: LoadedMachine) {}

  start(batch: BatchTasks): void {
    const { machine } = this
    const last = batch.tasks.at(-1)
    let digestBudgetMs = machine.watch.history && !batch.isReplay ? DIGEST_BUDGET_MS : 0
    for (const task of batch.tasks) {
      const startedAt = performance.now()
      const receipt = machine.apply(task.transaction, task.position)
      const appliedAt = performance.now()
      machine.watch.applied(task.position.txId, appliedAt - startedAt)
      const digest = digestBudgetMs > 0 && task !== last ? toHex(machine.digest()) : undefined
      if (digest !== undefined) digestBudgetMs -= performance.now() - appliedAt
      batch.onReceipt(task, receipt, digest)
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
