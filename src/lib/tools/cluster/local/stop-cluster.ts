/**
 * Stops or removes a cluster. Finds the processes by scanning the system, so it also works if the
 * cluster is down or its cluster.json is damaged.
 */

import { readdir, rename, rm } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { systemCode } from '../../../system/private-files.js'
import { type KeptKey, keepClientKey } from '../client-key.js'
import { ClusterFolder, type ClusterRecord, clusterFlagSuffix } from '../cluster-folder.js'
import { withLock } from '../cluster-lock.js'
import { keepImports } from '../import/inherited-records.js'
import { type ClusterProcess, processesOf, stopProcesses } from '../process-control.js'
import { isRemoteCluster, requireLocalCluster } from '../remote-cluster.js'
import { refuseUnseenNodes } from '../unseen-nodes.js'

/** The result of `cluster down` or `cluster rm`. */
export interface Removal extends KeptKey {
  cluster: string
  folder: string
  /** The number of stopped processes. */
  stopped: number
  removed: boolean
  /** Whether the cluster is remote. Its signers then keep running. */
  elsewhere: boolean
}

/**
 * Stops the processes of a cluster and, with `purge`, removes all its data. `onProgress` receives
 * the number of processes that are still running. Throws `NOT_FOUND`, `BUSY`, or `BAD_INPUT` for an
 * attempt to stop a remote cluster.
 */
export async function stopCluster(
  home: string,
  name: string,
  { purge = false, told: onProgress = (_left: number) => {} } = {},
): Promise<Removal> {
  const folder = new ClusterFolder(home, name)
  if (!purge || folder.leftoverFolders().length === 0) await checkExists(folder)
  const isRemote = checkRemote(folder, purge)
  const end = async () => {
    await refuseUnseenNodes(folder)
    const running = await processesOf(folder)
    await stopProcesses(folder, running, onProgress)
    const kept = purge ? await keepClientKey(home, folder, isRemote) : { keptKey: null, keptKeyFile: null }
    if (purge) await keepImports(folder)
    if (purge) await remove(folder)
    else await clearPids(folder)
    return { cluster: name, folder: folder.path, stopped: running.length, removed: purge, elsewhere: isRemote, ...kept }
  }
  return withLock(home, folder, end, { onFullDisk: true })
}

/**
 * Returns whether the cluster is remote. Throws `BAD_INPUT` for a remote cluster unless `purge` is
 * set, which removes only its local folder.
 */
function checkRemote(folder: ClusterFolder, purge: boolean): boolean {
  let record: ClusterRecord
  try {
    record = folder.read()
  } catch {
    return false
  }
  if (!purge)
    requireLocalCluster(record, `unregister the cluster with: musig cluster rm${clusterFlagSuffix(folder.name)}`)
  return isRemoteCluster(record)
}

/**
 * Lists the running processes and the top-level folder entries that `cluster rm` would remove.
 * Throws `NOT_FOUND` if there is no such cluster, and `BUSY` if it has unseen nodes.
 */
export async function previewRemoval(
  home: string,
  name: string,
): Promise<{ folder: string; running: ClusterProcess[]; entries: string[] }> {
  const folder = new ClusterFolder(home, name)
  await checkExists(folder)
  await refuseUnseenNodes(folder)
  const entries = folder.exists() ? await readdir(folder.path) : []
  return { folder: folder.path, running: await processesOf(folder), entries: entries.sort() }
}

/**
 * Throws `NOT_FOUND` if the cluster has neither a folder nor a process. A process can outlive the
 * folder.
 */
async function checkExists(folder: ClusterFolder): Promise<void> {
  if (!folder.exists() && (await processesOf(folder)).length === 0) folder.read()
}

/** Records in cluster.json that no process is running. A damaged file is left unchanged. */
async function clearPids(folder: ClusterFolder): Promise<void> {
  let record: ClusterRecord
  try {
    record = folder.read()
  } catch {
    return
  }
  for (const each of [...record.signers, ...record.peers]) each.pid = null
  await folder.write(record).catch((error: Error) => {
    // A full disk does no harm here, because commands look for running processes themselves.
    if (systemCode(error.cause) !== 'ENOSPC') throw error
  })
}

/**
 * Removes the folder and the leftovers of interrupted removals. Renames the folder first, so that a
 * half-removed cluster never appears under its name.
 */
async function remove(folder: ClusterFolder): Promise<void> {
  const doomed = join(dirname(folder.path), `.${folder.name}.${process.pid.toString(16).padStart(12, '0')}.new`)
  if (folder.exists()) await rename(folder.path, doomed)
  for (const path of folder.leftoverFolders()) await rm(path, { recursive: true, force: true })
  await rm(folder.passphraseFile, { force: true })
}
