/**
 * Ends the genesis epoch of a new local cluster with retention. That epoch has no cut-off time, so
 * it admits no transaction (protocol/retention.md). The first client would otherwise wait while one
 * machine closes and opens the links between all signers.
 */
import { cutOffAt } from '../../../protocol/model/retention.js'
import type { ClusterFolder, ClusterRecord } from '../cluster-folder.js'

/** The caller holds the cluster's lock. Throws the errors of `LocalReconfiguration.apply`. */
export async function endGenesisEpoch(
  folder: ClusterFolder,
  record: ClusterRecord,
  signal: AbortSignal,
): Promise<void> {
  // The code is imported on demand, so that other clusters start faster.
  const { LocalReconfiguration } = await import('./local-reconfiguration.js')
  const reconfiguration = await LocalReconfiguration.begin(folder, record, { signal })
  const close = () => reconfiguration.close()
  signal.addEventListener('abort', close)
  try {
    signal.throwIfAborted()
    const { epoch, retentionSeconds } = reconfiguration.manifest
    if (epoch > 0 || retentionSeconds === undefined) return
    await reconfiguration.apply({ type: 'renew', time: cutOffAt(retentionSeconds, Math.floor(Date.now() / 1000)) })
  } finally {
    signal.removeEventListener('abort', close)
    close()
  }
}
