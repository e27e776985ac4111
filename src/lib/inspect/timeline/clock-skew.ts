/**
 * Corrects clock skew between signers in a timeline. A clock is trusted unless a message appears to
 * arrive before it was sent. The times of a skewed clock are shifted so that the proposal to the
 * signer and the vote from the signer take equally long.
 */

import type { TimelineEvent, TimelineEventKind } from '../../protocol/diagnostics/batch-timeline.js'
import type { Tree } from '../../protocol/model/aggregation-tree.js'

/**
 * The clock difference that is tolerated without correction, in milliseconds. Processes on one
 * machine can differ by this much.
 */
const SLACK_MS = 1

/** A signer, its recorded events, and the correction to apply to their times. */
interface SignerClock {
  readonly signer: number
  readonly moments: readonly TimelineEvent[]
  readonly shiftMs: number
}

/**
 * Returns the correction in milliseconds for each signer whose clock is skewed. The input holds
 * each signer's events, timed by its own clock.
 */
export function clockShifts(tree: Tree, recorded: ReadonlyMap<number, readonly TimelineEvent[]>): Map<number, number> {
  const shifts = new Map<number, number>()
  // Parents come before their children, so the clock of the proposal's sender is already corrected.
  for (const signer of tree.permutation) {
    const events = recorded.get(signer)
    const proposal = events?.find(({ what }) => what === 'proposed')
    const sender =
      proposal && nearestReportingAncestor(tree, recorded, shifts, proposal.signer ?? tree.parentOf(signer))
    if (!events || !proposal || !sender) continue
    const shift = shiftBetween(events, proposal.at, signer, sender)
    if (shift !== 0) shifts.set(signer, shift)
  }
  return shifts
}

/**
 * Returns the sender of the proposal if it reports its times, or else its nearest ancestor that
 * does.
 */
function nearestReportingAncestor(
  tree: Tree,
  recorded: ReadonlyMap<number, readonly TimelineEvent[]>,
  shifts: ReadonlyMap<number, number>,
  sender: number | undefined,
): SignerClock | undefined {
  for (let signer = sender; signer !== undefined; signer = tree.parentOf(signer)) {
    const events = recorded.get(signer)
    if (events) return { signer, moments: events, shiftMs: shifts.get(signer) ?? 0 }
  }
  return undefined
}

function shiftBetween(own: readonly TimelineEvent[], arrivedAt: number, self: number, sender: SignerClock): number {
  const first = (events: readonly TimelineEvent[], kind: TimelineEventKind, signer?: number) =>
    events.find((event) => event.what === kind && (signer === undefined || event.signer === signer))?.at
  const sent = first(sender.moments, 'proposed')
  if (sent === undefined) return 0
  const down = arrivedAt - (sent + sender.shiftMs)
  const [respondedAt, receivedAt] = [
    first(own, 'vote sent', sender.signer),
    first(sender.moments, 'vote received', self),
  ]
  const up =
    respondedAt === undefined || receivedAt === undefined ? undefined : receivedAt + sender.shiftMs - respondedAt
  if (down >= -SLACK_MS && (up ?? 0) >= -SLACK_MS) return 0
  return up === undefined ? -down : (up - down) / 2
}
