/** Runs a benchmark on a temporary cluster in a temporary folder, and removes both afterwards. */

import { rmSync } from 'node:fs'
import { makeTemporaryFolder } from '../../system/temporary-folder.js'
import { ClusterFolder } from '../cluster/cluster-folder.js'
import type { RequestedSettings } from '../cluster/local/create-cluster.js'
import { startCluster, type UpStep } from '../cluster/local/start-cluster.js'
import { stopCluster } from '../cluster/local/stop-cluster.js'
import { endGenesisEpoch } from '../cluster/reconfiguration/first-renewal.js'

const NAME = 'bench'

/**
 * `signal` interrupts the start of the cluster, `show` displays the start-up steps, and `warn` is
 * called if the cluster could not be removed.
 */
export interface TemporaryClusterOptions {
  signal: AbortSignal
  show: (steps: readonly UpStep[]) => Promise<void>
  warn: (line: string) => void
}

/**
 * Creates and starts a cluster, calls `work` with its state folder and name, and then removes the
 * cluster, even if `work` fails or is interrupted. A failed removal is only a warning, so that the
 * result is not lost. Errors of `startCluster` and `work` propagate.
 */
export async function withTemporaryCluster<T>(
  wanted: RequestedSettings,
  { signal, show, warn }: TemporaryClusterOptions,
  work: (home: string, cluster: string) => Promise<T>,
): Promise<T> {
  const home = makeTemporaryFolder('musig-bench-')
  try {
    const { folder } = await startCluster({ home, name: NAME, wanted, signal, endGenesisEpoch, warn: () => {} }, show)
    return await work(home, folder.name)
  } finally {
    await removeCluster(home).catch((error: unknown) => {
      warn(
        `the temporary cluster in ${home} could not be removed: ${error instanceof Error ? error.message : String(error)}`,
      )
    })
  }
}

async function removeCluster(home: string): Promise<void> {
  if (new ClusterFolder(home, NAME).exists()) await stopCluster(home, NAME, { purge: true })
  // Retry, because a process that is still exiting may create or delete files.
  rmSync(home, { recursive: true, force: true, maxRetries: 5 })
}
