/** A cluster with the tolerance 1/3 and a flat tree, whose signers are far from one another. */
import { deploymentTiming } from '../../../src/lib/tools/cluster/default-timeouts.js'
import { SmallCluster, type SmallClusterOptions } from './small-cluster.js'

export const DISTANT_MS = 40

/** Returns a cluster that has measured its response times, as it has after a few seconds of use. */
export function distantCluster(n: number, options: Partial<SmallClusterOptions> = {}): SmallCluster {
  const cluster = new SmallCluster({
    n,
    tolerance: '1/3',
    fanout: n - 1,
    priority: 'epoch',
    timing: deploymentTiming(DISTANT_MS),
    delay: () => DISTANT_MS,
    ...options,
  })
  for (let i = 0; i < n; i++) {
    cluster.submit(0, cluster.transaction([`warm:${i}`]))
    cluster.run(400)
  }
  cluster.forget()
  return cluster
}

/** Submits a write on a key, and returns the one-way delays until that signer has executed it. */
export function delaysToWrite(cluster: SmallCluster, signer: number, key: string): number {
  const start = cluster.now
  const txId = cluster.submit(signer, cluster.transaction([key]))
  cluster.runUntil(() => cluster.signers[signer]?.journal.hasExecuted(txId) === true, 120_000)
  return (cluster.now - start) / DISTANT_MS
}
