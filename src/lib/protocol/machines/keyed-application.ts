/**
 * The form in which a node calls a keyed state machine. It works on stored values, and its results
 * need no further validation. The built-in state machines implement it directly, and
 * `guardKeyedMachine` converts a user's state machine to it.
 */
import type { Transaction } from '../model/transaction.js'
import type { KeyedResult, KeyedStateMachine, KeyRange, StoredEntry, StoredValue } from './keyed-state-machine.js'
import type { Position } from './state-machine.js'

/** What a query reads: these keys, or a range. A range without `limit` has no limit. */
export type QueryReads = readonly string[] | KeyRange

/** Computes a result from entries that it receives one by one, so they need not fit in memory. */
export interface EntryReader<Result, Value = string> {
  /** Receives the next entry. Returns false if the result needs no further entries. */
  add(key: string, value: Value): boolean
  finish(): Result
}

export interface KeyedApplication {
  /** Returns why a transaction is invalid, or undefined. */
  check(transaction: Transaction): string | undefined
  /**
   * Checks and executes a transaction. `read` returns the current value of a key that the
   * transaction declares. For a built-in state machine, it must also return the keys that only
   * garbage collection writes.
   */
  apply(transaction: Transaction, position: Position, read: (key: string) => StoredValue): KeyedResult
  keysOf(path: string): QueryReads
  /**
   * Starts a query. The reader receives the entries that exist among `keysOf(path)`: listed keys in
   * the order of the list, and a range in UTF-8 byte order. Its result is undefined for no value.
   * `timeMs` is the time of the read, by which the document store shows documents as expired.
   */
  startQuery(path: string, timeMs?: number): EntryReader<unknown>
  /** Returns the entries that replace an entry at an upgrade. Throws if the migration fails. */
  migrate?(key: string, value: string): StoredEntry[]
  /** Converts the snapshot of a whole-state machine. Throws if the migration fails. */
  migrateSnapshot?(snapshot: Uint8Array): Iterable<StoredEntry>
  /**
   * The admission check of a built-in state machine: returns why a signer does not accept an
   * otherwise valid transaction from a client, or undefined.
   */
  objection?(transaction: Transaction): string | undefined
  /** Returns why a built-in state machine cannot use an imported entry, or undefined. */
  validateEntry?(key: string, value: string): string | undefined
  /**
   * Starts the garbage collection of a built-in state machine, with a cut-off time in Unix seconds.
   * The reader receives all entries, while no transaction runs, and returns the writes to make.
   */
  startGarbageCollection?(time: number): EntryReader<ReadonlyMap<string, StoredValue>>
}

/** `guardKeyedMachine` with the caller's settings. */
export type Guard = (machine: KeyedStateMachine) => KeyedApplication

/** The writes of a transaction that changes nothing. */
export const NO_WRITES: ReadonlyMap<string, StoredValue> = new Map()

/** The result of a transaction that fails with this reason. */
export function failedResult(reason: string): KeyedResult {
  return { receipt: { ok: false, reason }, writes: NO_WRITES }
}

/** Passes entries to a reader for as long as it needs them, and returns its result. */
export function readEntries<Result>(reader: EntryReader<Result>, entries: Iterable<StoredEntry>): Result {
  for (const [key, value] of entries) if (!reader.add(key, value)) break
  return reader.finish()
}

export function isKeyRange(reads: QueryReads): reads is KeyRange {
  return !Array.isArray(reads)
}
