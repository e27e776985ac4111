/**
 * The built-in `append` state machine. For each dependency key it keeps only the length of a log
 * and its head, a hash chain over the ids of its transactions. It suits teams that need the agreed
 * order itself: any payload is valid, the application that reads the transactions interprets it,
 * and logs have no owners.
 */
import type { Id } from '../../base/bytes.js'
import { id, object, text, uint } from '../../base/codec.js'
import { nextChainHead } from '../../base/hash.js'
import { ReceiptText } from '../../base/receipt-text.js'
import { LIMITS } from '../model/protocol-limits.js'
import type { Transaction } from '../model/transaction.js'
import { EMPTY_RECEIPT, isEmptyTransaction } from './no-op-transaction.js'
import type { Position, Receipt, StateMachine } from './state-machine.js'
import { hasEmptyTransactions, hasIncrementalDigests } from './state-machine-versions.js'
import { declareWholeState, Table } from './table.js'

/** The head of an empty log. */
const NO_HEAD = '00'.repeat(32)

/** One link of a log's hash chain: a transaction, with the log heads before and after it. */
interface Link {
  txId: Id
  before: Id
  after: Id
}

/** The number of batches whose hash chain links are cached. */
const RECENT = 4
/**
 * Cache of recently computed hash chain links, by batch and index. Signers that share a process
 * need the same heads shortly after one another.
 */
const recent = new Map<Id, Link[]>()
let latest: { batchId: Id; links: Link[] } = { batchId: '', links: [] }

function nextHead(before: Id, { txId, batchId, index }: Position): Id {
  if (latest.batchId !== batchId) latest = { batchId, links: recent.get(batchId) ?? startBatchCache(batchId) }
  const known = latest.links[index]
  if (known?.txId === txId && known.before === before) return known.after
  const after = nextChainHead(before, txId)
  latest.links[index] = { txId, before, after }
  return after
}

function startBatchCache(batchId: Id): Link[] {
  const [oldest] = recent.size >= RECENT ? recent.keys() : []
  if (oldest !== undefined) recent.delete(oldest)
  const links: Link[] = []
  recent.set(batchId, links)
  return links
}

/**
 * The size of a cache of receipt objects, indexed by log length. Logs that grow together produce
 * equal receipts, and sharing them saves memory because signers keep thousands of receipts.
 */
const MAX_SHARED_RECEIPTS = 1024
const sharedReceipts: { count: number; receipt: Receipt }[] = []

function receiptOf(count: number): Receipt {
  const known = sharedReceipts[count % MAX_SHARED_RECEIPTS]
  if (known?.count === count) return known.receipt
  const receipt = { ok: true, result: { counts: [count] } } as const
  sharedReceipts[count % MAX_SHARED_RECEIPTS] = { count, receipt: ReceiptText.attach(receipt, JSON.stringify(receipt)) }
  return receipt
}

/**
 * The `append` state machine. The query `log:KEY` returns `{key, count, head}`, and `logs` returns
 * `{count}`.
 */
export class Append implements StateMachine {
  readonly #logs: Table<{ count: number; head: Id }>
  readonly #hasEmptyTransactions: boolean

  /**
   * From `version` 2 on, a transaction with keys and no payload changes no state. From version 3
   * on, the digest is incremental.
   */
  constructor(version = 1) {
    this.#hasEmptyTransactions = hasEmptyTransactions({ machine: 'append', version })
    const isIncremental = hasIncrementalDigests({ machine: 'append', version })
    this.#logs = new Table('append', text(LIMITS.keyBytes, 1), object({ count: uint(), head: id }), { isIncremental })
    declareWholeState(this, this.#logs)
  }

  check(): string | undefined {
    return undefined
  }

  /**
   * Appends the transaction to the log of each of its keys. The receipt lists the new log lengths
   * in key order. A transaction without keys has no agreed position and changes nothing.
   */
  apply(transaction: Transaction, position: Position): Receipt {
    if (this.#hasEmptyTransactions && isEmptyTransaction(transaction)) return EMPTY_RECEIPT
    const { deps } = transaction
    const [only] = deps
    if (deps.length === 1 && only !== undefined) return receiptOf(this.#appendTo(only, position))
    return { ok: true, result: { counts: deps.map((key) => this.#appendTo(key, position)) } }
  }

  /** Appends a transaction to a log; returns the new length. */
  #appendTo(key: string, position: Position): number {
    const log = this.#logs.change(key)
    if (!log) this.#logs.set(key, { count: 1, head: nextHead(NO_HEAD, position) })
    else log.head = nextHead(log.head, position)
    return log ? ++log.count : 1
  }

  query(path: string): unknown {
    if (path === 'logs') return { count: [...this.#logs.values()].length }
    if (!path.startsWith('log:')) return undefined
    const key = path.slice('log:'.length)
    const log = this.#logs.get(key)
    return log && { key, count: log.count, head: log.head }
  }

  keysOf(path: string): string[] | undefined {
    return path.startsWith('log:') ? [path.slice('log:'.length)] : undefined
  }

  digest(): Uint8Array {
    return this.#logs.digest()
  }

  snapshot(): Uint8Array {
    return this.#logs.snapshot()
  }

  restore(snapshot: Uint8Array): void {
    this.#logs.restore(snapshot)
  }

  parts(): Iterable<Uint8Array> {
    return this.#logs.parts()
  }

  restoreParts(parts: Iterable<Uint8Array>): void {
    this.#logs.restoreParts(parts)
  }
}
