/**
 * The JSON data of `inspect tree`, `order`, `sig` and `timeline`, and the limits on how much of it
 * one diagram shows. The data comes from a signer, a file or a simulation.
 */

import type { BatchStatus, DirectPredecessor } from '../../protocol/diagnostics/batch-description.js'
import type { TimelineEventKind } from '../../protocol/diagnostics/batch-timeline.js'
import type { EvidenceKind } from '../../protocol/model/evidence.js'
import type { SignerKey } from '../drawing/signer-keys.js'

/** Data that identifies signers by their indexes in the manifest of one epoch. */
export interface Numbered {
  /** The number by which text and commands name each signer, by index. The default is the index. */
  readonly numbers?: readonly number[] | undefined
}

/**
 * What is held against a signer: a `proof` that was verified, or a node's unproved `suspicion`.
 * `signer` is the signer's number, and `statements` says what it has signed.
 */
export type Finding =
  | {
      readonly type: 'proof'
      readonly signer: number
      readonly kind: EvidenceKind
      readonly batchIds: readonly string[]
      /** The other batch whose order two votes on one batch dispute, if there is one. */
      readonly disputedBatchId?: string | undefined
      readonly statements: readonly string[]
      /** Whether the proof involves the requested batch. */
      readonly isAboutBatch: boolean
      readonly isEvicted: boolean
    }
  | { readonly type: 'suspicion'; readonly signer: number; readonly reason: string }

/** A message that `signer` owed to its parent or child `to` in the tree, which says that it never arrived. */
export interface BatchOmission {
  readonly signer: number
  readonly to: number
  readonly duty: 'answer' | 'proposal' | 'certificate'
}

/** The signers `by` accuse `signer`, but they are so few that they may be the faulty ones. */
export interface Dispute {
  readonly signer: number
  readonly by: readonly number[]
}

/** What the tree, order and signature views of a batch know about its signers. */
export interface SignerFindings extends Numbered {
  /** At most one finding for each signer. Absent if no node was asked for faults. */
  readonly findings?: readonly Finding[] | undefined
  /** The accusations that make nobody suspected, by signer number. Absent if there are none. */
  readonly disputes?: readonly Dispute[] | undefined
  /** The keys of the signers in `findings` and of the accused in `disputes`. Absent if there are none. */
  readonly keys?: readonly SignerKey[] | undefined
  /** The numbers of the signers that did not respond when the view was made. Absent if all did. */
  readonly unresponsive?: readonly number[] | undefined
  /** The numbers of the signers that have had no chance to show a fault. Absent if there are none. */
  readonly unexamined?: readonly number[] | undefined
  /** Present if enough signers report a stall. */
  readonly isStalled?: true | undefined
  /** The messages about this batch that suspected signers never sent, by signer number. Absent if there are none. */
  readonly omissions?: readonly BatchOmission[] | undefined
}

/**
 * The outcome of a signer's vote:
 * - `voted`: the vote is in the root signer's vote set;
 * - `late`: the vote was added to that set later;
 * - `adopted`: a signer other than the parent collected the vote;
 * - `invalid`: a signature share of the signer was rejected, even if another one was counted;
 * - `silent`: no vote arrived;
 * - `unknown`: the outcome is not known.
 */
export type NodeState = 'voted' | 'late' | 'adopted' | 'invalid' | 'silent' | 'unknown'

/** The role of a signer in the aggregation tree of a batch. */
export type Role = 'root' | 'inner' | 'leaf'

/**
 * The self-reported times at which a signer received a batch, voted, sent its subtree's votes to
 * its parent, learned the decision and executed the batch. Times are in milliseconds since the
 * start of phase 1a at the root signer.
 */
export interface NodeTimes {
  readonly proposed?: number | undefined
  readonly voted?: number | undefined
  readonly sent?: number | undefined
  readonly committed?: number | undefined
  readonly executed?: number | undefined
}

/**
 * One signer in the aggregation tree of a batch. `timeMs` is the time of its vote. `adoptedBy` is
 * the signer that requested its vote if its parent was bypassed.
 */
