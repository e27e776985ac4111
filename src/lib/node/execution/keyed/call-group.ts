/**
 * The calls that a worker receives in one message, and their results. Sending many calls at once
 * spreads the cost of a message over all of them.
 */
import type { Id } from '../../../base/bytes.js'
import type { Transaction } from '../../../core/model/transaction.js'
import type { StoredEntry, StoredValue } from '../../../state-machines/keyed-state-machine.js'
import type { Receipt } from '../../../state-machines/state-machine.js'
import type { Task } from '../machine-runtime.js'
import { type PackedTransactions, packTransactions } from '../threads/packed-transactions.js'

/** `heights` are those of the transaction's keys, in their order. */
export type Call =
  | [type: 'apply', txId: Id, batchId: Id, index: number, heights: number[]]
  | [type: 'check']
  | [type: 'keysOf', path: string]
  | [type: 'query', path: string, entries: readonly StoredEntry[]]

/** The result of `apply`. A write without a value deletes its key. */
export type ApplyResult = [receipt: Receipt, writes: [key: string, value: string | null][], durationMs: number]

export interface CallGroup {
  calls: Call[]
  /** The transactions of the calls `apply` and `check`, in order. */
  transactions: PackedTransactions
  /** The values of the keys of all `apply` calls, as they are before the first one. */
  values: Map<string, StoredValue>
}

export class CallGroupBuilder {
  /** The approximate size of the payloads and values so far, in characters and bytes. */
  size = 0
  readonly #calls: Call[] = []
  readonly #transactions: Transaction[] = []
  readonly #values = new Map<string, StoredValue>()

  /** Every earlier task that shares a key with this one must have finished or be in the group. */
  addApply({ transaction, position }: Task, read: (key: string) => StoredValue): void {
    for (const key of transaction.deps) {
      if (this.#values.has(key)) continue
      const value = read(key)
      this.#values.set(key, value)
      this.size += value?.length ?? 0
    }
    const heights = transaction.deps.map((key) => position.heights.get(key) ?? 0)
    this.#add(['apply', position.txId, position.batchId, position.index, heights], transaction)
  }

  addCheck(transaction: Transaction): void {
    this.#add(['check'], transaction)
  }

  addKeysOf(path: string): void {
    this.#calls.push(['keysOf', path])
  }

  addQuery(path: string, entries: readonly StoredEntry[]): void {
    this.#calls.push(['query', path, entries])
    for (const [key, value] of entries) this.size += key.length + value.length
  }

  build(): CallGroup {
    return { calls: this.#calls, transactions: packTransactions(this.#transactions), values: this.#values }
  }

  #add(call: Call, transaction: Transaction): void {
    this.#calls.push(call)
    this.#transactions.push(transaction)
    this.size += transaction.payload.length
  }
}
