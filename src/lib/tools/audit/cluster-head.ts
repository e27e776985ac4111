/** Asks the signers of a running cluster for the head of its history. */
import { setTimeout as sleep } from 'node:timers/promises'
import { MusigError } from '../../base/errors.js'
import { requireHead } from '../../node/replica/history/history-head.js'
import type { Manifest } from '../../protocol/model/manifest.js'
import { ClusterFolder, clusterFlagSuffix } from '../cluster/cluster-folder.js'
import type { ClusterLocation } from '../cluster/open-cluster-client.js'
import { isRemoteCluster } from '../cluster/remote-cluster.js'
import { type ClusterStatus, clusterStatus } from '../cluster/status/collect-status.js'
import { HistoryFiles } from './history-files.js'

/** An epoch may just be ending, so the signers and the writer each get this long to finish it. */
const PATIENCE_MS = 5_000
const POLL_MS = 250

/** Returns the head that a majority reports. Throws `BAD_INPUT`, `NOT_FOUND` or `NO_QUORUM`. */
export async function fetchHead(
  { home, cluster }: ClusterLocation,
  { clusterId, deltaMs }: Manifest,
  folders: readonly string[],
): Promise<string> {
  // A mistyped folder must not cost the wait for the signers.
  await HistoryFiles.list(folders)
  const folder = new ClusterFolder(home, cluster)
  if (folder.read().id !== clusterId)
    throw new MusigError('BAD_INPUT', `the manifest does not belong to the cluster “${cluster}”; name its own cluster`)
  const { head } = await retry(() => clusterStatus(folder, { digests: 'none' }), hasCurrentHead)
  if (head === null)
    throw new MusigError(
      'NO_QUORUM',
      `no majority of the signers of “${cluster}” reports the same head. If they run, close an epoch with: musig cluster renew${clusterFlagSuffix(cluster)}${deltaMs > 0 ? ' (twice, because of the synchrony guard)' : ''}. Otherwise verify offline, with --manifest and --head`,
      { isMaybe: false },
    )
  await retry(
    () => HistoryFiles.list(folders),
    ({ lastEpoch }) => lastEpoch >= requireHead(head).epoch,
  )
  return head
}

/** Returns the full head that a majority reports. Throws `NOT_FOUND` or `NO_QUORUM`. */
export async function fetchFullHead({ home, cluster }: ClusterLocation): Promise<string> {
  const folder = new ClusterFolder(home, cluster)
  const status = await retry(
    () => clusterStatus(folder, { digests: 'none' }),
    (found) => hasCurrentHead({ ...found, head: found.fullHead ?? null }),
  )
  if (status.fullHead) return status.fullHead
  const at = clusterFlagSuffix(cluster)
  const renew = isRemoteCluster(status) ? `musig manifest propose --renew${at}` : `musig cluster renew${at}`
  throw new MusigError(
    'NO_QUORUM',
    `no majority of the signers of “${cluster}” reports the same full head. There is none before the first epoch has closed; to close one now, use: ${renew}. To see whether the signers respond: musig cluster status${at}`,
    { isMaybe: false },
  )
}

/** Right after a renewal, signers that are still executing its epoch report the head before it. */
function hasCurrentHead({ head, epoch, deltaMs }: ClusterStatus): boolean {
  return head !== null && requireHead(head).epoch >= epoch - (deltaMs === 0 ? 1 : 2)
}

/** Returns the first result that is final, or else the last one. */
async function retry<T>(attempt: () => Promise<T>, isFinal: (result: T) => boolean): Promise<T> {
  for (const end = performance.now() + PATIENCE_MS; ; await sleep(POLL_MS)) {
    const result = await attempt()
    if (isFinal(result) || performance.now() >= end) return result
  }
}
