/**
 * Clusters whose signers others run, elsewhere. Here such a cluster is a folder like that of a
 * local one, whose signers have `https://` addresses and no files. So every command that asks
 * signers works with it, and those that work on processes refuse it.
 */
import { MusigError } from '../base/errors.js'
import type { ClusterRecord } from './cluster-folder.js'

/** Whether others run the signers. */
export function isElsewhere({ signers }: { signers: readonly { url: string }[] }): boolean {
  return signers.some(({ url }) => url.startsWith('https:'))
}

const INSTEAD =
  "start and stop each on its own machine, as with: systemctl restart 'musig-signer@*'; try faults on a cluster of yours: musig cluster up"

/** Errors: `BAD_INPUT` if others run the signers. `instead`: what helps then. */
export function refuseElsewhere(record: ClusterRecord, instead = INSTEAD): void {
  if (isElsewhere(record))
    throw new MusigError('BAD_INPUT', `the signers of “${record.name}” are run by others; ${instead}`)
}
