/**
 * Computes how long each phase of a batch (protocol/ballot-0.md, *Ballot 0*) took at one signer,
 * from the batch's timeline. A phase ends with the first event of the next phase.
 * One signer cannot see when a phase begins elsewhere: at the root signer, `1a` lasts until the
 * first vote is back, and so includes the way up. Only JSON has these times, and people get those
 * of `inspect timeline`, which asks all signers.
 */
import type { TimelineEvent, TimelineEventKind } from './batch-timeline.js'

/** The phases in order. `lock` is the lock round (protocol/one-third.md). */
export const PHASES = ['1a', '1b', '2', 'lock', '3a', '3b'] as const

/** The duration in milliseconds of each phase that a batch went through. */
export type Phases = { readonly [P in (typeof PHASES)[number]]?: number }

/** The durations of an executed batch. */
export interface PhaseTimes {
  phases: Phases
  /** The time from the batch's arrival to its execution at this signer, in milliseconds. */
  totalMs: number
}

/**
 * Returns the phase durations of a batch, or undefined if the batch is not executed yet or its
 * timeline is no longer kept.
 */
export function phaseTimesOf(events: readonly TimelineEvent[] | undefined): PhaseTimes | undefined {
  const first = (...kinds: TimelineEventKind[]) => events?.find(({ what }) => kinds.includes(what))?.at
  const [arrived, executed] = [first('proposed'), first('executed')]
  if (arrived === undefined || executed === undefined) return undefined
  const certificate = events?.find(({ what }) => what === 'locked' || what === 'certified')
  const isFast = certificate !== undefined && certificate.ballot === undefined
  const starts = [
    arrived,
    first('vote received', 'vote sent'),
    // Phase 2 starts with the order, or on the fast path with the certificate of votes.
    first('ordered', 'accepted') ?? (isFast ? certificate.at : undefined),
    first('endorsement received', 'endorsement sent'),
    first('accept received', 'accept sent'),
    isFast ? undefined : certificate?.at,
  ]
  const phases: { -readonly [P in keyof Phases]: Phases[P] } = {}
  PHASES.forEach((phase, i) => {
    const begin = starts[i]
    if (begin === undefined) return
    const end = starts
      .slice(i + 1)
      .reduce<number>(
        (earliest, time) => (time !== undefined && time >= begin ? Math.min(earliest, time) : earliest),
        executed,
      )
    phases[phase] = rounded(end - begin)
  })
  return { phases, totalMs: rounded(executed - arrived) }
}

/** Milliseconds, rounded to a tenth. */
export function rounded(ms: number): number {
  return Math.round(ms * 10) / 10
}
