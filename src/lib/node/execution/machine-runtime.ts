/**
 * The interface through which a node runs its application. A runtime executes transactions in the
 * background, possibly out of order. The node commits batches in the order of its journal, so its
 * history, checkpoints and digests always describe a prefix of that order.
 */

import type { Id } from '../../base/bytes.js'
import type { BudgetAmounts, MachineException } from '../../protocol/contract/dry-run.js'
import type {
  DataFormat,
  FatalTransaction,
  PreparationStatus,
  UpgradeResult,
} from '../../protocol/contract/machine-status.js'
import type { KeyRange, StoredEntry, StoredValue } from '../../protocol/machines/keyed-state-machine.js'
import type { Position, Receipt } from '../../protocol/machines/state-machine.js'
import type { Transaction } from '../../protocol/model/transaction.js'
import type { CallerSignal } from '../../system/caller.js'
import type { ValueChange } from '../storage/value-store.js'
import type { LoadedMachine } from './loaded-machine.js'

/** What `MachineRuntime.digest` returns while the digest of the committed state is not known. */
export const UNKNOWN_DIGEST = new Uint8Array()

/** A transaction to execute. */
export interface Task {
  transaction: Transaction
  position: Position
  /** Once it has run, the keys that it has read or written, if they may be fewer than it declares. */
  usedKeys?: readonly string[]
}

export interface DryRunTask extends Task {
  /** Whether only its keys matter. The sandbox then goes on after an undeclared key. */
  isSearch?: boolean
}

/** What a batch has done to the values of a keyed state machine. */
export interface BatchValues {
  /** Until the commit, returns the last value that the finished tasks wrote to a key, if any. */
  written(key: string): { value: StoredValue } | undefined
  /** Set at the commit. */
  changes?: readonly ValueChange[]
}

/** The part of an ordered batch that concerns the application. */
export interface BatchTasks {
  batchId: Id
  /** The number of batches before this one in the node's order. */
  number: number
  /** The transactions, without duplicates, expired transactions and reconfigurations. */
  tasks: readonly Task[]
  /** The transactions that have expired. The node gives their receipts when the batch starts. */
  expired?: readonly Id[]
  /** Whether the batch comes from the stored records, after a restart. */
  isReplay: boolean
  /** The batch's transaction, if it is a reconfiguration. The node gives its receipt. */
  reconfiguration?: Task
  /** The cut-off time in Unix seconds, if the batch starts an epoch under retention. */
  collectsGarbageBefore?: number
  /** A keyed runtime sets this before it runs the tasks, but not if it has stored their effect. */
  values?: BatchValues
  /**
   * Called once for each task, possibly before `start` returns. A receipt never changes. A
   * whole-state machine may add the digest of its state after the task.
   */
  onReceipt(task: Task, receipt: Receipt, digest?: Id): void
  /**
   * Called if a task made the application exit, time out or break its protocol, or if the migration
   * of a reconfiguration failed. The node is halted until the receipt or the end of the deferral.
   */
  onFatal(task: Task, reason: string, detail?: FatalTransaction['detail']): void
  /** Halts the node because it lacks something that an operator must supply; undefined resumes. */
  onBlocked(reason: string | undefined): void
  /** Within `start`, keeps the batch from committing until the returned function is called. */
  defer(): () => void
}

/** What a task would do. A write without a value deletes its key. */
export interface DryRunResult {
  receipt: Receipt
  writes: [key: string, value: string | null | undefined][]
  undeclaredKey?: string | undefined
  /** The keys that a search in the sandbox was allowed to use, in the order of their first use. */
  usedKeys?: string[]
  /** The keys that a search has written. It returns no `writes`, which may be large. */
  writtenKeys?: string[]
  /** The values that this search read, if they are small and it never looked at the declared keys. */
  inputs?: [key: string, value: string | null][] | undefined
  /** The values that a search has assumed. If one of them is wrong, the result is void. */
  assumed?: [key: string, value: string | null][]
  /** How long a worker took. */
  durationMs?: number
  exception?: MachineException | undefined
  timerFailure?: string | undefined
  used?: BudgetAmounts | undefined
  log?: string[] | undefined
}

