/** Defines the large clusters, in which the signers take extra steps to save messages and time. */
import { THRESHOLDS } from './thresholds.js'

/** Whether a cluster is large (protocol/recovery.md, *Large clusters*). */
export function isLargeCluster({ n }: { n: number }): boolean {
  return n > THRESHOLDS.smallClusterSigners
}
