/** Describes a state export for a terminal. */
import { displayName, isMachineFile } from '../../../protocol/machines/state-machine-versions.js'
import type { ExportSummary } from './verify-export.js'

/** Returns the rows of a table with the columns `field` and `value`. */
export function exportRows(summary: ExportSummary) {
  const { machine, source, entries, digest, checksum, isDigestVerified } = summary
  return [
    ['from', `“${source.cluster}”, after ${source.transactions} transactions in ${source.batches} batches`],
    ['state machine', `${displayName(machine)}${summary.hasCode ? ', with its code' : ''}`],
    ['content', entries === null ? 'a snapshot' : `${entries} ${entries === 1 ? 'entry' : 'entries'}`],
    [isDigestVerified ? 'digest' : 'digest (not verified)', digest],
    ['checksum', checksum],
    ['confirmation', `${lacksConfirmation(summary) ? 'UNCONFIRMED: ' : ''}${confirmationText(summary)}`],
  ]
}

/** Returns the warning about an export that is not confirmed, or none. */
export function unconfirmedWarnings(summary: ExportSummary): string[] {
  if (!lacksConfirmation(summary)) return []
  if (summary.history?.head === null)
    return ['the export is UNCONFIRMED, because its history was verified without a head; export it again with --head']
  return [
    `the export is UNCONFIRMED, so the node that sent it may have forged it (${confirmationText(summary)}); use it only if you trust that node, or compare its checksum with exports from other nodes`,
  ]
}

/** Returns the warning about an export that is not enough to start a cluster, or none. */
export function missingCodeWarnings({ machine, hasCode, confirmation }: ExportSummary): string[] {
  // Initial values are no backup, and the cluster's archive has the application beside them.
  if (hasCode || !isMachineFile(machine) || confirmation?.needed === 0) return []
  return [
    `the export does not contain its application, ${displayName(machine)}; keep exactly that file, because a new cluster needs it as --machine`,
  ]
}

/** Initial values come from no node. A node cannot claim that, because it sends no confirmation. */
export function lacksConfirmation({ isConfirmed, confirmation }: ExportSummary): boolean {
  return !isConfirmed && confirmation?.needed !== 0
}

function confirmationText({ confirmation, history, isDigestVerified }: ExportSummary): string {
  const unchecked = isDigestVerified ? '' : ', and the content was not compared with the digest'
  if (history?.head) return `computed from a history with a trusted head${unchecked}`
  if (history) return 'computed from a history without a head'
  if (!confirmation) return 'the file records no confirmation'
  const { signers, needed } = confirmation
  if (needed === 0) return 'none is needed, because the file says that it holds initial values'
  return `${signers.length} ${signers.length === 1 ? 'signer' : 'signers'} had this digest, with ${needed} needed${unchecked}`
}
