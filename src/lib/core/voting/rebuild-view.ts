/**
 * Rebuilds a signer's arrival view of an undecided batch after a rollback (protocol/guard.md,
 * RESTART-11). The heights of such a view may cover later arrivals. They must never be lowered,
 * because listing a later arrival by its id would contradict the vote on that batch (EVID-5).
 */
import { present } from '../../base/errors.js'
import type { KnownBatch } from '../journal/batch-state.js'
import type { Journal } from '../journal/journal.js'
import { type ArrivalView, heightsOn, pendingLimitInPromise } from '../model/arrival-view.js'
import { isVersion1Reconfiguration } from '../model/dependency-keys.js'

/**
 * Returns the view that names the executed batches, and the others that arrived earlier. Returns
 * undefined while there are too many of the latter.
 */
export function rebuildView(journal: Journal, known: KnownBatch): ArrivalView | undefined {
  const { id, keys } = known.batch
  const earlier = [...journal.pendingOn(keys)].filter(
    (named) => named !== id && hasArrivedBefore(present(journal.get(named), 'a pending batch'), known),
  )
  const pending = [...earlier, ...(isVersion1Reconfiguration(keys) ? journal.keyless() : [])].sort()
  if (pending.length > pendingLimitInPromise(keys, journal.manifest.quorum)) return undefined
  return { heights: heightsOn(journal.scopeOf(keys), journal.logs), pending }
}

/**
 * The first record of a batch is its arrival, and pruned records are the oldest. If those of both
 * batches are pruned, the other batch counts as earlier unless its own view says otherwise.
 */
function hasArrivedBefore(other: KnownBatch, { batch, records }: KnownBatch): boolean {
  const [theirs, ours] = [other.records?.[0], records?.[0]]
  if (theirs === undefined) return ours !== undefined || !other.frozen.pending.includes(batch.id)
  return ours !== undefined && theirs < ours
}
