/**
 * Makes a user's keyed state machine safe to call (reference/state-machines.md). A function that throws or
 * returns an invalid value is reported, and gets a result that is identical at every node.
 */

import { type Id, shorten, utf8Length } from '../../base/bytes.js'
import type { Json } from '../../base/canonical-json.js'
import { MusigError } from '../../base/errors.js'
import { parseExactly, parseLater } from '../../base/json-depth.js'
import type { Transaction } from '../model/transaction.js'
import { defaultKeysOf, startDefaultQuery } from './default-keyed-queries.js'
import { IsolatedState } from './isolated-keyed-state.js'
import {
  type EntryReader,
  failedResult,
  isKeyRange,
  type KeyedApplication,
  type QueryReads,
} from './keyed-application.js'
import type { KeyedResult, KeyedStateMachine, KeyRange, StoredEntry } from './keyed-state-machine.js'
import { copyAnswer, queryFailure } from './query-answers.js'
import { MAX_REASON, MAX_SANDBOXED_RECEIPT_BYTES, readReceipt } from './receipt-validation.js'
import { BudgetExceeded } from './sandbox-budgets.js'
import { type Position, withTimeMs } from './state-machine.js'
import {
  exceedsBytes,
  isStorableKey,
  LONE_SURROGATE,
  MAX_VALUE_BYTES,
  toStoredText,
  validateStoredEntry,
} from './stored-values.js'
import { copyTransaction, requireSynchronous } from './untrusted-calls.js'

/** The maximum number of keys that a user's query reads. */
export const MAX_QUERY_KEYS = 10_000
/** The maximum total size of the values that a user's query reads, in bytes. */
export const MAX_QUERY_READ_BYTES = 16 * MAX_VALUE_BYTES
/** The maximum size of the answer to a user's query as JSON, in bytes. */
export const MAX_ANSWER_BYTES = 4 * MAX_VALUE_BYTES

/** The reason in the receipt if `apply` throws, or returns no valid receipt. */
export const FAILED_REASON = 'the state machine failed'

/** Receives each error that is a fault of the state machine and not of a transaction. */
export type FailureListener = (call: 'check' | 'apply' | 'query', error: unknown, txId: Id | null) => void

/**
 * Converts a user's state machine to the form in which a node calls it. Migrations and queries
 * throw if they fail. The other functions throw only if the state machine's process has ended.
 * `callsToJson` is false under the rules of `sha256:HEX/keyed`.
 */
export function guardKeyedMachine(
  machine: KeyedStateMachine,
  onFailure: FailureListener,
  callsToJson = true,
  maxReceiptBytes?: number,
): KeyedApplication {
  const { migrate, migrateSnapshot } = machine
  // The sandbox makes its own copies of a transaction and of the values of a query.
  const isSandboxed = maxReceiptBytes === MAX_SANDBOXED_RECEIPT_BYTES
  const parseValue = isSandboxed ? parseLater : parseExactly
  const copy = isSandboxed ? (transaction: Transaction) => transaction : copyTransaction
  const report: FailureListener = (call, error, txId) => {
    if (error instanceof MusigError && error.code === 'MACHINE_FAILED') throw error
    onFailure(call, error, txId)
  }
  return {
    check: (transaction) => machine.check && check(machine, copy(transaction), report),
    apply(transaction, position, read) {
      const reason = machine.check && check(machine, copy(transaction), report)
      if (reason !== undefined) return failedResult(reason)
      const state = new IsolatedState(transaction.deps, read, callsToJson)
      const result = apply(machine, copy(transaction), position, state, report, maxReceiptBytes)
      const { undeclaredKey, keyProblem } = state
      if (keyProblem !== undefined) return { ...result, keyProblem }
      return undeclaredKey === undefined ? result : { ...result, undeclaredKey }
    },
    keysOf(path) {
      if (machine.query && !machine.keysOf) return unpagedKeysOf(path)
      try {
        return ownKeysOf(machine, path) ?? defaultKeysOf(path)
      } catch {
        // `startQuery` reports the failure.
        return []
      }
    },
    startQuery: (path) => startQuery(machine, path, report, parseValue),
    ...(migrate && {
      migrate: (key, value) => [...toEntries(migrate.call(machine, key, parseExactly(value)), callsToJson)],
    }),
    ...(migrateSnapshot && {
      migrateSnapshot: (snapshot) => toEntries(migrateSnapshot.call(machine, snapshot), callsToJson),
    }),
  }
}

function check(machine: KeyedStateMachine, transaction: Transaction, report: FailureListener): string | undefined {
  try {
    const reason: unknown = requireSynchronous(machine.check?.(transaction))
    if (reason === undefined || reason === null) return undefined
    if (typeof reason === 'string' && reason !== '') return shorten(reason, MAX_REASON)
    throw new TypeError('the method returned neither a reason nor undefined')
  } catch (error) {
    report('check', error, null)
    return error instanceof BudgetExceeded ? error.message : 'the state machine fails on it'
  }
}

function apply(
  machine: KeyedStateMachine,
  transaction: Transaction,
  { batchId, index, heights, txId, timeMs }: Position,
  state: IsolatedState,
  report: FailureListener,
  maxReceiptBytes: number | undefined,
): KeyedResult {
  const position = withTimeMs({ batchId, index, heights: heightsOf(transaction.deps, heights), txId }, timeMs)
  try {
    const given = machine.apply(transaction, state.access, position)
    const receipt = readReceipt(requireSynchronous(given), maxReceiptBytes)
    const reason = state.violation() ?? (receipt.ok ? undefined : receipt.reason)
    // The writes are copied, because the application may keep the state and use it later.
    return reason === undefined ? { receipt, writes: new Map(state.writes) } : failedResult(reason)
  } catch (error) {
    const reason = state.violation()
    if (reason === undefined) report('apply', error, txId)
    return failedResult(reason ?? (error instanceof BudgetExceeded ? error.message : FAILED_REASON))
  }
}

