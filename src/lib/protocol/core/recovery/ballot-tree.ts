/**
 * The tree along which the first recovery ballot of a large cluster runs (protocol/recovery.md,
 * *Large clusters*). `forward-along-tree.ts` carries the coordinator's messages down this tree, and
 * `sum-along-tree.ts` carries the responses up.
 */
import type { Tree } from '../../model/aggregation-tree.js'
import { isLargeCluster } from '../../model/large-cluster.js'
import { TREE_BALLOT } from '../../model/response-sums.js'
import type { Batch } from '../../model/transaction.js'
import type { SignerContext } from '../shared-signer-state.js'

/** The time allowed for one level of the tree, as a fraction of `hopTimeoutMs`. */
const LEVEL_WAIT_HOPS = 1 / 8

/**
 * Whether a ballot runs along a tree. A tree saves nothing where every signer announces each
 * ballot to all others anyway.
 */
export function takesTree({ manifest, finality }: SignerContext, ballot: number): boolean {
  return ballot === TREE_BALLOT && isLargeCluster(manifest) && !finality.announcements
}

/** The ballot's tree as one signer sees it: without the signers on which it cannot rely. */
export class BallotTree {
  readonly tree: Tree

  constructor(
    private readonly ctx: SignerContext,
    batch: Batch,
  ) {
    this.tree = ctx.treeOf({ id: batch.id, bytes: batch.bytes, initiator: ctx.coordinatorOf(batch, TREE_BALLOT) })
  }

  /** The nearest ancestor that is not bypassed, or undefined for the coordinator. */
  get parent(): number | undefined {
    const { tree } = this
    let parent = tree.parentOf(this.ctx.self)
    while (parent !== undefined && parent !== tree.root && this.isBypassed(parent)) parent = tree.parentOf(parent)
    return parent
  }

  /** Returns a signer's connected children, and those of each child that is bypassed. */
  recipientsBelow(signer = this.ctx.self): number[] {
    return this.tree
      .childrenOf(signer)
      .flatMap((child) => [
        ...(this.ctx.connected.has(child) ? [child] : []),
        ...(this.isBypassed(child) ? this.recipientsBelow(child) : []),
      ])
  }

  isBypassed(signer: number): boolean {
    return !this.ctx.connected.has(signer) || this.ctx.faultySigners.has(signer)
  }

  /** Returns the time allowed for this many levels of the tree. */
  waitMs(levels: number): number {
    return levels * LEVEL_WAIT_HOPS * this.ctx.manifest.timing.hopTimeoutMs
  }

  /** The time after which a message should have travelled down the tree and its responses up. */
  get roundTripMs(): number {
    return this.waitMs(this.tree.depthBelow(this.tree.root) + 2)
  }
}
