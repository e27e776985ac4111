/** Defines the large clusters, in which the signers take extra steps to save messages and time. */

/**
 * The most signers that a small cluster has. Its trees have few levels, and a message to all of its
 * signers costs little.
 */
const MAX_SMALL_CLUSTER_SIGNERS = 16

/** Whether a cluster is large (protocol/recovery.md, *Large clusters*). */
export function isLargeCluster({ n }: { n: number }): boolean {
  return n > MAX_SMALL_CLUSTER_SIGNERS
}
