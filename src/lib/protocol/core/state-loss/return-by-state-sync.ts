/**
 * Decides whether a signer that is new or was left behind may vote straight after state sync
 * (protocol/loss.md, *Returning with an intact store*). Statements count only in their own epoch,
 * so a signer needs no recovery in an epoch in which it has provably signed nothing. In its own
 * epoch, it keeps its statements about the batches that the snapshot has not executed.
 */

import { emptyView } from '../../model/arrival-view.js'
import type { BatchSummary } from '../../model/transaction.js'
import type { KnownBatch } from '../journal/batch-state.js'
import type { Journal } from '../journal/journal.js'
import type { Snapshot } from '../journal/snapshot.js'

/** A confirmed snapshot, as far as it concerns the signer that would start from it. */
export interface SnapshotFacts {
  epoch: number
  /** Whether the snapshot contains a batch that this signer proposed in that epoch. */
  hasOwnBatch: boolean
}

/**
 * What a signer does with a snapshot:
 * - `discard` it, because the signer's records may hold statements of the snapshot's epoch;
 * - start from it and `vote` at once;
 * - start from it, but `recover` before it signs, which its operator must acknowledge.
 */
export type ReturnVerdict = 'discard' | 'vote' | 'recover'

/** What a signer carries over from the records that a snapshot replaces. */
export type KeptState = Pick<Snapshot, 'open' | 'isIntact' | 'firstSafeEpoch'> &
  Partial<Pick<Snapshot, 'sequences' | 'hasRejoined'>>

/**
 * Judges a snapshot for a signer that is not aware of having lost records, and keeps none of its
 * statements. `isFirstStore` means that its store was created before its key had signed anything.
 */
export function judgeReturn(
  journal: Journal,
  { epoch, hasOwnBatch }: SnapshotFacts,
  isFirstStore = false,
): ReturnVerdict {
  if (epoch <= journal.manifest.epoch || journal.hasBatchFrom(epoch) || journal.isSuspendedIn(epoch)) return 'discard'
  const mayHideLoss = journal.logs.count === 0 && !isFirstStore && !journal.hasRejoined
  // If this signer proposed a batch in the later epoch, the store was rolled back together with its
  // rollback-protection file.
  return mayHideLoss || hasOwnBatch ? 'recover' : 'vote'
}

/** Whether a checkpoint can hold all that this signer must remember of its statements. */
export function mayKeepStatements(journal: Journal): boolean {
  return !journal.needsNextEpoch && journal.unvoted.size === 0 && !journal.hasBatchFrom(journal.manifest.epoch + 1)
}

/**
 * Judges a snapshot of the signer's own epoch, given its batches of that epoch (LOSS-37). If the
 * signer may vote, this returns what it keeps.
 */
export function judgeWithinEpoch(
  journal: Journal,
  self: number,
  batches: Iterable<BatchSummary>,
  isFirstStore = false,
): KeptState | 'discard' | 'recover' {
  const { logs, epochStartPosition } = journal
  if (!mayKeepStatements(journal) || (logs.count === 0 && !isFirstStore)) return 'discard'
  const open = new Map(journal.unexecutedBatches().map((known) => [known.batch.id, known]))
  // Views give heights in the logs of their keys, so the snapshot must continue these logs.
  const keys = [...open.values()].flatMap(({ batch }) => journal.scopeOf(batch.keys))
  const latestPositions = new Map(keys.map((key) => [key, -1]))
  let [executed, hasUnknownOwnBatch] = [epochStartPosition, false]
  for (const { id, initiator, keys } of batches) {
    const position = logs.positionOf(id) ?? Number.POSITIVE_INFINITY
    if (position < logs.count) executed++
    else if (!open.delete(id) && initiator === self) hasUnknownOwnBatch = true
    for (const key of keys) {
      if (position < (latestPositions.get(key) ?? -1)) return 'discard'
      if (latestPositions.has(key)) latestPositions.set(key, position)
    }
  }
  // The signer could vote a second time on an executed batch that the snapshot lacks.
  if (executed !== logs.count) return 'discard'
  if (hasUnknownOwnBatch) return 'recover'
  const { sequences: used, hasRejoined } = journal.snapshot()
  // With numbers of earlier epochs alone, the base would pass for the start of this epoch (DAMAGE-2).
  const sequences = used.filter(({ place }) => place.startsWith(`${journal.manifest.epoch}/`))
  return { open: [...open.values()].map((known) => reopened(journal, known)), sequences, hasRejoined, isIntact: true }
}

/**
 * A snapshot cannot hold a committed batch that it lets execute, so the signer keeps its
 * certificate as provisional, and commits it again. It may hold the last copy of that certificate.
 */
function reopened({ hasRejoined }: Journal, { committed, records, ...known }: KnownBatch): KnownBatch {
  if (!committed) return known
  const isForgotten = known.isForgotten === true || (hasRejoined && !known.vote)
  return { ...known, isForgotten, provisional: committed }
}

/**
 * Returns the unexecuted batches of the signer, without its statements about them. They outlive its
 * records, so that it can propose their transactions again. `indexIn` returns the signer's index in
 * an epoch.
 */
export function ownUnexecutedBatches(journal: Journal, indexIn: (epoch: number) => number): KnownBatch[] {
  return [...journal.abandonedBatches(), ...journal.unexecutedBatches()]
    .filter(({ batch }) => batch.initiator === indexIn(batch.epoch))
    .map(({ batch }) => ({ batch, frozen: emptyView(), promised: 0, orders: new Map() }))
}