export interface TreeNode {
  readonly signer: number
  readonly parent?: number | null | undefined
  readonly children: readonly number[]
  readonly depth: number
  readonly state: NodeState
  readonly name?: string | undefined
  readonly region?: string | undefined
  readonly adoptedBy?: number | undefined
  readonly timeMs?: number | undefined
  readonly role?: Role | undefined
  readonly times?: NodeTimes | undefined
}

/**
 * The batch that the user requested. If the user gave a transaction id prefix, `txId` is that
 * prefix.
 */
export interface AskedBatch {
  readonly batchId: string
  readonly txId?: string | undefined
  readonly transactions?: OrderBatch['transactions']
}

/** The aggregation tree of a batch, with the outcome of each signer's vote. */
export interface TreeData extends AskedBatch, SignerFindings {
  readonly ballot: number
  readonly root: number
  readonly depth: number
  readonly nodes: readonly TreeNode[]
  /** The keys of the signers in the state `invalid`, by number. Absent if there are none. */
  readonly badShareKeys?: readonly SignerKey[] | undefined
  /** The number of votes that were counted, if the describing node knows them. */
  readonly counted?: number | undefined
  /** Whether at least a fast quorum of votes was counted. */
  readonly hasEnoughVotes?: boolean | undefined
  /** The batch's ordering score, if the describing node knows its votes. */
  readonly agreement?: BatchScore | undefined
}

/** How a batch was decided: by its votes alone (fast), with phase 3 (slow), or not yet. */
export type Path = 'fast' | 'slow' | 'undecided'

/** The ordering score of a batch, which is `agreeing` divided by `n`, and how it was decided. */
export interface BatchScore {
  /** The number of votes that agree on the batch's most disputed pair. */
  readonly agreeing: number
  /** The number of votes that were counted. */
  readonly counted: number
  readonly n: number
  /** The number of agreeing votes that decide a batch on the fast path. */
  readonly fastQuorum: number
  readonly hasLockRound?: boolean | undefined
  readonly path: Path
  readonly ballot?: number | undefined
  /** Whether the batch is a reconfiguration that no score decides. */
  readonly isFence?: boolean | undefined
}

/**
 * A set of identical votes on a batch: the batches that they list as earlier, and the signers that
 * cast them.
 */
export interface OrderView {
  readonly before: readonly string[]
  readonly signers: readonly number[]
}

/**
 * One batch in a group of conflicting batches.
 * - `votes`: the number of votes, m.
 * - `score`: the ordering score as a fraction of n, from 0 to 1.
 * - `predecessors`: the batches that more than `inclusion` votes list as earlier.
 * - `views`: the distinct votes, most frequent first.
 * - `ballot`, `phase3Ms`: the deciding ballot and the duration of phase 3, if a signer reports
 *   them.
 */
export interface OrderBatch {
  readonly id: string
  readonly keys?: readonly string[] | undefined
  readonly votes: number
  readonly score: number
  readonly decisive: boolean
  readonly path: Path
  /** The progress of the batch at the describing node, if a node described it. */
  readonly status?: BatchStatus | undefined
  readonly predecessors: readonly string[]
  /** What breaks ties with other batches. Absent if the id does. */
  readonly priority?: { readonly rank: number; readonly sequence: number }
  readonly views?: readonly OrderView[] | undefined
  readonly ballot?: number | undefined
  readonly phase3Ms?: number | undefined
  /**
   * The id of the batch's first transaction, which labels the batch, and the number of its
   * transactions. `says` is a short summary of the first payload, if known.
   */
  readonly transactions?:
    | { readonly first: string | null; readonly count: number; readonly says?: string | undefined }
    | undefined
}

/**
 * Two conflicting batches, `a` and `b`. `before` is [inc_a(b), inc_b(a)]: the number of votes on
 * `a` that list `b` as earlier, and the reverse. `support` is [support for a before b, support for
 * b before a], counted over both vote sets. The pair is `decisive` if a fast quorum agrees on it.
 */
export interface OrderPair {
  readonly a: string
  readonly b: string
  readonly before: readonly [number, number]
  readonly support: readonly [number, number]
  readonly decisive: boolean
}

