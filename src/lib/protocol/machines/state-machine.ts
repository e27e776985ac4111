/**
 * The interface of state machines (reference/state-machines.md, *Rules*), through which an application
 * interprets the ordered transactions. The sequence of `apply` calls is a state machine's only
 * input.
 */
import type { Id } from '../../base/bytes.js'
import type { Transaction } from '../model/transaction.js'

/** The position of a transaction in the order. */
export interface Position {
  batchId: Id
  /** The index of the transaction within its batch. */
  index: number
  /** The height of the batch in the log of each of its keys; 1 for the first batch. */
  heights: ReadonlyMap<string, number>
  txId: Id
  /**
   * For built-in state machines: `timeMs` in whole seconds. In a cluster without a time bound, it
   * is the root signer's unchecked timestamp, which may go backwards from one batch to the next.
   */
  time?: number
  /**
   * The execution time of the batch in Unix milliseconds, or with fair order that of the
   * transaction. It is the same at all nodes and never decreases on a key. Absent in a cluster
   * whose manifest has no `timeBoundMs`.
   */
  timeMs?: number
}

/**
 * Adds `timeMs` to a new position. Without a time the field stays absent, because a state machine
 * of a cluster without a time bound may copy its position into a receipt.
 */
export function withTimeMs<P extends object>(position: P, timeMs: number | undefined): P & { timeMs?: number } {
  return timeMs === undefined ? position : Object.assign(position, { timeMs })
}

/**
 * The result of executing a transaction, made of JSON values only. A failed transaction (`ok:
 * false`) keeps its position in the order.
 */
export type Receipt = { ok: true; result: unknown } | { ok: false; reason: string }

/**
 * A deterministic state machine. It must not use clocks, random numbers or I/O, so that the same
 * calls give the same receipts and digests everywhere.
 */
export interface StateMachine {
  /**
   * Validates a transaction before it is ordered. Returns why it is invalid, or undefined. The
   * result must depend on the transaction alone, never on the state.
   */
  check(transaction: Transaction): string | undefined
  /**
   * Executes a transaction. It must not throw: an operation that cannot be carried out returns a
   * receipt with `ok: false`.
   */
  apply(transaction: Transaction, position: Position): Receipt
  /** Returns the JSON value at a query path, or undefined if the path has no value. */
  query(path: string): unknown
  /**
   * Returns the dependency keys that determine the value at a path, or undefined if any key may. A
   * linearizable (`fresh`) read then waits only for batches on these keys.
   */
  keysOf?(path: string): readonly string[] | undefined
  /** Returns a digest of 32 bytes. Two digests must be equal exactly if the states are equal. */
  digest(): Uint8Array
  snapshot(): Uint8Array
  restore(snapshot: Uint8Array): void
  /** At an upgrade to this version, converts the previous version's snapshot for `restore`. */
  migrate?(snapshot: Uint8Array): Uint8Array
}

/**
 * A state machine that can export its state in parts while it keeps executing, so that a restart
 * need not replay the whole history.
 */
export interface CheckpointableMachine extends StateMachine {
  /**
   * Exports the current state in parts. Each part is encoded lazily, possibly after later
   * transactions, but reflects the state at this call.
   */
  parts(): Iterable<Uint8Array>
  /** Replaces the whole state by the one that `parts` exported. */
  restoreParts(parts: Iterable<Uint8Array>): void
}

export function isCheckpointable(machine: StateMachine): machine is CheckpointableMachine {
  return 'parts' in machine && 'restoreParts' in machine
}
