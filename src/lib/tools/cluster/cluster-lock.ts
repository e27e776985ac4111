/**
 * Ensures that only one command at a time modifies a cluster, with a lock file next to the
 * cluster's folder.
 */

import { findLockHolder, takeLock } from '../../system/lock-file.js'
import { systemCode } from '../../system/private-files.js'
import { ClusterFolder, type ClusterRecord, makeClustersFolder } from './cluster-folder.js'
import { requireLocalCluster } from './remote-cluster.js'
import { refuseUnseenNodes } from './unseen-nodes.js'

/**
 * Runs `work` while holding the cluster's lock. With `onFullDisk`, the work also runs without the
 * lock if the disk is full and no command holds the lock, so that a cluster can be removed to free
 * space. Throws `BUSY` if another command holds the lock.
 */
export async function withLock<T>(
  home: string,
  folder: ClusterFolder,
  work: () => Promise<T>,
  { onFullDisk = false } = {},
): Promise<T> {
  await makeClustersFolder(home)
  const release = await takeLock(
    folder.lockFile,
    (holder) => `the cluster “${folder.name}” is being changed by ${holder}; try again when that has ended`,
  ).catch(async (error: Error) => {
    if (!onFullDisk || systemCode(error.cause) !== 'ENOSPC' || (await findLockHolder(folder.lockFile)) !== undefined)
      throw error
    return async () => {}
  })
  try {
    return await work()
  } finally {
    await release()
  }
}

/**
 * Runs `work` on an existing local cluster while holding its lock. Throws `NOT_FOUND` if there is
 * no such cluster, and the errors of `withLock` and `refuseUnseenNodes`.
 */
export function withLockedCluster<T>(
  home: string,
  name: string,
  work: (folder: ClusterFolder, record: ClusterRecord) => Promise<T>,
): Promise<T> {
  const folder = new ClusterFolder(home, name)
  // The record is read before locking, to check that the cluster exists, and again under the lock,
  // because another command may have modified it.
  requireLocalCluster(folder.read())
  return withLock(home, folder, async () => {
    await refuseUnseenNodes(folder)
    return work(folder, folder.read())
  })
}
