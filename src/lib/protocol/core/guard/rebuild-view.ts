/**
 * Rebuilds a signer's arrival view of an undecided batch after a rollback (protocol/guard.md,
 * RESTART-11). The heights of such a view may cover later arrivals. They must never be lowered,
 * because listing a later arrival by its id would contradict the vote on that batch (EVID-5).
 */
import type { Id } from '../../../base/bytes.js'
import { present } from '../../../base/errors.js'
import { type ArrivalView, heightsOn, pendingLimitInPromise } from '../../model/arrival-view.js'
import { isVersion1Reconfiguration } from '../../model/dependency-keys.js'
import type { KnownBatch } from '../journal/batch-state.js'
import type { Journal } from '../journal/journal.js'

/**
 * Returns the view that names the executed batches, and the others that arrived earlier. Returns
 * undefined while there are too many of the latter, or it is unknown whether a batch is one.
 */
export function rebuildView(journal: Journal, known: KnownBatch): ArrivalView | undefined {
  const { id, keys } = known.batch
  const earlier: Id[] = []
  for (const named of journal.pendingOn(keys)) {
    const isEarlier = named !== id && hasArrivedBefore(present(journal.get(named), 'a pending batch'), known)
    if (isEarlier === undefined) return undefined
    if (isEarlier) earlier.push(named)
  }
  const pending = [...earlier, ...(isVersion1Reconfiguration(keys) ? journal.keyless() : [])].sort()
  if (pending.length > pendingLimitInPromise(keys, journal.manifest.quorum)) return undefined
  return { heights: heightsOn(journal.scopeOf(keys), journal.logs), pending }
}

/**
 * The first record of a batch is its arrival, and pruned records are the oldest. If those of both
 * batches are pruned, their views have to tell the order. Returns undefined if they do not.
 */
function hasArrivedBefore(other: KnownBatch, known: KnownBatch): boolean | undefined {
  const [theirs, ours] = [other.records?.[0], known.records?.[0]]
  if (theirs !== undefined || ours !== undefined) return ours !== undefined && (theirs ?? -1) < ours
  if (other.frozen.pending.includes(known.batch.id)) return false
  if (!known.vote || known.frozen.pending.includes(other.batch.id)) return true
  if (!other.vote) return !other.isForgotten
  // The later vote names the earlier batch by a height, which exceeds that of the earlier vote.
  if (!givesHigherHeight(other, known)) return true
  return givesHigherHeight(known, other) ? undefined : false
}

function givesHigherHeight(one: KnownBatch, { batch, frozen }: KnownBatch): boolean {
  return batch.keys.some((key) => (one.frozen.heights.get(key) ?? 0) > (frozen.heights.get(key) ?? 0))
}
