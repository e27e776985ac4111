/**
 * Implements `cluster up --foreground`: reports each process that exits, and stops the cluster when
 * the caller aborts.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { findLockHolder } from '../../../system/lock-file.js'
import type { ClusterFolder } from '../cluster-folder.js'
import { isPeer, processesOf } from '../process-control.js'
import { stopCluster } from './stop-cluster.js'

const POLL_MS = 500

/**
 * Waits for the signal, then stops the cluster and returns true. Returns false if all processes
 * exit first. `warn` is called for each process that exits.
 */
export async function runInForeground(
  home: string,
  folder: ClusterFolder,
  signal: AbortSignal,
  warn: (line: string) => void,
): Promise<boolean> {
  let known = new Map((await processesOf(folder)).map(({ pid, name }) => [pid, name]))
  while (!signal.aborted && (known.size > 0 || (await mayBeRestarting(folder)))) {
    // The signal ends the sleep, which is not an error here.
    await sleep(POLL_MS, undefined, { signal }).catch(() => undefined)
    if (signal.aborted) break
    const now = new Map((await processesOf(folder)).map(({ pid, name }) => [pid, name]))
    for (const [pid, name] of known)
      if (!now.has(pid)) warn(`process ${pid} (${isPeer(name) ? name.replace('-', ' ') : `signer ${name}`}) has ended`)
    known = now
  }
  if (!signal.aborted) return false
  if (folder.exists()) await stopCluster(home, folder.name)
  return true
}

/**
 * Whether another command may be restarting the cluster's processes: that command holds the lock,
 * or has started a process since the last poll.
 */
async function mayBeRestarting(folder: ClusterFolder): Promise<boolean> {
  return (await findLockHolder(folder.lockFile)) !== undefined || (await processesOf(folder)).length > 0
}
