/**
 * Runs a keyed state machine serially, with its values in memory, behind the interface of
 * whole-state machines. It gives the same receipts, answers, digests and snapshots as a node, so
 * offline tools and tests use it.
 */
import { compareText } from '../../base/bytes.js'
import { MusigError } from '../../base/errors.js'
import type { Transaction } from '../model/transaction.js'
import { guardKeyedMachine } from './guard-keyed-machine.js'
import { isKeyRange, type KeyedApplication, type QueryReads, readEntries } from './keyed-application.js'
import { KeyedStateDigest, valueHash } from './keyed-state-digest.js'
import type { KeyedStateMachine, StoredEntry, StoredValue } from './keyed-state-machine.js'
import { decodeEntries, encodeEntries } from './keyed-state-snapshot.js'
import { hideBatchIfKeyless } from './keyless-transactions.js'
import type { Position, Receipt, StateMachine } from './state-machine.js'
import {
  callsToJson,
  hasGrants,
  isMachineFile,
  nameInCluster,
  parseMachineName,
  QUICKJS3_RULES,
  SYNCHRONOUS_RULES,
} from './state-machine-versions.js'
import { validateStoredEntry } from './stored-values.js'
import { withGrants } from './with-grants.js'
import { withTimers } from './with-timers.js'

/** The position of a transaction for which the caller gives none. */
const NO_POSITION: Position = { batchId: '0'.repeat(64), index: 0, heights: new Map(), txId: '0'.repeat(64), timeMs: 0 }

/**
 * Runs a keyed state machine in memory, for tests. An error that a node would log, such as an
 * exception in `apply`, is thrown. To get a node's results instead, as when you replay a history,
 * pass an `onFailure` that returns, the manifest's `machine` as `name`, and that of the genesis
 * manifest as `genesis`. They select the rules. A query that fails always throws.
 */
export function inMemory(
  machine: KeyedStateMachine,
  onFailure: (call: 'check' | 'apply' | 'query', error: unknown) => void = (_call, error) => {
    throw error
  },
  name?: string,
  genesis?: string,
): StateMachine {
  const plain = (given: KeyedStateMachine) =>
    guardKeyedMachine(given, onFailure, name === undefined || callsToJson(name))
  const guard = name === undefined || hasGrants(name) ? withGrants(plain) : plain
  const hasTimers =
    name === undefined
      ? machine.onTimer !== undefined
      : isMachineFile(name) && parseMachineName(name).version >= QUICKJS3_RULES
  const application = hasTimers ? withTimers(machine, guard) : guard(machine)
  const hidesBatch =
    name !== undefined &&
    isMachineFile(name) &&
    parseMachineName(nameInCluster(name, genesis)).version >= SYNCHRONOUS_RULES
  if (!hidesBatch) return new InMemoryKeyedMachine(application)
  return new InMemoryKeyedMachine({
    ...application,
    apply: (transaction, position, read) => application.apply(...hideBatchIfKeyless(transaction, position), read),
  })
}

export class InMemoryKeyedMachine implements StateMachine {
  #values = new Map<string, string>()
  /** Created at the first call of `digest`, because many uses never need one. */
  #digest: KeyedStateDigest | undefined

  constructor(readonly application: KeyedApplication) {}

  check(transaction: Transaction): string | undefined {
    return this.application.check(transaction)
  }

  /** The admission check of a built-in state machine. */
  objection(transaction: Transaction): string | undefined {
    return this.application.objection?.(transaction)
  }

  apply(transaction: Transaction, position: Position = NO_POSITION): Receipt {
    const { receipt, writes } = this.application.apply(transaction, position, (key) => this.#values.get(key))
    this.write(writes)
    return receipt
  }

  /** Runs the garbage collection of a built-in state machine, with a cut-off in Unix seconds. */
  collectGarbage(time: number): void {
    const reader = this.application.startGarbageCollection?.(time)
    if (reader) this.write(readEntries(reader, this.entries()))
  }

  /** `timeMs` is the time of the read, which only the document store uses. */
  query(path: string, timeMs?: number): unknown {
    const entries = this.entries(this.application.keysOf(path))
    return readEntries(this.application.startQuery(path, timeMs), entries)
  }

  keysOf(path: string): readonly string[] | undefined {
    const reads = this.application.keysOf(path)
    return isKeyRange(reads) ? undefined : reads
  }

  /** Returns the entries that exist among some keys, or all entries in the order of their keys. */
  entries(reads: QueryReads = { prefix: '' }): StoredEntry[] {
    if (!isKeyRange(reads)) {
      return reads.flatMap((key) => {
        const value = this.#values.get(key)
        return value === undefined ? [] : [[key, value] as const]
      })
    }
    const { prefix, after = '', limit } = reads
    const found = [...this.#values].filter(([key]) => key.startsWith(prefix) && compareText(key, after) > 0)
    return found.sort(([a], [b]) => compareText(a, b)).slice(0, limit)
  }

  digest(): Uint8Array {
    if (!this.#digest) {
      this.#digest = new KeyedStateDigest()
      for (const [key, value] of this.#values) this.#digest.add(valueHash(key, value))
    }
    return this.#digest.digest()
  }

  snapshot(): Uint8Array {
    return encodeEntries(this.entries())
  }

  /** Throws `BAD_ENCODING`, and leaves the state unchanged, if the snapshot is invalid. */
  restore(snapshot: Uint8Array): void {
    this.replaceEntries(decodeEntries([snapshot]))
  }

  /** Replaces all entries. Throws `BAD_ENCODING`, and changes nothing, if one is invalid. */
  replaceEntries(entries: Iterable<StoredEntry>): void {
    const values = new Map<string, string>()
    for (const [key, value] of entries) {
      const problem = values.has(key)
        ? `the key “${key}” occurs twice`
        : (validateStoredEntry(key, value) ?? this.application.validateEntry?.(key, value))
      if (problem !== undefined) throw new MusigError('BAD_ENCODING', `the state is invalid: ${problem}`)
      values.set(key, value)
    }
    this.#values = values
    this.#digest = undefined
  }

  write(writes: ReadonlyMap<string, StoredValue>): void {
    for (const [key, value] of writes) {
      this.#digest?.change(key, valueHash(key, this.#values.get(key)), valueHash(key, value))
      if (value === undefined) this.#values.delete(key)
      else this.#values.set(key, value)
    }
  }
}
