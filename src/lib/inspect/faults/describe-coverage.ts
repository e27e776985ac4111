/** Says what a verdict rests on, and what no signer can observe. */

import { fewSigners } from '../drawing/signer-numbers.js'
import { type Line, paragraph } from '../drawing/terminal-formatting.js'
import type { FaultsData } from './merge-fault-reports.js'

const UNOBSERVABLE =
  'Not visible here: front-running, lies to clients, and faults that need a peer, a recovery or a reconfiguration that the cluster has not had.'

/** Returns nothing if no signer keeps a ledger of missing messages. */
export function coverageLines({ coverage }: FaultsData, width: number): Line[] {
  if (!coverage) return []
  const { batches, unexamined } = coverage
  const roots =
    unexamined.length === 0
      ? 'Every signer proposed at least one.'
      : `Unexamined: ${fewSigners(unexamined)}, which proposed none of them, or did not report.`
  const examined = `Examined: the proposals, votes and certificates of ${batches} batch${batches === 1 ? '' : 'es'}. ${roots}`
  return [[], ...[examined, UNOBSERVABLE].flatMap((text) => paragraph(text, 'faint', width))]
}
