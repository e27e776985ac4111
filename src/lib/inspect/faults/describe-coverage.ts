/** Says what a verdict rests on, and what no signer can observe. */

import { timeText } from '../../base/time.js'
import { fewSigners } from '../drawing/signer-numbers.js'
import { type Line, paragraph } from '../drawing/terminal-formatting.js'
import type { FaultsData } from './merge-fault-reports.js'

const UNOBSERVABLE =
  'Not visible here: front-running, lies to clients, and faults that need a peer, a recovery or a reconfiguration that the cluster has not had.'

/** Returns nothing if no signer tracks omissions. Only batches after `since` examine a signer. */
export function coverageTexts({ coverage }: FaultsData, since?: number): string[] {
  if (!coverage) return []
  const { batches, unexamined } = coverage
  const period = since === undefined ? '' : ` since ${timeText(since)}`
  const roots =
    unexamined.length === 0
      ? `Every signer proposed at least one${period}.`
      : `Unexamined: ${fewSigners(unexamined)}, which proposed none of them${period || ' since starting'}, did not report in full, or may still owe messages.`
  const examined = `Examined: the proposals, votes and certificates of ${batches} batch${batches === 1 ? '' : 'es'}. ${roots}`
  return [examined, UNOBSERVABLE]
}

/** Formats `coverageTexts` for a terminal, after an empty line. */
export function coverageLines(data: FaultsData, width: number, since?: number): Line[] {
  const lines = coverageTexts(data, since).flatMap((text) => paragraph(text, 'faint', width))
  return lines.length === 0 ? [] : [[], ...lines]
}
