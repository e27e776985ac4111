/**
 * The data of `inspect tree`, `order`, `sig` and `timeline`, as JSON, and how much of it fits into
 * one drawing. It comes from a signer, a file or a simulation.
 */
import type { MomentKind } from '../watch/batch-timeline.js'

/**
 * What happened to a signer's vote: it is in the root's vote set, was added to it later, was
 * gathered by another signer than its parent, was refused, did not come, or its fate is unknown.
 */
export type NodeState = 'voted' | 'late' | 'adopted' | 'invalid' | 'silent' | 'unknown'

/** The position of a signer in the tree of a batch. */
export type Role = 'root' | 'inner' | 'leaf'

/**
 * When a signer got a batch, voted, sent its subtree's votes up, knew the decision and executed it,
 * as it says itself, in milliseconds since the start of phase 1a at the root.
 */
export interface NodeTimes {
  readonly proposed?: number | undefined
  readonly voted?: number | undefined
  readonly sent?: number | undefined
  readonly committed?: number | undefined
  readonly executed?: number | undefined
}

/**
 * One signer in the tree of a batch. `timeMs`: when it voted. `adoptedBy`: the signer that asked it
 * instead of its parent.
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

/** A batch. `txId`: the typed beginning of a transaction's id, if the batch was found by that. */
export interface AskedBatch {
  readonly batchId: string
  readonly txId?: string | undefined
}

/** The tree of a batch, with what happened in it. */
export interface TreeData extends AskedBatch {
  readonly ballot: number
  readonly root: number
  readonly depth: number
  readonly nodes: readonly TreeNode[]
}

/** How a batch was decided: by its votes alone, with phase 3, or not yet. */
export type Path = 'fast' | 'slow' | 'undecided'

/** Equal votes on a batch: the batches of the group before it, and the signers. */
export interface OrderView {
  readonly before: readonly string[]
  readonly signers: readonly number[]
}

/**
 * One batch of a group. `votes`: the number m of votes. `score`: a share of n from 0 to 1.
 * `predecessors`: the ids that more than `inclusion` votes name. `views`: its distinct votes, most
 * frequent first. `ballot`: the ballot that decided it. `phase3Ms`: the duration of phase 3. Both
 * are known only if a signer reports them.
 */
export interface OrderBatch {
  readonly id: string
  readonly keys?: readonly string[] | undefined
  readonly votes: number
  readonly score: number
  readonly decisive: boolean
  readonly path: Path
  readonly predecessors: readonly string[]
  readonly views?: readonly OrderView[] | undefined
  readonly ballot?: number | undefined
  readonly phase3Ms?: number | undefined
  /**
   * Its first transaction, by which people know it, and their number. `says`: what that one says,
   * in a few words, if known.
   */
  readonly transactions?:
    | { readonly first: string | null; readonly count: number; readonly says?: string | undefined }
    | undefined
}

/**
 * Two conflicting batches. `before`: [inc_a(b), inc_b(a)], the votes on a that have b before it,
 * and those on b that have a before it. `support`: [for a before b, for b before a], from both vote
 * sets together.
 */
export interface OrderPair {
  readonly a: string
  readonly b: string
  readonly before: readonly [number, number]
  readonly support: readonly [number, number]
  readonly decisive: boolean
}

/**
 * A pair of a component in ranked pairs, strongest first. `locked`: false if it was skipped because
 * it would close a cycle. `strength`: null if only one order was agreed.
 */
export interface OrderRank {
  readonly winner: string
  readonly loser: string
  readonly strength: number | null
  readonly locked: boolean
}

/**
 * A group of batches and its order. `ranked`: the pairs in components of more than one batch.
 * `arrivals`: for each signer the batches in the order of their arrival, if known.
 */
export interface OrderData {
  readonly n: number
  readonly quorum: number
  readonly inclusion: number
  readonly batches: readonly OrderBatch[]
  readonly pairs: readonly OrderPair[]
  readonly components: readonly (readonly string[])[]
  readonly order: readonly string[]
  readonly ranked?: readonly OrderRank[] | undefined
  readonly arrivals?: readonly (readonly string[])[] | undefined
  readonly asked?: AskedBatch | undefined
}

/**
 * One entry of a MultiSignature: the signed digest in hex, its meaning in a few words, and the
 * signers.
 */
export interface SignatureEntry {
  readonly message: string
  readonly summary: string
  readonly signers: readonly number[]
}

