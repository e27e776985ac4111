/** Describes a prepared upgrade or repair to the operator. */
import { shorten } from '../../base/bytes.js'
import type { PreparedStep } from './prepare-machine-step.js'
import type { StateSummary } from './rehearse-machine-step.js'

/** Describes the fatal transactions of a step and its rehearsal, one line per item. */
export function preparationLines({ fatal, rehearsal }: PreparedStep): string[] {
  const lines = fatal.map(({ txId, reason }) => `Transaction ${txId} is fatal: ${reason}`)
  if (!rehearsal) return lines
  const { before, after, receipts, ms } = rehearsal
  return [
    ...lines,
    `The rehearsal succeeded in ${ms} ms`,
    ...(after ? [`  before: ${stateText(before)}`, `  after:  ${stateText(after)}`] : []),
    ...receipts.map(({ txId, receipt }) => `  ${txId.slice(0, 12)} gives ${shorten(JSON.stringify(receipt), 200)}`),
  ]
}

function stateText({ entries, digest }: StateSummary): string {
  return `${entries === null ? 'a snapshot' : `${entries} ${entries === 1 ? 'entry' : 'entries'}`}, digest ${digest}`
}
