/**
 * Describes a batch for users, as one signer saw it: the votes, the accepts, and the part that each
 * signer played in the tree. It only reads the journal and the rounds; `inspect/` draws the result.
 */

import { hasBit, setBitsOf } from '../../base/bitmap.js'
import { type Id, toHex } from '../../base/bytes.js'
import { getOrAdd } from '../../base/collections.js'
import { type KnownBatch, supportedOrdersOf } from '../core/journal/batch-state.js'
import type { Journal } from '../core/journal/journal.js'
import type { Round } from '../core/round/round-state.js'
import { treeOf } from '../model/aggregation-tree.js'
import { type ArrivalView, baseOf, findKeyAhead, type Heights, idsAbove } from '../model/arrival-view.js'
import type { History } from '../model/dependency-key-log-interface.js'
import { isFence } from '../model/dependency-keys.js'
import type { Endorsements } from '../model/lock.js'
import type { Manifest } from '../model/manifest.js'
import { LIMITS } from '../model/protocol-limits.js'
import { voteDigest } from '../model/signed-statement-digests.js'
import { type BatchPriority, priorityOf } from '../model/signer-priority.js'
import { type VoteSet, voteSetOf } from '../model/vote-set.js'
import type { Value } from '../model/vote-tally.js'

/**
 * A group of identical votes. `before` lists the batches that these voters received before this
 * batch, leaving out the history that all voters had already executed.
 */
export interface DescribedVotes {
  /** The digest of the signed vote statement. */
  message: Id
  /** The voters. */
  signers: number[]
  /** The batches that they received first, except those that all voters had executed. */
  before: Id[]
}

/** The vote counts in a decided value. They order the batches of a dependency cycle. */
export interface DescribedTallies {
  /** The number of votes that were counted. */
  votes: number
  /** For each conflicting batch, by its id: the number of votes that put it first. */
  before: Record<Id, number>
}

/** One signer in the tree of a batch, and what happened to its vote. */
export interface DescribedNode {
  /** The index of the signer. */
  signer: number
  /** Its parent. Null for the root signer. */
  parent: number | null
  /** Its children. */
  children: number[]
  /** Its distance from the root signer. */
  depth: number
  /** What happened to its vote. A rejected share makes it `invalid`, whatever followed. */
  state: 'voted' | 'late' | 'adopted' | 'invalid' | 'silent' | 'unknown'
  /**
   * The signer that contacted this signer directly in place of an unresponsive parent, if known.
   */
  adoptedBy: number | null
}

/** The progress of a batch at one signer. */
export type BatchStatus = 'pending' | 'committed' | 'executed'

/** A batch as one signer saw it: votes, accepts and tree. */
export interface BatchDescription {
  /** The id of the batch. */
  batchId: Id
  /** The index of the root signer, which proposed the batch. */
  initiator: number
  /** The dependency keys of all transactions of the batch. */
  keys: string[]
  /** The progress of the batch at this node. */
  status: BatchStatus
  /** Whether one round decided the batch. Null if undecided or unknown. */
  path: 'fast' | 'slow' | null
  /** The Paxos ballot that decided the batch, or 0. */
  ballot: number
  /** The votes from which the decision follows. Null if the node does not know them. */
  votes: {
    /** The distinct votes. */
    entries: DescribedVotes[]
    /** Their aggregate. @schema BlsSignature */
    signature: string
  } | null
  /** With a lock round, the endorsements of the deciding ballot, if the node has its lock. */
  endorsements?: {
    /** The signers that endorsed. */
    signers: number[]
    /** Their aggregate. @schema BlsSignature */
    signature: string
  }
  /** The accepts of phase 3 or of a later ballot; null on the fast path. */
  accepts: {
    /** The signers that accepted. */
    signers: number[]
    /** Their aggregate. @schema BlsSignature */
    signature: string
  } | null
  /** The conflicting batches that the decision puts first. */
  predecessors: Id[]
  /**
   * The decided vote counts. They can differ from `votes` if a later ballot repeated an earlier
   * value. Null if the value has none, as on the fast path. Absent if the batch is undecided.
   */
  tallies?: DescribedTallies | null
  /**
   * What [breaks ties](spec/protocol/batches.md#priority). Absent in a cluster in which the batch
   * id does.
   */
  priority?: BatchPriority
  /** The size of the encoded batch. Present if the tree depends on it, with `--fanout auto`. */
  batchBytes?: number
  /** The tree through which the votes were collected. */
  tree: {
    /** The root signer. */
    root: number
    /** The depth. */
    depth: number
    /** The signers. */
    nodes: DescribedNode[]
  }
}

