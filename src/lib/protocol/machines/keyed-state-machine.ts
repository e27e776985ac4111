/**
 * The interface of keyed state machines (reference/state-machines.md). The node owns the state, which is one
 * JSON value for each dependency key, and the application consists of pure functions.
 */
import type { Json } from '../../base/canonical-json.js'
import type { Transaction } from '../model/transaction.js'
import type { Position, Receipt } from './state-machine.js'

/**
 * The values of the keys that a transaction declares. Using any other key fails the transaction.
 * Changes take effect only if the transaction returns a receipt with `ok: true`.
 */
export interface KeyedState {
  /** Returns a copy of the key's value, or undefined if the key has none. */
  get(key: string): Json | undefined
  /** Stores a copy of a value. The value null deletes the key. */
  set(key: string, value: Json): void
  delete(key: string): void
}

/** When a timer is due, and what `onTimer` then receives. */
export type TimerSettings = {
  /** The earliest `position.timeMs` at which the timer fires, in Unix milliseconds. */
  atMs: number
  /** The keys that `onTimer` may use, besides the timer's own: at most 63. Default: none. */
  deps?: readonly string[]
  /** At most 4 KiB of JSON. Default: null. */
  value?: Json
}

/** A timer as it is stored, with sorted keys. */
export type Timer = { name: string; atMs: number; deps: string[]; value: Json }

/**
 * The state with the methods for timers. A transaction that uses the timer `NAME` must declare the
 * key `musig:timer:NAME`.
 */
export interface StateWithTimers extends KeyedState {
  /** Returns the pending timer with this name, or undefined. */
  getTimer(name: string): Timer | undefined
  /** Sets a timer, or replaces the one with this name. Throws if the settings are invalid. */
  setTimer(name: string, settings: TimerSettings): void
  /** Cancels the timer with this name, if there is one. */
  deleteTimer(name: string): void
}

/**
 * Decides what callers with the role `user` may read. A reader is a client's public key, as bytes or
 * in lowercase hex, or `'all'`. A transaction must declare the key `musig:reader:READER`.
 */
export interface Grants {
  /**
   * Lets a reader read a key or a query path, or with `prefix`, all that begin with it. Throws if
   * the path has a star, or if the reader would have more than 256 grants.
   */
  grant(reader: Uint8Array | string, path: string, options?: { prefix?: boolean }): void
  /** Removes the grant that was made with the same arguments. Other grants may still cover it. */
  revoke(reader: Uint8Array | string, path: string, options?: { prefix?: boolean }): void
}

/** The state of a sandboxed state machine. */
export interface SandboxState extends StateWithTimers, Grants {}

/** At most `limit` keys that start with `prefix` and follow `after`, in UTF-8 byte order. */
export interface KeyRange {
  prefix: string
  after?: string
  limit?: number
}

/** A deterministic application whose state the node keeps. Only `apply` is required. */
export interface KeyedStateMachine {
  /** Executes a transaction. If this function throws, the transaction fails. */
  apply(transaction: Transaction, state: KeyedState, position: Position): Receipt
  /** Handles a timer that is due. The timer is removed first, and stays removed if this fails. */
  onTimer?(timer: Timer, state: StateWithTimers, position: Position): Receipt
  /**
   * Returns why a transaction is invalid, or undefined. It runs when a client submits the
   * transaction, and again before `apply`.
   */
  check?(transaction: Transaction): string | undefined
  /**
   * Returns the keys that a query path reads, or undefined for the default: the path `KEY` reads
   * that key, and `PREFIX*` reads a range.
   */
  keysOf?(path: string): readonly string[] | KeyRange | undefined
  /**
   * Shapes the answer to a query from the values that exist among the keys of its path. It is
   * called for the paths for which `keysOf` returns keys, or for all paths without `keysOf`.
   */
  query?(path: string, values: ReadonlyMap<string, Json>): unknown
  /** The version of the stored values' format. An upgrade migrates them only if it changes. */
  dataVersion?: number
  /**
   * At an upgrade to this version, returns the entries that replace one entry of the old state.
   * Only a sandboxed state machine gets `grants`.
   */
  migrate?(key: string, value: Json, grants?: Grants): Iterable<readonly [string, Json]>
  /** In a migration in the sandbox, returns what replaces a pending timer, or null to cancel it. */
  migrateTimer?(timer: Timer): (TimerSettings & { name?: string }) | null
  /** At an upgrade from a whole-state machine, converts its snapshot to entries. */
  migrateSnapshot?(snapshot: Uint8Array, grants?: Grants): Iterable<readonly [string, Json]>
}

/** A value as it is stored and hashed: canonical JSON text, or undefined for no value. */
export type StoredValue = string | undefined

/** A key and its canonical JSON text. */
export type StoredEntry = readonly [key: string, value: string]

/** What a transaction did. `writes` is empty if the receipt reports a failure. */
export interface KeyedResult {
  receipt: Receipt
  writes: ReadonlyMap<string, StoredValue>
  /** The key whose use failed the transaction, because the transaction does not declare it. */
  undeclaredKey?: string
  /**
   * What is wrong with an invalid key that made the transaction fail, unless the receipt says it.
   */
  keyProblem?: string
  /** Why a timer's handler failed, unless it returned the failed receipt itself. */
  timerFailure?: string
}
