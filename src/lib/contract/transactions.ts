/** The responses about transactions. */
import type { Id } from '../base/bytes.js'
import type { BatchStatus } from '../diagnostics/batch-description.js'
import type { Phases } from '../diagnostics/phase-durations.js'
import type { Receipt } from '../machines/state-machine.js'
import type { TransactionContent } from './transaction-content.js'

/**
 * The status and result of a transaction, as `tx submit` and `tx show` print them. Lookups, lists
 * and subscriptions add what the transaction was and when, if the node has its batch.
 */
export interface TransactionResult extends Partial<TransactionContent> {
  txId: Id
  /**
   * The id of the transaction's batch. Null while the transaction waits for a batch, if it was
   * rejected, or if it has no keys and a peer knows it only from a snapshot.
   */
  batchId: Id | null
  /**
   * The transaction's position in the order: for each of its dependency keys, the height of its
   * batch in that key's log. Covers all keys of the batch if the batch was pruned. Empty until the
   * transaction is executed.
   */
  position: Record<string, number>
  /** The transaction's index in its batch; null until it is executed. */
  index: number | null
  status: BatchStatus | 'rejected'
  /**
   * Whether the batch was decided on the fast or the slow path. Null before the decision, and if a
   * peer knows the batch only from a snapshot.
   */
  path: 'fast' | 'slow' | null
  ballot: number | null
  /** The ordering score as a fraction of all signers. */
  score: number | null
  /** The number of votes that were counted for the decision. */
  votes: number | null
  receipt: Receipt | null
  /**
   * Milliseconds until this node executed the transaction, measured from its submission here, or
   * from when this node first saw it if it was submitted to another signer. Null if it was executed
   * before this node last started.
   */
  latencyMs: number | null
  phases: Phases
  /** Why the transaction was rejected as invalid. Present only if `status` is `rejected`. */
  reason?: string
  /** The batch's timestamp from its root signer's clock, in Unix seconds. */
  time?: number
  /** The execution time in Unix milliseconds, once the batch is executed under a time bound. */
  timeMs?: number
}

/** A page of the list of transactions, newest first. */
export interface TransactionPage {
  transactions: TransactionResult[]
  /** The value of `before` for the next page, or null if this page is the last. */
  next: Id | null
}
