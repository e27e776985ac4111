/**
 * The calls that a worker receives in one message, and their results. Sending many calls at once
 * spreads the cost of a message over all of them.
 */
import { MusigError } from '../../../base/errors.js'
import { canonicalReceipt, isPackable, ReceiptText } from '../../../base/receipt-text.js'
import type { StoredEntry, StoredValue } from '../../../protocol/machines/keyed-state-machine.js'
import { type Position, type Receipt, withTimeMs } from '../../../protocol/machines/state-machine.js'
import type { Transaction } from '../../../protocol/model/transaction.js'
import type { Task } from '../machine-runtime.js'
import { type PackedTransactions, packTransactions, unpackTransactions } from '../threads/packed-transactions.js'

/** Stands for a value that the worker must fetch if it needs it (`value-loader.ts`). */
export const NOT_SENT = false
export type SentValue = StoredValue | typeof NOT_SENT

/** The values of undeclared keys that travel with a search. */
export interface SearchValues {
  sent: readonly [key: string, value: SentValue][]
  /** Whether the run assumes the value of any other undeclared key, instead of fetching it. */
  assumes: boolean
}

export interface DryRunCall extends Task {
  search?: SearchValues | undefined
}

/** One call of the state machine. */
export type Call =
  | { type: 'apply'; transaction: Transaction; position: Position; maxLength: number }
  | (DryRunCall & { type: 'dryRun'; entries: readonly StoredEntry[] })
  | { type: 'check'; transaction: Transaction }
  | { type: 'keysOf' | 'isDefaultPath'; path: string }
  | { type: 'query'; path: string; entries: readonly StoredEntry[] }

/** The result of `apply`. A write without a value deletes its key. */
export type ApplyResult = [
  receipt: SentReceipt,
  writes: [key: string, value: string | null, lengthBefore: number][],
  microseconds: number,
  usedUndeclaredKey?: boolean,
  timerFailure?: string | null,
  /** The indexes of the declared keys that `apply` has neither read nor written. */
  unusedDeps?: number[],
]

/** A long receipt travels as its text, followed by its canonical text if that differs. */
type SentReceipt = Receipt | [text: string, canonical?: string]

/** Returns the JSON of a `SentReceipt`. */
export function encodeReceipt(receipt: Receipt): string {
  const text = JSON.stringify(receipt)
  if (!isPackable(text)) return text
  const canonical = canonicalReceipt(receipt)
  return JSON.stringify(canonical === text ? [text] : [text, canonical])
}

export function receiptIn(sent: SentReceipt): Receipt {
  return Array.isArray(sent) ? ReceiptText.pack(sent[0], sent[1] ?? sent[0]) : sent
}

/** A group as a message. One flat list is several times cheaper to send than a list of objects. */
export interface CallGroup {
  /** For each call, its type and then its arguments. */
  fields: unknown[]
  /** The transactions of the calls that have one, in order. */
  transactions: PackedTransactions
}

/** Exceeds the length of any result, and is still a small integer, which is cheap to send. */
const ANY_LENGTH = 2 ** 30 - 1

export class CallGroupBuilder {
  /** The approximate size of the payloads and values so far, in characters and bytes. */
  size = 0
  readonly #fields: unknown[] = []
  readonly #transactions: Transaction[] = []
  readonly #sentKeys = new Set<string>()

  /**
   * Every earlier task that shares a key with this one must have finished or be in the group. A
   * value is sent only with the first task on its key, because the worker has the later ones. If
   * the result has more than `maxLength` characters, the worker discards it and ends the group.
   */
  addApply({ transaction, position }: Task, read: (key: string) => SentValue, maxLength = ANY_LENGTH): void {
    this.#fields.push('apply', position.txId, position.batchId, position.index, position.timeMs, maxLength)
    for (const key of transaction.deps) {
      const value = this.#sentKeys.has(key) ? undefined : read(key)
      this.#sentKeys.add(key)
      this.#fields.push(position.heights.get(key) ?? 0, value)
      if (value) this.size += value.length
    }
    this.#addTransaction(transaction)
  }

  /** A dry run has values of its own, so that no other call sees its writes. */
  addDryRun({ transaction, position }: Task, entries: readonly StoredEntry[], search?: SearchValues): void {
    this.#fields.push('dryRun', position, search)
    for (const [, value] of search?.sent ?? []) if (value) this.size += value.length
    this.#addEntries(entries)
    this.#addTransaction(transaction)
  }

  addCheck(transaction: Transaction): void {
    this.#fields.push('check')
    this.#addTransaction(transaction)
  }

  addKeysOf(path: string): void {
    this.#fields.push('keysOf', path)
  }

  addIsDefaultPath(path: string): void {
    this.#fields.push('isDefaultPath', path)
  }

  addQuery(path: string, entries: readonly StoredEntry[]): void {
    this.#fields.push('query', path)
    this.#addEntries(entries)
  }

  #addEntries(entries: readonly StoredEntry[]): void {
    this.#fields.push(entries)
    for (const [key, value] of entries) this.size += key.length + value.length
  }

  build(): CallGroup {
    return { fields: this.#fields, transactions: packTransactions(this.#transactions) }
  }

  #addTransaction(transaction: Transaction): void {
    this.#transactions.push(transaction)
    this.size += transaction.payload.length
  }
}

/**
 * Returns the calls of a group, and the values of their keys as they are before the first call.
 * The transactions share memory, so the state machine must get copies.
 */
export function readCallGroup(group: CallGroup): { calls: Call[]; values: Map<string, SentValue> } {
  const transactions = unpackTransactions(group.transactions, 'subarray')
  const [calls, values] = [[] as Call[], new Map<string, SentValue>()]
  let [field, transactionIndex] = [0, 0]
  const next = <Field>() => group.fields[field++] as Field
  while (field < group.fields.length) {
    const type = next<Call['type']>()
    if (type === 'keysOf' || type === 'isDefaultPath') calls.push({ type, path: next() })
    else if (type === 'query') calls.push({ type, path: next(), entries: next() })
    else {
      const transaction = transactions[transactionIndex++] as Transaction
      if (type === 'check') calls.push({ type, transaction })
      else if (type === 'dryRun') calls.push({ type, transaction, position: next(), search: next(), entries: next() })
      else {
        const heights = new Map<string, number>()
        const position: Position = { txId: next(), batchId: next(), index: next(), heights }
        calls.push({ type, transaction, position: withTimeMs(position, next()), maxLength: next() })
        for (const key of transaction.deps) {
          heights.set(key, next())
          const value = next<SentValue>()
          if (value !== undefined) values.set(key, value)
        }
      }
    }
  }
  return { calls, values }
}

/** The result of a query call: the answer, which is absent for "not found", or why it failed. */
export interface QueryResult {
  answer?: unknown
  failure?: string
}

/** Returns the answer of a query call. Throws `MACHINE_FAILED` if the query failed. */
export function answerIn({ answer, failure }: QueryResult): unknown {
  if (failure !== undefined) throw new MusigError('MACHINE_FAILED', failure, { isMaybe: false, detail: 'query-failed' })
  return answer
}
