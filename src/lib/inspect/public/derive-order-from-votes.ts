/**
 * Library functions that compute what every signer computes: quorum sizes, the order that follows
 * from votes, the tally of a batch's votes, and a batch's tree. They take and return plain data,
 * and delegate the rules to the core.
 */
import type { Id } from '../../base/bytes.js'
import { fromJson } from '../../base/codec.js'
import { MusigError } from '../../base/errors.js'
import { excerpt } from '../../base/normalize-user-input.js'
import type { BatchDescription } from '../../protocol/diagnostics/batch-description.js'
import { type TreeParameters, treeOf } from '../../protocol/model/aggregation-tree.js'
import {
  type Bounds,
  boundsOf as boundsWith,
  type Manifest,
  parseTolerance,
  type Thresholds,
} from '../../protocol/model/manifest.js'
import { isFast, predecessorsOf, scoreOf, type Tally } from '../../protocol/model/ordering-score.js'
import { LIMITS } from '../../protocol/model/protocol-limits.js'
import { type BatchPriority, coordinatorsOf } from '../../protocol/model/signer-priority.js'
import { type DescribedBatch, orderDataOf, treeDataOf } from '../batch/build-diagram-data.js'
import type { OrderData, Path, TreeData } from '../batch/diagram-data.js'
import { batchVotesCodec, deriveFromVotes } from '../order/votes-file.js'

/**
 * One signer’s vote on a batch. `before` lists the conflicting batches that the signer received
 * earlier.
 */
export interface Vote {
  signer: number
  before: readonly string[]
}

/**
 * The cluster size and the batches to order. `batches` maps each batch id, which may be any string,
 * to the batch's dependency keys. Two batches conflict if they share a key.
 */
export interface VotedBatches {
  /** The number of signers. */
  n: number
  /** The fraction of Byzantine signers to tolerate while messages are timely. Default: `1/2`. */
  tolerance?: string | undefined
  batches: Readonly<Record<string, readonly string[]>>
  /**
   * The `priority` of every batch, as in `BatchDescription`. Without this field, the smaller id
   * wins a tie.
   */
  priorities?: Readonly<Record<string, BatchPriority>>
}

/**
 * Input for `deriveOrder` as arrival orders: for each signer, the ids of the batches in the order
 * in which it received them. A signer does not vote on a batch that is missing from its list.
 */
export interface Arrivals extends VotedBatches {
  arrivals: readonly (readonly string[])[]
}

/** Input for `deriveOrder` as explicit votes: the votes on each batch, by batch id. */
export interface VoteSets extends VotedBatches {
  votes: Readonly<Record<string, readonly Vote[]>>
}

/** The tally of the votes on one batch. */
export interface VoteCount {
  /** The number m of votes. */
  votes: number
  /** For each batch that a vote lists, the number of votes that put it before this batch. */
  before: Record<string, number>
  /**
   * The ordering score: the lowest agreement on any pair of this batch and another, as a fraction
   * of all signers.
   */
  score: number
  /** Whether a fast quorum agrees on the order of every such pair. */
  decisive: boolean
  /**
   * `fast` if the votes alone decide the batch, `slow` if phase 3 is needed, and `undecided` if
   * fewer than a quorum have voted.
   */
  path: Path
  /** The batch's predecessors: the batches that more than `inclusion` votes put before it. */
  predecessors: string[]
}

/**
 * The tree of a batch, and the permutation from which it is built. The coordinator of ballot b is
 * the signer at index b mod n of `coordinators`.
 */
export interface BatchTree extends TreeData {
  permutation: readonly number[]
  coordinators: readonly number[]
}

/**
 * Returns the quorum size and the fault bounds for `n` signers. The tolerance is written as `1/2`
 * or `0.5`, and must be 1/3, or at least 1/2 and less than 1. Throws `BAD_INPUT` if an argument is
 * out of range.
 *
 * @example
 * boundsOf(7).quorum // 6
 */
export function boundsOf(n: number, tolerance = '1/2'): Thresholds {
  checkSize(n)
  return boundsWith(n, parseTolerance(tolerance))
}

function checkSize(n: number): void {
  if (!Number.isSafeInteger(n) || n < 1 || n > LIMITS.signers)
    throw new MusigError('BAD_INPUT', `n is ${n}; a cluster has from 1 to ${LIMITS.signers} signers`)
}

/**
 * Derives the execution order from each signer's arrival order (`arrivals`) or from collected votes
 * (`votes`). The result also holds the tallies of every batch and pair, and the strongly connected
 * components. `musig inspect order --votes FILE` prints the same data. Throws `BAD_ENCODING` or
 * `BAD_INPUT` with the path of the invalid field.
 *
 * @example
 * deriveOrder({ n: 1, batches: { A: ['k'], B: ['k'] }, arrivals: [['B','A']] }).order // ['B', 'A']
 */
export function deriveOrder(votes: Arrivals | VoteSets): OrderData {
  return deriveFromVotes({ ...votes, tolerance: votes.tolerance ?? '1/2' })
}