/**
 * One pair in the ranked-pairs ordering of a component. `locked` is false if the pair was skipped
 * because it would close a cycle. `strength` is null if only one of the two batches has the other
 * as a predecessor.
 */
export interface OrderRank {
  readonly winner: string
  readonly loser: string
  readonly strength: number | null
  readonly locked: boolean
}

/**
 * A group of conflicting batches and their order. `ranked` lists the ranked pairs of components
 * with more than one batch, strongest first. `arrivals` lists, for each signer, an arrival order
 * that fits its votes.
 */
export interface OrderData extends SignerFindings {
  readonly n: number
  readonly quorum: number
  /** The number of agreeing votes that decide a batch on the fast path. Default: `quorum`. */
  readonly fastQuorum?: number | undefined
  /** Present if a lock round precedes phase 3. */
  readonly hasLockRound?: true | undefined
  readonly inclusion: number
  readonly batches: readonly OrderBatch[]
  readonly pairs: readonly OrderPair[]
  readonly components: readonly (readonly string[])[]
  readonly order: readonly string[]
  readonly ranked?: readonly OrderRank[] | undefined
  readonly arrivals?: readonly (readonly string[])[] | undefined
  /**
   * What each signer's votes establish of `arrivals`: every batch of a group arrived before all
   * batches of later groups. Absent if the arrival orders themselves are known.
   */
  readonly arrivalGroups?: readonly (readonly (readonly string[])[])[] | undefined
  readonly asked?: AskedBatch | undefined
  /** What precedes the requested batch on each of its keys, if a node reports it. */
  readonly directPredecessors?: readonly DirectPredecessor[] | undefined
}

/**
 * One entry of a multi-signature: the signed digest in hex, a short description of it, and its
 * signers.
 */
export interface SignatureEntry {
  readonly message: string
  readonly summary: string
  readonly signers: readonly number[]
}

/** The entries of a multi-signature over the votes, endorsements or accepts of a batch. */
export interface SignatureData extends AskedBatch, SignerFindings {
  readonly phase: 'vote' | 'endorse' | 'accept'
  readonly n: number
  readonly quorum: number
  /** For votes: the number that the fast path needs. Absent if that is the quorum. */
  readonly fastQuorum?: number | undefined
  readonly entries: readonly SignatureEntry[]
  readonly missing: readonly number[]
  /** Whether the signatures reach the quorum or, for votes, the fast quorum. */
  readonly isEnough?: boolean | undefined
  /** The signers whose share of this signature a node has reported as invalid. */
  readonly reportedInvalid?: readonly number[] | undefined
  /** The batch's ordering score, if the describing node knows its votes. */
  readonly agreement?: BatchScore | undefined
  readonly pairings: number
  readonly verificationMs?: number | undefined
  readonly valid: boolean
  readonly faulty?: readonly number[] | undefined
  /** The keys of the signers in `faulty` and `reportedInvalid`, by number. Absent if there are none. */
  readonly badShareKeys?: readonly SignerKey[] | undefined
  /**
   * For an invalid signature: how many individual shares were examined, and how many verifications
   * that took.
   */
  readonly search?: { readonly shares: number; readonly checks: number } | undefined
}

/**
 * The kind of a timeline span: a protocol phase, the lock round, a ballot above 0, or a committed
 * batch waiting for its predecessors.
 */
export type SpanKind = '1a' | '1b' | '2' | 'lock' | '3a' | '3b' | 'ballot' | 'waits'

/**
 * A span in a signer's timeline, in milliseconds since the start of phase 1a at the root signer.
 */
export interface Span {
  readonly kind: SpanKind
  readonly fromMs: number
  readonly toMs: number
  readonly ballot?: number | undefined
}

/**
 * An event that a signer recorded, in milliseconds since the start of phase 1a at the root signer.
 * `signer` is the other signer involved, if any.
 */
export interface TimelineStep {
  readonly what: TimelineEventKind
  readonly atMs: number
  readonly signer?: number | undefined
  readonly ballot?: number | undefined
}

/**
 * Whether a signer reported its times (`told`). Otherwise it has discarded them (`forgotten`), does
 * not have the batch (`unknown`), or does not respond (`silent`).
 */