/**
 * Describes a batch that this signer has received. `round` is the batch's round state, if that is
 * still in memory. `group` lists the batches in the same diagram; votes and predecessors then also
 * name those of them that all voters had already executed.
 */
export function describeBatch(
  manifest: Manifest,
  journal: Journal,
  known: KnownBatch,
  round: Round | undefined,
  group: readonly Id[] = [],
): BatchDescription {
  const { batch, committed } = known
  const certificate = committed?.certificate
  // The votes that this signer has collected itself are not the ones that decided the batch.
  const votes = decidingVotes(known) ?? (committed ? undefined : aggregatedVotes(round))
  const lock = certificate?.type === 'slow' && known.acceptedLock?.ballot === certificate.ballot && known.acceptedLock
  const priority = priorityOf(journal.epochs.manifestOf(batch.epoch) ?? manifest, batch)
  const implied = committed ? within(group, committed.value.base, journal.historyOf(batch), batch.id) : []
  return {
    batchId: batch.id,
    initiator: batch.initiator,
    keys: batch.keys,
    status: statusOf(journal, known),
    path: certificate?.type ?? null,
    ballot: certificate?.type === 'slow' ? certificate.ballot : 0,
    votes: votes
      ? { entries: describedVotes(manifest, journal, known, votes, group), signature: toHex(votes.signature) }
      : null,
    ...(lock && { endorsements: describedAggregate(lock.endorsements) }),
    accepts: certificate?.type === 'slow' ? describedAggregate(certificate) : null,
    predecessors: committed ? [...new Set([...committed.value.predecessors, ...implied])].sort() : [],
    ...(committed && { tallies: describedTallies(committed.value, implied) }),
    ...(priority && { priority }),
    ...(manifest.treeBytes !== undefined && { batchBytes: batch.bytes.length }),
    tree: describedTree(manifest, known, votes, round),
  }
}

function describedAggregate({ signers, signature }: Endorsements): { signers: number[]; signature: string } {
  return { signers: setBitsOf(signers), signature: toHex(signature) }
}

/** The progress of a batch at this signer. */
export function statusOf(journal: Journal, { batch, committed }: KnownBatch): BatchStatus {
  return journal.isExecuted(batch.id) ? 'executed' : committed ? 'committed' : 'pending'
}

/**
 * Returns the votes from which a batch's order was derived, if this signer knows them: from the
 * fast certificate, or else from the order that the signer accepted, endorsed or proposed.
 */
export function decidingVotes(known: KnownBatch): VoteSet | undefined {
  const certificate = known.committed?.certificate
  if (certificate?.type === 'fast') return certificate.votes
  const supported = supportedOrdersOf(known)
  const order = certificate
    ? [...supported, ...known.orders.values()].find(({ ballot }) => ballot === certificate.ballot)
    : supported.at(-1)
  if (!order) return undefined
  return order.proof.type === 'votes' ? order.proof.votes : order.proof.promises.votes
}

function aggregatedVotes(round: Round | undefined): VoteSet | undefined {
  const merged = round?.votes.merged()
  return merged && round ? voteSetOf(merged, round.views) : undefined
}

/** Returns the batches of `group` that lie at or below these key log heights. */
function within(group: readonly Id[], heights: Heights, logs: History, batchId: Id): Id[] {
  return group.filter((id) => id !== batchId && logs.isBelow(id, heights))
}

/** `implied` lists batches in the value's base, which every vote puts first. */
function describedTallies({ tallies }: Value, implied: readonly Id[]): DescribedTallies | null {
  if (!tallies) return null
  return { votes: tallies.m, before: Object.fromEntries([...implied.map((id) => [id, tallies.m]), ...tallies.inc]) }
}

