/** Says how a cluster on this machine differs from a deployed one, and where its files are. */
import { isLargeCluster } from '../../../protocol/model/large-cluster.js'
import { type ClusterFolder, clusterFlagSuffix } from '../cluster-folder.js'
import { isRemoteCluster } from '../remote-cluster.js'
import type { ClusterStatus } from './collect-status.js'

/** Returns no lines for a remote cluster. */
export function localCaveats(status: ClusterStatus, folder: ClusterFolder): string[] {
  if (isRemoteCluster(status)) return []
  const at = clusterFlagSuffix(status.cluster)
  const pids = status.signers.flatMap(({ pid, evictedIn }) => (pid === null || evictedIn !== null ? [] : pid))
  const processes = new Set(pids).size
  const lines: string[] = []
  if (status.deltaMs > 0 && isLargeCluster(status) && !status.slowMessages)
    lines.push(
      `With ${status.n} signers on one machine, messages can take longer than ${status.deltaMs} ms during a conflict.`,
    )
  if (processes < pids.length && folder.read().pack > 1)
    lines.push(
      `The signers share ${processes === 1 ? 'one process' : `${processes} processes`}; within a process they exchange messages through memory.`,
      `For one process per signer: musig cluster down${at} && musig cluster up --pack 1${at}`,
    )
  return [...lines, `The cluster’s files are in ${folder.path}`]
}
