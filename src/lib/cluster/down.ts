/**
 * Stops a cluster, and removes it. Looks for running processes, and so also works on clusters that
 * are down or whose file is damaged.
 */
import { readdir, rename, rm } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { systemCode } from '../node/system/private-file.js'
import { keepClientKey } from './client-key.js'
import { atCluster, ClusterFolder, type ClusterRecord } from './cluster-folder.js'
import { isElsewhere, refuseElsewhere } from './elsewhere.js'
import { withLock } from './lock.js'
import { type ClusterProcess, processesOf, stopProcesses } from './processes.js'

/** What `down` and `rm` did, or would do. */
export interface Removal {
  cluster: string
  folder: string
  /** The number of stopped processes. */
  stopped: number
  removed: boolean
  /** Whether others run the signers, which then go on. */
  elsewhere: boolean
  /** The present name in the keyring of the key that this user signed with; null for none. */
  keptKey: string | null
}

/**
 * Stops the processes of a cluster. `purge`: also removes all its data. `told`: called with the
 * number of processes that still run. Errors: `NOT_FOUND`, `BUSY`; `BAD_INPUT` if others run them.
 */
export async function downCluster(
  home: string,
  name: string,
  { purge = false, told = (_left: number) => {} } = {},
): Promise<Removal> {
  const folder = new ClusterFolder(home, name)
  if (!purge || folder.remains().length === 0) await checkThere(folder)
  const elsewhere = isKnownElsewhere(folder, purge)
  const end = async () => {
    const running = await processesOf(folder)
    await stopProcesses(folder, running, told)
    const keptKey = (elsewhere && (await keepClientKey(home, folder))) || null
    if (purge) await remove(folder)
    else await forgetPids(folder)
    return { cluster: name, folder: folder.path, stopped: running.length, removed: purge, elsewhere, keptKey }
  }
  return withLock(home, folder, end, { onFullDisk: true })
}

/** Whether others run the signers. Errors: `BAD_INPUT` if so, unless only its folder is to go. */
function isKnownElsewhere(folder: ClusterFolder, purge: boolean): boolean {
  let record: ClusterRecord
  try {
    record = folder.read()
  } catch {
    return false
  }
  if (!purge) refuseElsewhere(record, `forget them here with: musig cluster rm${atCluster(folder.name)}`)
  return isElsewhere(record)
}

/**
 * What `rm` would remove: running processes, and the files and folders directly in the cluster's
 * folder. Errors: `NOT_FOUND`.
 */
export async function removalOf(
  home: string,
  name: string,
): Promise<{ folder: string; running: ClusterProcess[]; entries: string[] }> {
  const folder = new ClusterFolder(home, name)
  await checkThere(folder)
  const entries = folder.isThere() ? await readdir(folder.path) : []
  return { folder: folder.path, running: await processesOf(folder), entries: entries.sort() }
}

/**
 * Errors: `NOT_FOUND` if there is neither a folder nor a process, which may remain without the
 * folder.
 */
async function checkThere(folder: ClusterFolder): Promise<void> {
  if (!folder.isThere() && (await processesOf(folder)).length === 0) folder.read()
}

/** Records in cluster.json that no process runs; a damaged file stays as it is. */
async function forgetPids(folder: ClusterFolder): Promise<void> {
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
 * Removes the folder, and what an interrupted removal left. Renames it first, so that no incomplete
 * cluster has its name.
 */
async function remove(folder: ClusterFolder): Promise<void> {
  const doomed = join(dirname(folder.path), `.${folder.name}.${process.pid.toString(16).padStart(12, '0')}.new`)
  if (folder.isThere()) await rename(folder.path, doomed)
  for (const path of folder.remains()) await rm(path, { recursive: true, force: true })
}