function describedVotes(
  manifest: Manifest,
  journal: Journal,
  known: KnownBatch,
  votes: VoteSet,
  group: readonly Id[],
): DescribedVotes[] {
  const { batch, committed } = known
  const views = votes.entries.map(({ view }) => view)
  // The lowest heights of stale votes can lie any number of batches below the value's base.
  const base = (committed ?? supportedOrdersOf(known).at(-1))?.value.base ?? baseOf(views, batch.keys)
  const logs = journal.historyOf(batch)
  return votes.entries.map(({ view, signers }) => ({
    message: toHex(voteDigest(manifest, batch.id, view)),
    signers: setBitsOf(signers),
    before: [
      ...new Set([...namedBy(view, batch.keys, base, logs), ...within(group, view.heights, logs, batch.id)]),
    ].sort(),
  }))
}

function namedBy(view: ArrivalView, keys: readonly string[], base: Heights, logs: History): Iterable<Id> {
  return findKeyAhead(view.heights, logs) === undefined ? idsAbove(view, keys, base, logs) : view.pending
}

function describedTree(
  manifest: Manifest,
  { batch }: KnownBatch,
  votes: VoteSet | undefined,
  round: Round | undefined,
): BatchDescription['tree'] {
  const tree = treeOf(batch.id, batch.initiator, manifest, batch.bytes.length)
  const voted = new Set(votes?.entries.flatMap(({ signers }) => setBitsOf(signers)))
  const stateOf = (signer: number): DescribedNode['state'] => {
    if (round?.invalid.has(signer)) return 'invalid'
    if (!votes) return 'unknown'
    if (voted.has(signer)) return round?.adopted.has(signer) ? 'adopted' : 'voted'
    return round && hasBit(round.votes.gathered, signer) ? 'late' : 'silent'
  }
  const nodes = tree.permutation.map((signer) => ({
    signer,
    parent: tree.parentOf(signer) ?? null,
    children: [...tree.childrenOf(signer)],
    depth: tree.depthOf(signer),
    state: stateOf(signer),
    adoptedBy: round?.adopted.has(signer) ? round.self : null,
  }))
  return { root: tree.root, depth: tree.depth, nodes }
}

/** The batch that was executed last before another batch, on some of that batch's keys. */
export interface DirectPredecessor {
  /** Its id. Null if the node has pruned it. */
  batchId: Id | null
  /** The keys on which no batch lies between the two. */
  keys: string[]
}

/** Returns the direct predecessors of a batch, or none if it is not executed. */
export function directPredecessorsOf({ logs }: Journal, batchId: Id): DirectPredecessor[] {
  const keysByBatch = new Map<Id | null, string[]>()
  for (const [key, height] of logs.heightsOf(batchId) ?? [])
    if (height > 1) getOrAdd(keysByBatch, logs.acrossRestarts.batchAt(key, height - 1) ?? null, () => []).push(key)
  return [...keysByBatch].map(([id, keys]) => ({ batchId: id, keys }))
}

/**
 * Returns the batches to draw together with this one, oldest first: conflicting batches within
 * `reach` positions in each key log, and pending ones. The number is limited to what a diagram can
 * show.
 */
export function neighboursOf(journal: Journal, known: KnownBatch, reach = 6): Id[] {
  const { batch } = known
  // These come first, so that the older batches of one key cannot use up the limit.
  const direct = directPredecessorsOf(journal, batch.id).flatMap(({ batchId }) => batchId ?? [])
  const ids = new Set<Id>([batch.id, ...(known.committed?.value.predecessors ?? []), ...direct])
  const heights = journal.logs.heightsOf(batch.id)
  for (const key of batch.keys) {
    const at = heights?.get(key) ?? journal.logs.acrossRestarts.heightOf(key) + 1
    for (let height = Math.max(1, at - reach); height <= at + reach; height++) {
      const other = journal.logs.acrossRestarts.batchAt(key, height)
      if (other !== undefined) ids.add(other)
    }
  }
  for (const id of journal.pendingOn(batch.keys)) ids.add(id)
  // A batch in a cycle with an executed fence is never executed, even if more votes put it first.
  const isShown = (id: Id) => (heights && isFence(batch.keys) ? journal.isExecuted(id) : journal.hasArrived(id))
  // Skips batches that would have to be read from records, because a batch with many keys has
  // thousands of neighbours.
  const present = [...ids].filter((id) => isShown(id) && !journal.prunedBatchOf(id)).slice(0, LIMITS.batchesPerPicture)
  const positionOf = (id: Id) => journal.logs.positionOf(id) ?? Number.POSITIVE_INFINITY
  return present.sort((a, b) => positionOf(a) - positionOf(b) || (a < b ? -1 : 1))
}