export type ReportingState = 'told' | 'forgotten' | 'unknown' | 'silent'

/**
 * One signer in a timeline. `clockShiftMs` is the correction for its clock skew, or 0 if none was
 * needed.
 */
export interface TimelineSigner {
  readonly signer: number
  readonly parent: number | null
  readonly depth: number
  readonly name?: string | undefined
  readonly region?: string | undefined
  readonly telling: ReportingState
  readonly clockShiftMs: number
  readonly moments: readonly TimelineStep[]
  readonly spans: readonly Span[]
}

/** One step of the critical path. */
export interface PathStep {
  readonly signer: number
  readonly what: TimelineEventKind
  readonly atMs: number
}

/**
 * A ballot above 0: its coordinator, the time at which the first signer entered it, and how many
 * signers requested it (`wanted`), promised and accepted.
 */
export interface TimelineBallot {
  readonly ballot: number
  readonly coordinator: number
  readonly fromMs: number
  readonly wanted: number
  readonly promised: number
  /** With a lock round, how many signers endorsed. */
  readonly endorsed?: number | undefined
  readonly accepted: number
}

/**
 * A timeout in the tree: signer `by` stopped waiting for `signer` and contacted that signer's
 * children directly.
 */
export interface TimelineRetry {
  readonly by: number
  readonly signer: number
  readonly atMs: number
}

/**
 * The phases of a batch over time, as its signers report them. `signers` lists the upper levels of
 * the tree first.
 */
export interface TimelineData extends AskedBatch, Numbered {
  readonly root: number
  readonly n: number
  readonly status: 'pending' | 'committed' | 'executed'
  /** The time from the start of phase 1a to the last known event. */
  readonly totalMs: number
  readonly signers: readonly TimelineSigner[]
  readonly criticalPath: readonly PathStep[]
  readonly ballots: readonly TimelineBallot[]
  readonly retries: readonly TimelineRetry[]
}

/** The size limits of one diagram. A diagram states how many items it omits. */
export const DIAGRAM_LIMITS = {
  /** The maximum number of signers in a tree. Levels that do not fit are omitted entirely. */
  treeSigners: 255,
  /** The maximum number of signers in a line diagram. */
  orderSigners: 255,
  /**
   * The maximum number of signers that a line diagram shows in index order. Larger sets are sorted
   * by arrival order.
   */
  unsortedSigners: 31,
  /** The maximum number of batches in a line diagram and its tables. */
  batches: 40,
  /** The maximum number of batches that fit on a screen together with their tables. */
  batchesOnScreen: 6,
  /** The maximum number of signers that fit into 80 columns if each has a group such as `{A B C}`. */
  signersWithGroups: 9,
  /** The maximum number of direct predecessors that are named, and of keys that are named for each. */
  predecessors: 5,
  sharedKeys: 3,
  /** The maximum width of a dependency key, in columns. */
  keyColumns: 32,
  /** The maximum number of transactions on one time axis. With more, their events would share columns. */
  timelineTransactions: 12,
  /** The maximum number of tree timeouts that are listed individually. */
  retries: 8,
  /** The maximum number of rows in a table of batch pairs. */
  pairs: 60,
  /**
   * The maximum number of signers for which a line diagram includes the matrix of arrival
   * positions.
   */
  matrixSigners: 127,
  /** The maximum number of distinct votes that are listed for one batch. */
  views: 4,
  /** The maximum number of distinct arrival orders that are listed. */
  arrivalOrders: 8,
  /** The maximum number of distinct messages in a signature diagram. */
  messages: 40,
  /** The maximum number of signers in a signature diagram. */
  signatureSigners: 1023,
  /** The maximum number of signers in a timeline. */
  timelineSigners: 255,
  /** The maximum width of a signer's name or region, in columns. */
  nameColumns: 16,
  /** The maximum width of a shortened batch id. Ids that are still equal get a numeric suffix. */
  idColumns: 24,
  /** The maximum width of a payload summary that labels a batch, in columns. */
  sayingColumns: 24,
  /** The maximum width of the description of a signed message, in columns. */
  summaryColumns: 28,
} as const
