/** The responses about batches. */
import type { Id } from '../base/bytes.js'
import type { BatchDescription, BatchStatus } from '../diagnostics/batch-description.js'
import type { TimelineEvent } from '../diagnostics/batch-timeline.js'
import type { Phases } from '../diagnostics/phase-durations.js'

/** The response to `GET /api/batches`. */
export interface ExecutedBatchesResponse {
  /** The executed batches of the range, oldest first. */
  batchIds: Id[]
  /** Whether the range would begin earlier if this node had not pruned those batches. */
  isCutByPruning: boolean
}

/**
 * Everything that a node knows about a batch. Fields of type `unknown` hold the JSON form of a
 * protocol structure; decode them with the matching codec.
 */
export interface BatchResponse {
  batchId: Id
  /** The epoch of the batch. Signers are numbered as in its manifest. */
  epoch: number
  initiator: number
  sequence: number
  /** The root signer's timestamp, in Unix seconds. */
  time: number
  /** The execution time in Unix milliseconds, once the batch is executed under a time bound. */
  timeMs?: number
  /** Set if the signers did not confirm the timestamp, so that no transaction was applied. */
  untimely?: true
  keys: string[]
  /** The encoded batch in hex, from which the batch id is computed. */
  bytes: string
  transactions: { txId: Id; transaction: unknown }[]
  /** With fair order, the indexes of the transactions that another batch has executed. */
  duplicates?: number[]
  status: BatchStatus
  position: Record<string, number>
  path: 'fast' | 'slow' | null
  ballot: number | null
  /** The ordering score as a fraction of all signers. */
  score: number | null
  /** The number of votes that were counted for the decision. */
  votes: number | null
  /**
   * For each conflicting batch that the votes list above the base heights, the number of votes that
   * put it before this batch.
   */
  inc: Record<Id, number>
  ownVote: { view: unknown; signature: string } | null
  promised: number
  /** The latest order that this signer accepted. */
  accepted: unknown
  certificate: unknown
  certificateId: Id | null
  value: unknown
  /** The batch or key height that this committed batch must wait for before it can be executed. */
  waitingFor: { batchId: Id } | { key: string; height: number } | null
  phases: Phases
  totalMs: number | null
}

/** A certificate with everything that is needed to verify it offline, except the manifest. */
export interface CertificateResponse {
  clusterId: Id
  batchId: Id
  keys: string[]
  batch: string
  certificate: unknown
  certificateId: Id
  value: unknown
}

/** The votes, accepts and aggregation tree of a batch, as one node saw them. */
export interface DescriptionResponse extends BatchDescription {
  /** The epoch of the batch. Signers are numbered as in its manifest. */
  epoch: number
}

/**
 * A batch in a diagram. `phase3Ms` is how long phase 3 of the deciding ballot took at this node; it
 * is null if there was no phase 3 or the node no longer has the timing.
 */
export interface GroupBatch extends DescriptionResponse {
  phase3Ms: number | null
  /** The id of the batch's first transaction, and the number of its transactions. */
  transactions: { first: Id | null; count: number }
}

/** The batches of one diagram, oldest first. All belong to the same epoch. */
export interface GroupResponse {
  batches: GroupBatch[]
}

/** The timeline of a batch, as one node saw it. */
export interface TimelineResponse {
  batchId: Id
  /** The epoch of the batch. Signers are numbered as in its manifest. */
  epoch: number
  initiator: number
  status: BatchStatus
  /**
   * The timeline events, with times in milliseconds since 1970 by the node's clock. Null if the
   * node no longer has them, after a restart or after many newer batches.
   */
  moments: TimelineEvent[] | null
}