/** Returns the heights of a transaction's own keys, without the other keys of its batch. */
function heightsOf(keys: readonly string[], heights: ReadonlyMap<string, number>): Map<string, number> {
  const own = new Map<string, number>()
  for (const key of keys) {
    const height = heights.get(key)
    if (height !== undefined) own.set(key, height)
  }
  return own
}

/** Returns what a `query` without `keysOf` reads. It could not tell a page from a whole range. */
export function unpagedKeysOf(path: string): QueryReads {
  const reads = defaultKeysOf(path)
  return isKeyRange(reads) ? { ...reads, limit: MAX_QUERY_KEYS + 1 } : reads
}

/** Returns what the state machine says that a path reads. Throws if the result is invalid. */
function ownKeysOf(machine: KeyedStateMachine, path: string): QueryReads | undefined {
  const given: unknown = requireSynchronous(machine.keysOf?.(path))
  if (given === undefined || given === null) return undefined
  if (Array.isArray(given)) {
    if (given.length > MAX_QUERY_KEYS || !given.every((key) => typeof key === 'string'))
      throw new TypeError(`keysOf must return at most ${MAX_QUERY_KEYS} keys, which are strings`)
    // A client chooses the path, so an invalid key is not a fault. It just has no value.
    return [...new Set(given.filter(isStorableKey))]
  }
  const { prefix, after, limit } = given as Partial<Record<keyof KeyRange, unknown>>
  if (typeof prefix !== 'string' || typeof (after ?? '') !== 'string')
    throw new TypeError('keysOf must return a list of keys, or a range whose prefix and after are strings')
  if (LONE_SURROGATE.test(`${prefix} ${after}`))
    throw new TypeError('the prefix and after of a range cannot contain half a surrogate pair')
  const range = { prefix, ...(typeof after === 'string' && { after }) }
  // One more key shows whether the range has too many.
  if (limit === undefined || limit === null) return { ...range, limit: MAX_QUERY_KEYS + 1 }
  if (typeof limit !== 'number' || !Number.isInteger(limit) || limit < 1 || limit > MAX_QUERY_KEYS)
    throw new TypeError(`the limit of a range must be a whole number from 1 to ${MAX_QUERY_KEYS}`)
  return { ...range, limit }
}

/**
 * The state machine answers the paths for which its `keysOf` returns keys, or all paths if it has
 * `query` without `keysOf`. Without `query`, the answer is an object of the values by key.
 */
function startQuery(
  machine: KeyedStateMachine,
  path: string,
  report: FailureListener,
  parseValue: (text: string) => Json,
): EntryReader<unknown> {
  try {
    const isOwn = machine.keysOf ? ownKeysOf(machine, path) !== undefined : machine.query !== undefined
    if (!isOwn) return startDefaultQuery(path)
  } catch (error) {
    report('query', error, null)
    throw queryFailure(error)
  }
  const values = new Map<string, Json>()
  let bytes = 0
  return {
    add(key, value) {
      values.set(key, parseValue(value))
      bytes += utf8Length(value)
      return bytes <= MAX_QUERY_READ_BYTES
    },
    finish() {
      try {
        const advice = 'read it in pages, with “limit” and “after” in the range that keysOf returns'
        if (values.size > MAX_QUERY_KEYS)
          throw new RangeError(`the query reads more than ${MAX_QUERY_KEYS} keys; ${advice}`)
        if (bytes > MAX_QUERY_READ_BYTES)
          throw new RangeError(`the query reads more than ${MAX_QUERY_READ_BYTES} bytes; ${advice}`)
        const answer = machine.query ? machine.query(path, values) : Object.fromEntries(values)
        return copyAnswer(answer, MAX_ANSWER_BYTES)
      } catch (error) {
        if (error instanceof BudgetExceeded) error.message += adviceOnBudget(error, values.size, bytes)
        report('query', error, null)
        throw queryFailure(error)
      }
    },
  }
}

/** Passing the values to the sandbox can use up a budget before the query's own code has begun. */
function adviceOnBudget({ budget }: BudgetExceeded, count: number, bytes: number): string {
  if (count === 0 || budget === 'stackKiB') return ''
  return ` with the ${count} ${count === 1 ? 'value' : 'values'} (${bytes} bytes) that keysOf selected; select fewer with “limit” and “after”, keep totals or an index in the state, or raise the budget in import 'musig:sandbox?${budget}=…'`
}

/** Validates the entries that a migration returns. An entry whose value is null is left out. */
function* toEntries(given: Iterable<readonly [string, Json]>, callsToJson: boolean): Generator<StoredEntry> {
  if (typeof requireSynchronous(given)?.[Symbol.iterator] !== 'function')
    throw new TypeError('a migration must return a list of [key, value] entries')
  for (const entry of given) {
    if (!Array.isArray(entry) || entry.length !== 2 || typeof entry[0] !== 'string')
      throw new TypeError('each entry that a migration returns must have the form [key, value]')
    const [key, value] = entry
    const text = toStoredText(value, callsToJson)
    if (text === 'null') continue
    if (!isStorableKey(key) || exceedsBytes(text, MAX_VALUE_BYTES)) throw new TypeError(validateStoredEntry(key, text))
    yield [key, text]
  }
}
