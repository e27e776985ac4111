/** The responses about batches. */
import type { Id } from '../../base/bytes.js'
import type { BatchDescription, BatchStatus, DirectPredecessor } from '../diagnostics/batch-description.js'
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
  /** The id of the batch. */
  batchId: Id
  /** The epoch of the batch. Signers are numbered as in its manifest. */
  epoch: number
  /** The index of the root signer, which proposed the batch. */
  initiator: number
  /** The number of the batch among those of its root signer. */
  sequence: number
  /** The root signer's timestamp, in Unix seconds. */
  time: number
  /** With a time bound, the [execution time](spec/protocol/time.md) of an executed batch. */
  timeMs?: number
  /** Present if the batch executed nothing, because it missed the time bound. */
  untimely?: true
  /** The dependency keys of all transactions of the batch. */
  keys: string[]
  /**
   * The encoded batch in hex, from which its id is computed. With fair order, it includes the
   * arrival reports. @schema hex
   */
  bytes: string
  /** The transactions, in order. */
  transactions: {
    /** Its id. */
    txId: Id
    /** Its fields. @schema Transaction */
    transaction: unknown
  }[]
  /** With fair order, the indexes of the transactions that another batch has executed. */
  duplicates?: number[]
  /** The progress of the batch at this node. */
  status: BatchStatus
  /** For each key, the position of the batch on that key, from 1. Empty until execution. */
  position: Record<string, number>
  /** Whether one round decided the batch. Null if undecided or unknown. */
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
  /**
   * For each conflicting batch that the votes list above the base heights, the number of votes that
   * put it before this batch.
   */
  inc: Record<Id, number>
  /** This signer’s vote, if it has voted. */
  ownVote: {
    /** The vote. @schema ArrivalView */
    view: unknown
    /** The signature. @schema BlsSignature */
    signature: string
  } | null
  /** The highest ballot that this signer has promised. @schema integer */
  promised: number
  /** The latest order that this signer has accepted. @schema Order */
  accepted: unknown | null
  /** With a lock round, the highest ballot in which this signer has endorsed. @schema integer */
  endorsedIn?: number
  /** With a lock round, the highest ballot whose lock it has accepted. @schema integer */
  acceptedIn?: number
  /** The certificate. Null until the batch is committed. @schema Certificate */
  certificate: unknown | null
  /** The digest of the certificate. */
  certificateId: Id | null
  /** The decided value. @schema DecidedValue */
  value: unknown | null
  /** The batch or key height that this committed batch must wait for before it can be executed. */
  waitingFor:
    | {
        /** A batch that must be executed first. */
        batchId: Id
      }
    | {
        /** A key whose log must grow first. */
        key: string
        /** The height that the log must reach. */
        height: number
      }
    | null
  /** The phases that this node has timed. */
  phases: Phases
  /** The time from the arrival of the batch at this node until its execution. @schema number */
  totalMs: number | null
}

/** A certificate with everything that is needed to verify it offline, except the manifest. */
export interface CertificateResponse {
  /** The id of the cluster. */
  clusterId: Id
  /** The id of the batch. */
  batchId: Id
  /** The dependency keys of all transactions of the batch. */
  keys: string[]
  /**
   * The encoded batch in hex, from which its id is computed. With fair order, it includes the
   * arrival reports. @schema hex
   */
  batch: string
  /** The certificate. @schema Certificate */
  certificate: unknown
  /** The digest of the certificate. */
  certificateId: Id
  /** The decided value. @schema DecidedValue */
  value: unknown
  /**
   * The chain from the genesis manifest to the certificate’s epoch, as `GET /api/reconfigurations`
   * returns it. It is absent in epoch 0. @schema Reconfiguration
   */
  reconfigurations?: unknown[]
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
  /** The duration of phase 3, if there was one and the node still has the timing. @schema number */
  phase3Ms: number | null
  /** The transactions of the batch. */
  transactions: {
    /** The id of the first one. */
    first: Id | null
    /** Their number. */
    count: number
  }
}

/** The batches of one diagram, oldest first. All belong to the same epoch. */
export interface GroupResponse {
  /** The batches, oldest first. All belong to one epoch. */
  batches: GroupBatch[]
  /**
   * What precedes the requested batch on each of its keys, including batches that `batches` lacks.
   * Empty until the batch is executed. Nodes of 0.10.0 omit it.
   */
  directPredecessors?: DirectPredecessor[]
}

/** The timeline of a batch, as one node saw it. */
export interface TimelineResponse {
  /** The id of the batch. */
  batchId: Id
  /** The epoch of the batch. Signers are numbered as in its manifest. */
  epoch: number
  /** The index of the root signer, which proposed the batch. */
  initiator: number
  /** The progress of the batch at this node. */
  status: BatchStatus
  /** The size of the encoded batch. Present if the tree depends on it, with `--fanout auto`. */
  batchBytes?: number
  /** The events. Null after a restart or after many newer batches. */
  moments: TimelineEvent[] | null
}
