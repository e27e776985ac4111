/** Lists the clusters in a state folder, from their files and the running processes. */

import { activeSigners, clustersOf } from '../cluster-folder.js'
import { processGroups } from '../local/launch-signers.js'
import { isPeer, processesOf } from '../process-control.js'
import { isRemoteCluster } from '../remote-cluster.js'
import { findUnseenNodes } from '../unseen-nodes.js'

/** A line of `cluster list`. */
export interface ClusterSummary {
  cluster: string
  id: string | null
  n: number | null
  /** The number of signers whose processes run here. */
  running: number
  /** Whether the cluster is remote. */
  elsewhere: boolean
  createdAt: string | null
  folder: string
}

/** All clusters of a state folder, including those with a damaged file. */
export async function listClusters(home: string): Promise<ClusterSummary[]> {
  return Promise.all(
    clustersOf(home).map(async (folder) => {
      const seen = await processesOf(folder)
      const unseen = (await findUnseenNodes(folder, seen)).signers.length
      const names = new Set(seen.flatMap(({ name }) => (isPeer(name) ? [] : [name])))
      const blank = {
        cluster: folder.name,
        id: null,
        n: null,
        running: names.size + unseen,
        elsewhere: false,
        createdAt: null,
        folder: folder.path,
      }
      try {
        const record = folder.read()
        const running = [...processGroups(record)].reduce(
          (sum, [name, signers]) => sum + (names.has(name) ? signers.length : 0),
          unseen,
        )
        const isRemote = isRemoteCluster(record)
        return {
          ...blank,
          id: record.id,
          n: activeSigners(record).length,
          running,
          elsewhere: isRemote,
          createdAt: record.createdAt,
        }
      } catch {
        return blank
      }
    }),
  )
}
