/**
 * A copy of a local cluster's folder has the original's ports, keys and token. While only the
 * original runs, a command in the copy would reach the original's signers, and change their state.
 */
import { existsSync } from 'node:fs'
import { basename, dirname } from 'node:path'
import { MusigError } from '../../base/errors.js'
import { activeSigners, ClusterFolder, type ClusterRecord, clusterFlagSuffix } from './cluster-folder.js'
import { clusterProcesses } from './process-control.js'
import { isRemoteCluster } from './remote-cluster.js'

/**
 * Throws `UNREACHABLE` if the same cluster runs from another folder on one of this folder's ports.
 */
export async function refuseRunningCopy(folder: ClusterFolder, record: ClusterRecord = folder.read()): Promise<void> {
  // A folder without stores has no state of its own, and serves only to reach the original.
  if (isRemoteCluster(record) || !record.signers.some(({ store }) => existsSync(folder.resolve(store)))) return
  const { own, others } = await clusterProcesses(folder)
  const running = new Set(own.map(({ pid }) => pid))
  const vacant = new Set(nodesOf(record).flatMap(({ pid, url }) => (pid !== null && running.has(pid) ? [] : url)))
  if (vacant.size === 0) return
  for (const path of new Set(others.map((process) => process.folder))) {
    const other = recordAt(path)
    if (other?.id !== record.id) continue
    const taken = nodesOf(other).find(({ pid, url }) => vacant.has(url) && others.some((one) => one.pid === pid))
    if (taken)
      throw new MusigError(
        'UNREACHABLE',
        `${taken.url} belongs to another copy of the cluster “${folder.name}”, which runs from ${path}; start this copy on ports of its own with: musig cluster up${clusterFlagSuffix(folder.name)}`,
      )
  }
}

function nodesOf(record: ClusterRecord): { pid: number | null; url: string }[] {
  return [...activeSigners(record), ...record.peers]
}

function recordAt(path: string): ClusterRecord | undefined {
  try {
    return new ClusterFolder(dirname(dirname(path)), basename(path)).read()
  } catch {
    // The folder belongs to another user, or is being removed.
    return undefined
  }
}