/** The entries of a MultiSignature over votes or accepts of a batch. */
export interface SignatureData extends AskedBatch {
  readonly phase: 'vote' | 'accept'
  readonly n: number
  readonly quorum: number
  readonly entries: readonly SignatureEntry[]
  readonly missing: readonly number[]
  readonly pairings: number
  readonly verificationMs?: number | undefined
  readonly valid: boolean
  readonly faulty?: readonly number[] | undefined
  /**
   * For a signature that does not verify: the number of signers whose own shares were checked, and
   * the number of checks.
   */
  readonly search?: { readonly shares: number; readonly checks: number } | undefined
}

/**
 * A section of a signer's time: a phase, a ballot above 0, or the wait of a committed batch for
 * those before it.
 */
export type SpanKind = '1a' | '1b' | '2' | '3a' | '3b' | 'ballot' | 'waits'

/** A section of a signer's time, in milliseconds since the start of phase 1a at the root. */
export interface Span {
  readonly kind: SpanKind
  readonly fromMs: number
  readonly toMs: number
  readonly ballot?: number | undefined
}

/**
 * A step that a signer recorded, in milliseconds since the start of phase 1a at the root. `signer`:
 * the other signer.
 */
export interface TimelineMoment {
  readonly what: MomentKind
  readonly atMs: number
  readonly signer?: number | undefined
  readonly ballot?: number | undefined
}

/**
 * Whether a signer told its times. `forgotten`: it no longer remembers them. `unknown`: it does not
 * have the batch. `silent`: it does not answer.
 */
export type Telling = 'told' | 'forgotten' | 'unknown' | 'silent'

/**
 * One signer in a timeline. `clockShiftMs`: the correction of its clock; 0 if it agrees with the
 * others.
 */
export interface TimelineSigner {
  readonly signer: number
  readonly parent: number | null
  readonly depth: number
  readonly name?: string | undefined
  readonly region?: string | undefined
  readonly telling: Telling
  readonly clockShiftMs: number
  readonly moments: readonly TimelineMoment[]
  readonly spans: readonly Span[]
}

/** One step of the critical path. */
export interface PathStep {
  readonly signer: number
  readonly what: MomentKind
  readonly atMs: number
}

/**
 * A ballot above 0: its coordinator, when the first signer turned to it, and the numbers of signers
 * that wanted, promised and accepted it.
 */
export interface TimelineBallot {
  readonly ballot: number
  readonly coordinator: number
  readonly fromMs: number
  readonly wanted: number
  readonly promised: number
  readonly accepted: number
}

/** `by` considered `signer` late and asked the signers below it itself. */
export interface TimelineRetry {
  readonly by: number
  readonly signer: number
  readonly atMs: number
}

/**
 * The phases of a batch over time, as its signers report them. `signers`: the upper levels of the
 * tree first.
 */
export interface TimelineData extends AskedBatch {
  readonly root: number
  readonly n: number
  readonly status: 'pending' | 'committed' | 'executed'
  /** From the start of phase 1a to the last known step. */
  readonly totalMs: number
  readonly signers: readonly TimelineSigner[]
  readonly criticalPath: readonly PathStep[]
  readonly ballots: readonly TimelineBallot[]
  readonly retries: readonly TimelineRetry[]
}

/** The limits of one drawing. What exceeds them is counted there in words. */
export const DRAWN = {
  /** The signers of a tree; whole levels are left out below. */
  treeSigners: 255,
  /** The signers in a line diagram. */
  orderSigners: 255,
  /**
   * The most signers that a line diagram shows in the order of their numbers; more are sorted by
   * what reached them.
   */
  unsortedSigners: 31,
  /** Lines of a line diagram, and rows of the tables beside it. */
  batches: 40,
  /** Signers that were given up for late, listed one by one. */
  retries: 8,
  /** Rows of the tables of pairs. */
  pairs: 60,
  /** Signers up to which a line diagram has the matrix of places below it. */
  matrixSigners: 127,
  /** Different votes on one batch listed one by one. */
  views: 4,
  /** Different arrival orders listed one by one. */
  arrivalOrders: 12,
  /** Rows of a signature: different messages. */
  messages: 40,
  /** Signers of a signature's rows of marks. */
  signatureSigners: 1023,
  /** Signers of a timeline. */
  timelineSigners: 255,
  /** Columns of a signer's name or region. */
  nameColumns: 16,
  /** Columns of a batch's short id before equal ones are told apart by a number. */
  idColumns: 24,
  /** Columns of what a transaction says, as the name of its batch. */
  sayingColumns: 24,
  /** Columns of what a signed message says. */
  summaryColumns: 28,
} as const
