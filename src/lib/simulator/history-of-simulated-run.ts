/**
 * Data types for the history of a simulated run, which the invariant checkers read: what each node
 * recorded and executed, and which responses the clients received at which time.
 */
import type { Id } from '../base/bytes.js'
import type { ArrivalView } from '../protocol/model/arrival-view.js'
import type { Certificate, Order } from '../protocol/model/certificate.js'
import type { EvidenceKind, EvidenceVerdict } from '../protocol/model/evidence.js'
import type { BatchPriority } from '../protocol/model/signer-priority.js'
import type { Value } from '../protocol/model/vote-tally.js'

/** A batch as one signer executed it. */
export interface Execution {
  at: number
  batchId: Id
  /** The batch's height in the log of each of its keys, as the signer reported it. */
  heights: ReadonlyMap<string, number>
  certificate: Certificate
  value: Value
  /** The execution time that the node reported, in a run with a time bound. */
  timeMs?: number | undefined
  /** Transactions that were applied, in order. */
  applied: Id[]
  /** With fair order, the time that the node reported for each transaction of the batch. */
  timesMs?: readonly number[] | undefined
  /** Two nodes have equal order digests exactly if all their key logs are equal. */
  orderDigest: Id
  machineDigest: Id
}

/** The recorded history of one signer or peer. */
export interface SignerHistory {
  signer: number
  /** Every batch that the node executed, across all restarts. */
  executed: Execution[]
  /** The batches that the node had executed before it lost its records or began from a snapshot. */
  executedBeforeLoss: Id[]
  /** For each restart, the batches executed before it and the batches restored from disk. */
  restarts: { before: Id[]; restored: Id[] }[]
  /** Batches in the order in which their arrival was durably recorded. */
  arrivals: Id[]
  /** Votes, accepts and endorsements that were durably recorded. */
  votes: { batchId: Id; view: ArrivalView }[]
  accepts: { batchId: Id; ballot: number; valueDigest: Id; isEndorsement?: boolean }[]
  /** Descriptions of the statements that the signer sent before their records were durable. */
  sentBeforeDurable: string[]
  /** Whether the node is running when the run ends. */
  isUp: boolean
}

/** The recorded history of one client transaction. */
export interface TransactionHistory {
  txId: Id
  keys: string[]
  submittedAt: number
  /** The time at which the client first learned that the transaction was executed. */
  acknowledgedAt?: number
  acknowledgedBy?: number
  /**
   * Whether the acknowledging signer later rolled back or lost its log, which invalidates the
   * acknowledgement.
   */
  isAcknowledgementInvalid?: boolean
  rejectedAt?: number
  rejection?: string
}

/** A batch that any signer recorded or executed. */
export interface BatchHistory {
  /** Whether its epoch began with empty key logs, because the one before had a retention period. */
  isAfterRestart?: boolean
  epoch: number
  keys: readonly string[]
  /** The host number of the batch's root signer. */
  initiator: number
  transactions: Id[]
  /** The root signer's timestamp, in Unix milliseconds. */
  timestampMs?: number
  priority?: BatchPriority | undefined
}

/** What the checkers need to know about the true time in a run with a time bound. */
export interface TimeHistory {
  boundMs: number
  /** The true Unix time at which the run started, in milliseconds. */
  startMs: number
  /** When an honest signer with a correct clock first proposed or received each batch. */
  firstArrivals: ReadonlyMap<Id, number>
  /** Whether so few clocks were unreliable that the protocol guarantees the bound. */
  isBoundRequired: boolean
}

/** A period in which a signer held a transaction that it had accepted. */
export interface Holding {
  /** The signer held the transaction whenever its clock showed this Unix time or a later one. */
  fromMs: number
  /** The virtual time of the restart at which the signer lost the transaction, or infinity. */
  lostAt: number
}

/** The transactions that reached one honest signer in a run with fair order. */
export interface SignerArrivals {
  /** The lowest reading of the signer's clock since it first received each transaction. */
  receivedMs: Map<Id, number>
  holdings: Map<Id, Holding[]>
}

