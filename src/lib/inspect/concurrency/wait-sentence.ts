/** Says whether one batch had to wait between its decision and its execution. */
import type { TimelineEvent } from '../../protocol/diagnostics/batch-timeline.js'
import { milliseconds } from '../drawing/terminal-formatting.js'
import { timesOf } from './build-concurrency.js'

/** `reports` has the events of each signer. No claim and no duration rests on `maxByzantine` signers alone. */
export function waitSentence(
  reports: readonly (readonly TimelineEvent[] | null | undefined)[],
  maxByzantine: number,
): string {
  const waits = reports.flatMap((events) => {
    const { decidedMs = null, executedMs = null } = (Array.isArray(events) && timesOf(events)) || {}
    return decidedMs === null || executedMs === null ? [] : executedMs - decidedMs
  })
  const longest = waits.filter((ms) => ms > 0).sort((a, b) => b - a)
  const prompt = waits.length - longest.length
  const confirmedMs = longest[maxByzantine]
  if (confirmedMs !== undefined)
    return `After its decision, its batch had to wait for its turn at ${longest.length} of ${reports.length} signers, at ${maxByzantine + 1} of them for at least ${milliseconds(confirmedMs)}. Give musig inspect timeline its id and those of its predecessors to see for which.`
  return prompt > maxByzantine
    ? `Its batch did not have to wait after its decision: ${prompt} of ${reports.length} signers executed it at once.`
    : 'Whether its batch had to wait is not known, because too few signers still have its times.'
}
