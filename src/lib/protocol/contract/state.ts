/** The responses about the digests of a state. */
import type { Id } from '../../base/bytes.js'

/** The response to GET /api/state-digest. */
export interface StateDigestResponse {
  /**
   * `cursor` for the requested state. Otherwise the state is the node’s own, and `current` if the
   * node has caught up.
   */
  at: 'cursor' | 'current' | 'stale'
  /** The state machine, as a manifest names it. */
  machine: string
  /** The digest, or null if the state machine has none at the moment. */
  digest: Id | null
  /** The state includes this many of the first batches in the node's order. */
  batches: number
}

/** One transaction in the response to GET /api/machine. */
export interface HistoryEntry {
  /** The id of the transaction. */
  txId: Id
  /** Its batch. */
  batchId: Id
  /** Its index in the batch. */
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
  /** The name of the state machine. */
  name: string
  /** Whether `transactions` lists every transaction that was ever executed. */
  isWhole: boolean
  /** The state before the first listed transaction. */
  before: {
    /** The XOR of the ids of all executed transactions. */
    sum: Id
    /** The digest of the state, if it is known. */
    digest: Id | null
  }
  /** The latest executed transactions. */
  transactions: HistoryEntry[]
  /** The current state. */
  now: {
    /** The XOR of the ids of all executed transactions. */
    sum: Id
    /** The digest of the state. */
    digest: Id
  }
}