/** What the checkers need to know about a run with fair order. Signers are host numbers. */
export interface FairOrderHistory {
  signers: ReadonlyMap<number, SignerArrivals>
  /** The signers of each epoch. */
  signerSets: Map<number, number[]>
  /** When a current honest signer last relayed transactions, or requested reports or bodies. */
  lastRequestAt: number
  /** False if the honest signers went on doing so after all work was complete. */
  isIdle: boolean
}

/** What the nodes did in the result protocol. Nodes are host numbers, and subjects are names. */
export interface ResultHistory {
  /** The digest of each subject in each share that an honest signer gave. */
  shares: { signer: number; epoch: number; subject: string; digest: Id }[]
  /** For each epoch, the number of honest shares that complete those of the Byzantine signers. */
  honestSharesNeeded: Map<number, number>
  /** The digest that each running honest node has for a subject at the end of the run. */
  finalDigests(subject: string): Map<number, Id>
  /** The number of proofs that honest nodes obtained, and descriptions of the invalid ones. */
  proofs: number
  invalidProofs: string[]
  /** The honest nodes that thought that they had diverged. */
  diverged: Set<number>
  /** Descriptions of the requests that failed although enough honest signers could respond. */
  needlessFailures: string[]
}

/** Evidence of misbehaviour, with the result of verifying it against the manifest alone. */
export interface Accusation {
  /**
   * The signer that reported the evidence, or null if it comes from all signers' combined records.
   */
  by: number | null
  kind: EvidenceKind
  judgement: EvidenceVerdict
}

/** The complete history of a run, which is the only input of the invariant checkers. */
export interface History {
  n: number
  /** The number of signers in each epoch. */
  sizes: ReadonlyMap<number, number>
  tolerance: { a: number; b: number }
  clusterId: Id
  signers: SignerHistory[]
  /** The histories of the peers, which are numbered from n upwards. */
  peers: SignerHistory[]
  peerSuspicions: { by: number; signer: number; reason: string }[]
  transactions: Map<Id, TransactionHistory>
  batches: Map<Id, BatchHistory>
  /**
   * The ORDER messages (Paxos accept requests) that coordinators and acceptors durably recorded.
   */
  orders: Order[]
  /** The evidence from all signers, each item verified again against the manifest alone. */
  accusations: Accusation[]
  /** The Byzantine signers of this run. Evidence against any other signer is a false accusation. */
  byzantineSigners: ReadonlySet<number>
  /** Signers whose records were lost at some time. */
  signersWithStateLoss: ReadonlySet<number>
  /** Descriptions of the work that was still unfinished when the run ended. */
  pending: string[]
  /**
   * Whether enough honest signers were running at the end for the protocol to guarantee progress.
   */
  isProgressRequired: boolean
  /** The number of messages that signers exchanged about each batch. */
  messages: ReadonlyMap<Id, number>
  /**
   * Whether the run had no faults and no synchrony guard. (The guard broadcasts phase 3 to all
   * signers, which raises the message count.)
   */
  isFaultFree: boolean
  /** Whether the synchrony guard is on. */
  isGuarded: boolean
  /** An upper bound on how often a batch was recovered or was resent after a reconnection. */
  attempts: number
  /**
   * An upper bound on the latency of a single batch without faults, or null if this run's faults
   * may affect any batch.
   */
  faultFreeLatencyMs: number | null
  /** Absent in a run without a time bound. */
  time?: TimeHistory | undefined
  /** Absent in a run without fair order. */
  fairOrder?: FairOrderHistory | undefined
  /** Absent in a run without result certificates. */
  results?: ResultHistory | undefined
}

/**
 * A violated invariant. `id` is its name in spec/simulator.md, and `text` describes the violation
 * in one line.
 */
export interface Violation {
  id:
    | 'A1'
    | 'A2'
    | 'D1'
    | 'D2'
    | 'I1'
    | 'O1'
    | 'O2'
    | 'R1'
    | 'K2'
    | 'E1'
    | 'T1'
    | 'F1'
    | 'C1'
    | 'C2'
    | 'C3'
    | 'L1'
    | 'L2'
    | 'BUG'
  text: string
}
