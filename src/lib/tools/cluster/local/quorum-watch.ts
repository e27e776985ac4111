/**
 * Notices that too many signers of a local cluster have exited. A command that holds the cluster's
 * lock must then stop waiting for them, because nobody can start them while it holds the lock.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { ClusterFolder, ClusterRecord } from '../cluster-folder.js'
import { unpausedProcesses } from '../process-control.js'
import { processGroups } from './launch-signers.js'

const POLL_MS = 200

/** Returns the number of signers whose processes run and are not paused. */
export async function countRunningSigners(folder: ClusterFolder, record: ClusterRecord): Promise<number> {
  const groups = processGroups(record)
  const names = new Set((await unpausedProcesses(folder)).map(({ name }) => name))
  return [...names].reduce((sum, name) => sum + (groups.get(name)?.length ?? 0), 0)
}

/** Resolves with the number of running signers once it is below `needed`. Rejects on abort. */
export async function untilFewerRun(
  folder: ClusterFolder,
  record: ClusterRecord,
  needed: number,
  signal: AbortSignal,
): Promise<number> {
  for (;;) {
    await sleep(POLL_MS, undefined, { signal })
    const running = await countRunningSigners(folder, record)
    if (running < needed) return running
  }
}
