/** Describes a state export for a terminal. */
import type { ExportSummary } from './verify-export.js'

/** Returns the rows of a table with the columns `field` and `value`. */
export function exportRows({ machine, source, entries, digest, checksum, isDigestVerified }: ExportSummary) {
  return [
    ['from', `“${source.cluster}”, after ${source.transactions} transactions in ${source.batches} batches`],
    ['state machine', machine],
    ['content', entries === null ? 'a snapshot' : `${entries} ${entries === 1 ? 'entry' : 'entries'}`],
    [isDigestVerified ? 'digest' : 'digest (not verified)', digest],
    ['checksum', checksum],
  ]
}
