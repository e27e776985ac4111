/**
 * Computes a batch's ordering score and predecessors from its counted votes, and decides whether
 * the votes qualify for the fast path (protocol/votes.md, *From votes to a value*). All decisions
 * use integer arithmetic, with thresholds derived from the number of signers.
 */
import type { Id } from '../../base/bytes.js'
import type { Heights } from './arrival-view.js'
import type { Bounds, Thresholds } from './manifest.js'

/**
 * The result of counting the votes on a batch. `base` gives, for each dependency key, the prefix of
 * the key's log that every vote reports as earlier than this batch. For each other conflicting
 * batch, `inc` is the number of votes that report it as earlier.
 */
export interface Tally {
  votes: number
  base: Heights
  inc: Map<Id, number>
  /** The number of votes that call the batch untimely. Absent if there are none. */
  untimely?: number
}

/**
 * Returns the sorted ids of the batch's predecessors. A conflicting batch is a predecessor if the
 * number of votes that report it as earlier exceeds the `inclusion` threshold.
 */
export function predecessorsOf(tally: Tally, { inclusion }: Bounds): Id[] {
  return [...tally.inc]
    .filter(([, inc]) => inc > inclusion)
    .map(([named]) => named)
    .sort()
}

/**
 * Whether the votes make the batch untimely (protocol/time.md). The threshold is that of a
 * predecessor, so recovery preserves a fast decision for the same reason.
 */
export function isUntimely({ untimely = 0 }: Pick<Tally, 'untimely'>, { inclusion }: Bounds): boolean {
  return untimely > inclusion
}

/** Whether a quorum of votes agrees on the order of a pair of batches, in either direction. */
export function isDecisivePair(inc: number, votes: number, quorum: number): boolean {
  return inc >= quorum || votes - inc >= quorum
}

/**
 * Whether the votes form a fast certificate: a fast quorum of them agrees on the order of every
 * pair of batches and on whether the batch is untimely. Library callers may give only the bounds.
 */
export function isFast(tally: Tally, { quorum, fastQuorum = quorum }: Bounds & Partial<Thresholds>): boolean {
  return isDecisive(tally, fastQuorum)
}

function isDecisive(tally: Omit<Tally, 'base'>, quorum: number): boolean {
  if (tally.votes < quorum || !isDecisivePair(tally.untimely ?? 0, tally.votes, quorum)) return false
  for (const inc of tally.inc.values()) if (!isDecisivePair(inc, tally.votes, quorum)) return false
  return true
}

/**
 * Whether the counts in a value show a conflict. They show none if a quorum agrees on every pair,
 * and the fast path has failed only for want of a fast quorum (LOCK-14).
 */
export function isContested(tallies: { m: number; inc: Map<Id, number> } | null, bounds: Thresholds): boolean {
  const tally = tallies && { votes: tallies.m, inc: tallies.inc }
  return !tally || !isDecisive(tally, bounds.quorum) || isDecisive(tally, bounds.fastQuorum)
}

/**
 * Whether the fast path has become impossible: for some pair of batches, or for the timestamp,
 * neither answer can reach a fast quorum even with all outstanding votes.
 */
export function isHopeless(tally: Tally, { n, fastQuorum }: Thresholds): boolean {
  const missing = n - tally.votes
  const isSplit = (count: number) => count + missing < fastQuorum && tally.votes - count + missing < fastQuorum
  for (const inc of tally.inc.values()) if (isSplit(inc)) return true
  return isSplit(tally.untimely ?? 0)
}

/**
 * Returns the ordering score, which measures how strongly the votes agree on a batch's order. For
 * each conflicting batch, take the number of votes on the majority side of "which batch came
 * first". The score is the smallest such number, or the total number of votes if there is no
 * conflicting batch. Users see the score divided by n.
 */
export function scoreOf(tally: Tally): number {
  let score = tally.votes
  for (const inc of tally.inc.values()) score = Math.min(score, Math.max(inc, tally.votes - inc))
  return score
}
