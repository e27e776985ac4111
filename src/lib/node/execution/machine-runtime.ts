/**
 * The interface through which a node runs its application. A runtime executes transactions in the
 * background, possibly out of order. The node commits batches in the order of its journal, so its
 * history, checkpoints and digests always describe a prefix of that order.
 */
import type { Id } from '../../base/bytes.js'
import type { Transaction } from '../../core/model/transaction.js'
import type { KeyRange } from '../../state-machines/keyed-state-machine.js'
import type { Position, Receipt } from '../../state-machines/state-machine.js'

/** A transaction to execute. */
export interface Task {
  transaction: Transaction
  position: Position
}

/** The part of an ordered batch that concerns the application. */
export interface BatchTasks {
  batchId: Id
  /** The number of batches before this one in the node's order. */
  number: number
  /** The transactions, without duplicates, expired transactions and reconfigurations. */
  tasks: readonly Task[]
  /** The cut-off time in Unix seconds, if the batch starts an epoch under retention. */
  collectsGarbageBefore?: number
  /** Called once for each task, possibly before `start` returns. A receipt never changes. */
  onReceipt(task: Task, receipt: Receipt): void
  /** Called instead if a task made the application exit, time out or break its protocol. */
  onFatal(task: Task, reason: string): void
}

export interface MachineRuntime {
  /**
   * Starts the next batch. Every batch of the node's order is passed here, even one without tasks.
   * A task runs after the earlier tasks that share a key with it. A fatal task, and every task that
   * depends on it, is held until the application is repaired; all other tasks go on.
   */
  start(batch: BatchTasks): void
  /**
   * Commits the oldest uncommitted batch, whose tasks all have receipts. Afterwards the digest and
   * the captured state include that batch and no later one.
   */
  commit(batch: BatchTasks): void
  /** Returns for each transaction the reason to reject it from a client, or undefined. */
  check(transactions: readonly Transaction[]): Promise<(string | undefined)[]>
  /** Returns what a query path reads, or undefined if it may read any key. */
  keysOf(path: string): Promise<readonly string[] | KeyRange | undefined>
  /**
   * Answers a query from a state that includes every started task that affects the path. Rejects
   * with `MACHINE_FAILED` if such a task is held.
   */
  query(path: string): Promise<unknown>
  /** The digest of the committed state. */
  digest(): Uint8Array
  close(): Promise<void>
}

/**
 * A runtime of a user's file, whose code a repair can replace (protocol/upgrades.md). `Code` is a
 * loaded file with the same interface as the running one.
 */
export interface RepairableRuntime<Code> extends MachineRuntime {
  /** Holds the tasks with these ids that start later, without running them or calling `onFatal`. */
  hold(txIds: Iterable<Id>): void
  /** Resolves when every started task has a receipt or is held. */
  idle(): Promise<void>
  /** Returns the fatal tasks and the tasks that `hold` has stopped, but not their dependents. */
  held(): Id[]
  /**
   * Replaces the code of an idle runtime and keeps its state. The tasks with these ids are no longer
   * held, and run on the new code together with their dependents. Other held tasks stay held. If
   * the code does not load or cannot restore the state, this rejects and changes nothing.
   */
  resume(code: Code, txIds: Iterable<Id>): Promise<void>
}
