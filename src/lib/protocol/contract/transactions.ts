/** The responses about transactions. */
import type { Id } from '../../base/bytes.js'
import type { BatchStatus } from '../diagnostics/batch-description.js'
import type { Phases } from '../diagnostics/phase-durations.js'
import type { Receipt } from '../machines/state-machine.js'
import type { TransactionContent } from './transaction-content.js'

/**
 * The status and result of a transaction, as `tx submit` and `tx show` print them. Lookups, lists
 * and subscriptions add what the transaction was and when, if the node has its batch.
 */
export interface TransactionResult extends Partial<TransactionContent> {
  /** The id of the transaction. */
  txId: Id
  /**
   * The id of the transaction's batch. Null while the transaction waits for a batch, if it was
   * rejected, or if it has no keys and a peer knows it only from a snapshot.
   */
  batchId: Id | null
  /**
   * For each key of the transaction, the position of its batch on that key, from 1. Covers all keys
   * of the batch if the batch was pruned. Empty until execution, and after garbage collection.
   */
  position: Record<string, number>
  /** The transaction's index in its batch. Null until execution, and after garbage collection. */
  index: number | null
  /** `committed` means decided, but not yet executed. A `rejected` transaction is invalid. */
  status: BatchStatus | 'rejected'
  /**
   * Whether the batch was decided on the fast or the slow path. Null before the decision, and if a
   * peer knows the batch only from a snapshot.
   */
  path: 'fast' | 'slow' | null
  /** The Paxos ballot that decided the batch. */
  ballot: number | null
  /**
   * The batch’s [ordering score](docs/glossary.md#votes-and-the-order), from 0 to 1. @schema number
   */
  score: number | null
  /** The number of votes that were counted for the decision. */
  votes: number | null
  /** The number of signers in the batch’s epoch. Absent if `votes` is null. */
  n?: number
  /** The state machine’s result. Null until execution. */
  receipt: Receipt | null
  /**
   * Milliseconds until this node executed the transaction, measured from its submission here, or
   * from when this node first saw it if it was submitted to another signer. Null if it was executed
   * before this node last started. @schema number
   */
  latencyMs: number | null
  /** The phases that this node has timed. */
  phases: Phases
  /** Why the transaction was rejected as invalid. Present only if `status` is `rejected`. */
  reason?: string
  /** The batch’s timestamp in Unix seconds, by its root signer’s clock. No proof covers it. */
  time?: number
  /**
   * With a time bound, the [execution time](spec/protocol/time.md) in Unix milliseconds. No proof
   * covers it.
   */
  timeMs?: number
  /**
   * For a timer’s successful firing, whether it changed nothing except to set that timer again. Only
   * lookups and lists have it, for the last 10,000 firings since the node started. No proof covers it.
   */
  onlySetTimerAgain?: boolean
}

/** A page of the list of transactions, newest first. */
export interface TransactionPage {
  /** The transactions, newest first. */
  transactions: TransactionResult[]
  /** The value of `before` for the next page, or null if this page is the last. */
  next: Id | null
  /**
   * True on the last page if this node has pruned older transactions, which may have belonged in the
   * list. Otherwise absent.
   */
  isCutByPruning?: boolean
}