export interface MachineRuntime {
  /**
   * The synchronous view of the committed state. The node captures it only while no batch is
   * started, or in the same tick as a call of `commit`.
   */
  readonly machine: LoadedMachine
  /** False if no checkpoint or snapshot may be taken of the committed state. */
  readonly canCapture?: boolean
  /** True while nothing can commit until later batches start. The queue then lifts its limits. */
  readonly needsLaterBatches?: boolean
  /** True while the uncommitted batches hold so much memory that no further one should start. */
  readonly isFull?: boolean
  /** The name of the running version, as in a manifest, if the runtime can switch versions. */
  readonly name?: string
  /** True if a user's keyed state machine has neither `keysOf` nor `query`. */
  readonly hasDefaultQueries?: boolean
  /** True if the running version handles timers. */
  readonly hasTimers?: boolean
  /** The number of upgrades and repairs that are ordered and not yet committed. */
  readonly pendingSteps?: number
  readonly data?: DataFormat | undefined
  readonly upgrade?: UpgradeResult | undefined
  /** Prepares upgrades in the background, once it has been started. */
  readonly preparer?: { start(): void; report(): PreparationStatus | undefined } | undefined
  /** Returns false for a transaction that was reported as fatal, if a repair has taken it on. */
  needsRepair?(txId: Id): boolean
  /**
   * Called when a reconfiguration is ordered, which may be long before its batch starts. `number`
   * is the number of batches before it.
   */
  onReconfigurationOrdered?(task: Task, number: number): void
  /**
   * Starts the next batch. Every batch of the node's order is passed here, even one without tasks.
   * A task runs after the earlier tasks that share a key with it. A fatal task, and every task that
   * depends on it, is held until the application is repaired; all other tasks go on.
   */
  start(batch: BatchTasks): void
  /**
   * Returns a promise if the oldest uncommitted batch, whose tasks all have receipts, must wait for
   * the disk before its commit. Ask again once the promise has resolved. It never rejects.
   */
  prepareCommit?(batch: BatchTasks): Promise<void> | undefined
  /**
   * Commits the oldest uncommitted batch, whose tasks all have receipts. Afterwards the digest and
   * the captured state include that batch and no later one.
   */
  commit(batch: BatchTasks): void
  /**
   * Returns for each transaction the reason to reject it from a client, or undefined. This call and
   * the next three may reject with `BUSY`, and with the reason of `signal` once that has aborted.
   */
  check(transactions: readonly Transaction[], signal: CallerSignal): Promise<(string | undefined)[]>
  /** Runs a task on these values without any effect. A whole-state machine cannot do that. */
  dryRun?(task: DryRunTask, entries: readonly StoredEntry[], signal: CallerSignal): Promise<DryRunResult> | undefined
  /**
   * Whether this runtime recently failed a transaction because it used an undeclared key. The
   * receipt cannot show that, because an application may return the same reason.
   */
  usedUndeclaredKey?(txId: Id): boolean
  /** Whether a user's `keysOf` leaves a path to the default queries. Undefined without `keysOf`. */
  isDefaultPath?(path: string, signal: CallerSignal): Promise<boolean | undefined>
  /** Returns what a query path reads, or undefined if it may read any key. */
  keysOf(path: string, signal: CallerSignal): Promise<readonly string[] | KeyRange | undefined>
  /**
   * Answers a query from a state that includes every started task that affects the path. Rejects
   * with `MACHINE_FAILED` if such a task is held. `timeMs` is the time of the read, by which the
   * built-in document store shows documents as expired.
   */
  query(path: string, timeMs: number | undefined, signal: CallerSignal): Promise<unknown>
  /**
   * The digest of the committed state. It may be called while tasks are running. A whole-state
   * machine has `UNKNOWN_DIGEST` in the middle of a replay or a repair.
   */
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
   * Replaces the code of an idle runtime and keeps its state. The tasks with these ids are no
   * longer held, and run on the new code together with their dependents. Other held tasks stay
   * held. If the code does not load or cannot restore the state, this rejects and changes nothing.
   */
  resume(code: Code, txIds: Iterable<Id>): Promise<void>
}
