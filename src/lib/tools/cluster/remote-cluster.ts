/**
 * Distinguishes remote clusters, whose signers other operators run, from local ones. A remote
 * cluster has a folder like a local one, but its signers have `https://` addresses and no local
 * files. Commands that query signers work with a remote cluster; commands that manage processes
 * reject it.
 */
import { MusigError } from '../../base/errors.js'
import type { ClusterRecord } from './cluster-folder.js'

/** Whether the cluster's signers run on other machines. */
export function isRemoteCluster({ signers }: { signers: readonly { url: string }[] }): boolean {
  return signers.some(({ url }) => url.startsWith('https:'))
}

const DEFAULT_ADVICE =
  "start and stop each signer on its own machine, for example with: systemctl restart 'musig-signer@*'; to inject faults, use a local cluster: musig cluster up"

/** Throws `BAD_INPUT` if the cluster is remote. `advice` tells the user what to do instead. */
export function requireLocalCluster(record: ClusterRecord, advice = DEFAULT_ADVICE): void {
  if (isRemoteCluster(record))
    throw new MusigError('BAD_INPUT', `the signers of “${record.name}” are run by others; ${advice}`)
}
