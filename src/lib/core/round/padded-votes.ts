/**
 * Recognizes votes that would inflate a batch's records (protocol/ballot-0.md, ROOT-8). Every signer
 * stores the votes of a certificate or an ORDER, and the counts that follow from them. One voter
 * could make each write a hundred times as large, at the expense of its honest root signer.
 */
import { type Id, toHex } from '../../base/bytes.js'
import type { Journal } from '../journal/journal.js'
import { type ArrivalView, idsAbove } from '../model/arrival-view.js'
import { isReconfiguration } from '../model/dependency-keys.js'
import type { Round } from './round-state.js'

/** An honest vote exceeds this only if its signer or the root signer has fallen behind. */
const MAX_EXTRA_BATCHES = 8

/**
 * Returns the digests of a round's padded votes. Dropped votes are not examined, because a stale
 * one could make the root signer read the whole log of a key.
 */
export function findPaddedVotes(round: Round, journal: Journal): Set<Id> {
  const padded = new Set<Id>()
  if (isReconfiguration(round.batch.keys)) return padded
  const entries = round.votes.shares.flatMap(({ signature }) => signature.entries)
  const collected = new Set(entries.map(({ message }) => toHex(message)))
  for (const [digest, view] of round.views)
    if (collected.has(digest) && isPadded(view, round, journal)) padded.add(digest)
  return padded
}

/**
 * Counts the batches that a vote adds to the records. It can list them, whether they are invented,
 * unrelated or long executed. It can also state low heights, so that the value has to list the
 * batches above them. Conflicting batches that are still open at the root signer are expected.
 */
function isPadded(view: ArrivalView, { batch, reference }: Round, journal: Journal): boolean {
  let atMost = view.pending.length
  if (view.heights !== reference.heights)
    for (const [key, height] of reference.heights) atMost += Math.max(0, height - (view.heights.get(key) ?? 0))
  if (atMost <= MAX_EXTRA_BATCHES) return false
  const lacked = idsAbove({ heights: reference.heights, pending: [] }, batch.keys, view.heights, journal.logs)
  const extra = new Set([...view.pending, ...lacked])
  for (const expected of [...reference.pending, ...journal.pendingOn(batch.keys)]) extra.delete(expected)
  return extra.size > MAX_EXTRA_BATCHES
}
