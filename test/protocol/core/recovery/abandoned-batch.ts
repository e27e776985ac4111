/** Sets up a large cluster in which a batch needs a recovery ballot. */
import * as assert from 'uvu/assert'
import { type Tree, treeOf } from '../../../../src/lib/protocol/model/aggregation-tree.js'
import { coordinatorOf } from '../../../../src/lib/protocol/model/signer-priority.js'
import { SmallCluster } from '../small-cluster.js'

export const N = 20
export const ROOT = 0

export interface AbandonedBatch {
  cluster: SmallCluster
  id: string
  /** The coordinator and the tree of ballot 1. */
  coordinator: number
  tree: Tree
  /** A running child of the coordinator, and a running leaf below that child. */
  inner: number
  leaf: number
}

/** Returns a cluster with a batch whose root signer has crashed. */
export function abandonedBatch(deltaMs = 0, n = N): AbandonedBatch {
  const cluster = new SmallCluster({ n, deltaMs })
  const { id } = cluster.propose(ROOT, ['k'])
  cluster.crash(ROOT)
  const coordinator = coordinatorOf(cluster.manifest, { id, initiator: ROOT }, 1)
  const tree = treeOf(id, coordinator, cluster.manifest)
  const inner = tree.childrenOf(coordinator).find((signer) => signer !== ROOT) ?? 0
  const leaf = tree.subtreeOf(inner).find((signer) => signer !== ROOT && tree.depthBelow(signer) === 0) ?? 0
  return { cluster, id, coordinator, tree, inner, leaf }
}

/** Runs until all running signers but these have executed the batch. Returns the deciding ballot. */
export function decidingBallot({ cluster, id }: AbandonedBatch, except: readonly number[] = []): number | undefined {
  const others = cluster.signers.filter((signer, index) => signer && !except.includes(index))
  assert.ok(cluster.runUntil(() => others.every((signer) => signer?.journal.isExecuted(id))))
  const certificate = others[0]?.journal.get(id)?.committed?.certificate
  return certificate?.type === 'slow' ? certificate.ballot : undefined
}
