/** Reminds the operator of a cluster from 0.10.0 or earlier of the last step of its upgrade. */
import { clusterFlagSuffix } from '../cluster-folder.js'

export function openReadWarnings(cluster: string, signers: readonly { hasOpenReads?: boolean }[]): string[] {
  if (!signers.some(({ hasOpenReads }) => hasOpenReads)) return []
  const suffix = clusterFlagSuffix(cluster)
  return [
    `Every user of this machine can read the cluster, because clients and peers of 0.10.0 send no token. Once yours are upgraded, run: musig cluster down${suffix} && musig cluster up --require-token${suffix}`,
  ]
}
