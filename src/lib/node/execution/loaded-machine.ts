/** The synchronous interface through which a node uses a state machine that it has loaded. */

import type { StateMachine } from '../../protocol/machines/state-machine.js'
import type { Transaction } from '../../protocol/model/transaction.js'
import type { DurableValueStore } from '../storage/value-store.js'
import type { MachineMonitor } from './state-machine-monitor.js'

/** A running state machine, with its monitor. */
export interface LoadedMachine extends StateMachine {
  readonly watch: MachineMonitor
  /** `batch` lists the transactions that are checked with this one, to save calls to a thread. */
  check(transaction: Transaction, batch?: readonly Transaction[]): string | undefined
  /** The state of a keyed state machine in a node, which replaces `snapshot` and `restore`. */
  readonly values?: DurableValueStore
  /**
   * Admission check: returns the reason why a client must write a valid transaction differently, or
   * undefined. Only some built-in state machines have one.
   */
  readonly objection?: ((transaction: Transaction) => string | undefined) | undefined
  /**
   * Returns a snapshot to send to another node, or undefined if the state machine fails to create
   * one; such a failure must not stop this process. Absent on machines whose snapshots never fail.
   */
  offer?(): Uint8Array | undefined
  /**
   * Captures the state at this call without blocking the caller. Only a node's whole-state runtime
   * has this method. A failure rejects with `MACHINE_FAILED`, and does not stop the node.
   */
  captureInBackground?(): Promise<{ snapshot: Uint8Array; digest: Uint8Array }>
  /**
   * Called at each garbage-collection epoch under retention, with its cut-off time in Unix seconds.
   * Only the built-in document store has something to discard.
   */
  collectGarbage?(time: number): void
  /** Stops the state machine's process or thread. */
  close(): void
}
