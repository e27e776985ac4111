/** The number of signers that must confirm a batch or a snapshot to a peer that has no `--confirm`. */
import { boundsOf, type Manifest } from '../../protocol/model/manifest.js'
import { byzantineBoundOf } from '../../protocol/model/witnesses.js'

/**
 * Returns f + 1 for a cluster that now has `signerCount` signers. The peer cannot take that number from
 * the signers, because those of a smaller, earlier set could hide that the cluster has grown, and
 * confirm an invented snapshot. The peer begins in the first epoch, where only a quorum need be running.
 */
export function defaultConfirm(genesis: Manifest, signerCount: number): number {
  const current = { ...genesis, ...boundsOf(signerCount, genesis.tolerance) }
  return Math.min(byzantineBoundOf(current) + 1, genesis.quorum)
}
