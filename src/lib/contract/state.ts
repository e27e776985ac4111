/** The responses about the digests of a state. */
import type { Id } from '../base/bytes.js'

/** The response to GET /api/state-digest. */
export interface StateDigestResponse {
  /** `cursor` for the requested state. The node's own state is `current` or `stale`. */
  at: 'cursor' | 'current' | 'stale'
  machine: string
  /** Null if the state machine has no digest at the moment. */
  digest: Id | null
  /** The state includes this many of the first batches in the node's order. */
  batches: number
}

/** One transaction in the response to GET /api/machine. */
export interface HistoryEntry {
  txId: Id
  batchId: Id
  index: number
  /** A digest of the logs of the transaction's keys up to its batch; empty if it has no keys. */
  order: string
  /** A digest of the transaction's receipt. */
  receipt: string
  /** The digest of the state after the transaction, or null if none was computed. */
  digest: Id | null
}

/** The response to GET /api/machine. */
export interface HistoryResponse {
  name: string
  /** Whether `transactions` lists every transaction that was ever executed. */
  isWhole: boolean
  /**
   * The state before the first listed transaction: the XOR of the ids of all transactions executed
   * until then, and the state digest if it is known.
   */
  before: { sum: Id; digest: Id | null }
  transactions: HistoryEntry[]
  /** The XOR of the ids of all executed transactions, and the digest of the current state. */
  now: { sum: Id; digest: Id }
}