/**
 * Tallies the votes on one batch, and returns its ordering score, path and predecessors. Pass a
 * manifest or the result of `boundsOf` as `bounds`. Throws `BAD_ENCODING` if the votes are
 * malformed, and `BAD_INPUT` if a signer does not exist or votes twice.
 *
 * @example
 * countVotes([{ signer: 0, before: ['A'] }], boundsOf(4)).before // { A: 1 }
 */
export function countVotes(votes: readonly Vote[], bounds: Bounds): VoteCount {
  const { n, quorum } = bounds
  const seen = new Set<number>()
  const inc = new Map<string, number>()
  for (const { signer, before } of fromJson(batchVotesCodec, votes, 'votes')) {
    if (signer >= n)
      throw new MusigError('BAD_INPUT', `there is no signer ${signer}; the signers are numbered 0 to ${n - 1}`)
    if (seen.has(signer)) throw new MusigError('BAD_INPUT', `signer ${signer} votes twice`)
    seen.add(signer)
    for (const named of new Set(before)) inc.set(named, (inc.get(named) ?? 0) + 1)
  }
  const tally: Tally = { votes: votes.length, base: new Map(), inc }
  const score = scoreOf(tally)
  return {
    votes: votes.length,
    before: Object.fromEntries(inc),
    score: score / n,
    decisive: isFast(tally, bounds),
    path: isFast(tally, bounds) ? 'fast' : votes.length >= quorum ? 'slow' : 'undecided',
    predecessors: predecessorsOf(tally, bounds),
  }
}

/**
 * Returns the tree along which a batch travels from its root signer, and the order in which
 * coordinators take over if the root signer fails. Only the manifest's `clusterId`, `epoch`, `n`,
 * `tree`, `treeBytes`, `flatTreeSigners`, `priority` and signer regions are used. In a cluster with
 * `--fanout auto`, also pass the `batchBytes` of the batch's description (`Client.description`). Throws
 * `BAD_INPUT` if that size is missing, the batch id is malformed or `root` is not a signer index.
 *
 * @example
 * drawTreeSvg(buildTree(manifest, batchId, 0))
 */
export function buildTree(manifest: TreeParameters, batchId: Id, root: number, batchBytes?: number): BatchTree {
  if (!/^[0-9a-f]{64}$/.test(batchId))
    throw new MusigError('BAD_INPUT', `“${excerpt(batchId)}” is not a batch id; expected 64 lower-case hex characters`)
  checkSize(manifest.n)
  if (!Number.isSafeInteger(manifest.tree.fanout) || manifest.tree.fanout < Math.min(2, manifest.n - 1))
    throw new MusigError(
      'BAD_INPUT',
      `cannot build a tree with a fanout of ${manifest.tree.fanout}; the fanout must be at least 2`,
    )
  if (!Number.isInteger(root) || root < 0 || root >= manifest.n)
    throw new MusigError('BAD_INPUT', `there is no signer ${root}; the signers are numbered 0 to ${manifest.n - 1}`)
  if (manifest.treeBytes !== undefined && !(Number.isSafeInteger(batchBytes) && Number(batchBytes) > 0))
    throw new MusigError(
      'BAD_INPUT',
      `the trees of this cluster depend on the size of the batch, which is given as ${batchBytes}; pass the batchBytes of its description`,
    )
  // The core caches by object, and the caller may have changed this one.
  const parameters = { ...manifest }
  const tree = treeOf(batchId, root, parameters, batchBytes)
  const nodes = tree.permutation.map((signer) => ({
    signer,
    parent: tree.parentOf(signer) ?? null,
    children: [...tree.childrenOf(signer)],
    depth: tree.depthOf(signer),
    state: 'unknown' as const,
    region: manifest.signers[signer]?.region || undefined,
  }))
  const coordinators = coordinatorsOf(parameters, { id: batchId, initiator: root })
  return { batchId, ballot: 0, root, depth: tree.depth, nodes, permutation: [...tree.permutation], coordinators }
}

/**
 * Derives the order of a group of conflicting batches again from the votes that a signer reports
 * for them (`Client.group`). Pass a manifest or the result of `boundsOf` as `bounds`.
 *
 * @example
 * const { batches } = await client.group(txId)
 * const svg = drawOrderSvg(orderOfGroup(batches, await client.manifest()))
 */
export function orderOfGroup(batches: readonly DescribedBatch[], bounds: Bounds): OrderData {
  return orderDataOf(batches, bounds)
}

/**
 * Returns the tree of a batch from a signer's description of it (`Client.description`), with each
 * signer’s name, region and vote status.
 *
 * @example
 * const svg = drawTreeSvg(treeOfBatch(await client.description(txId), await client.manifest()))
 */
export function treeOfBatch(batch: BatchDescription, manifest: Pick<Manifest, 'signers'>): TreeData {
  return treeDataOf(batch, manifest)
}
