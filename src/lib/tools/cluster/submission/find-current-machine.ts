/** Finds out which state machine a cluster runs now, for commands that build its transactions. */
import { isMachineFile } from '../../../protocol/machines/state-machine-versions.js'
import type { ClusterConnection } from '../open-cluster-client.js'
import { isRemoteCluster } from '../remote-cluster.js'

/**
 * Returns the saved name, unless it is a built-in state machine that other operators have since
 * upgraded. Transactions are built in the same way for all files, and no upgrade leads back.
 */
export async function findCurrentMachine({ folder, manifest, client }: ClusterConnection): Promise<string> {
  const record = folder.read()
  if (isMachineFile(manifest.machine) || !isRemoteCluster(record)) return manifest.machine
  // Loaded on demand, because it needs BLS, and submitting does not.
  const { pollCluster } = await import('../find-current-manifest.js')
  return ((await pollCluster(client, record, manifest)).manifest ?? manifest).machine
}
