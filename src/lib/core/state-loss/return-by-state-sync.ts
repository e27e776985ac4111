/**
 * Decides whether a signer that is new or was left behind may vote straight after state sync
 * (protocol/loss.md, *Returning with an intact store*). Statements count only in their own epoch,
 * so a signer needs no recovery in an epoch in which it has provably signed nothing.
 */
import type { KnownBatch } from '../journal/batch-state.js'
import type { Journal } from '../journal/journal.js'
import { emptyView } from '../model/arrival-view.js'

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

/**
 * Judges a snapshot for a signer that is not aware of having lost records. `isFirstStore` means
 * that its store was created before its key had signed anything.
 */
export function judgeReturn(
  journal: Journal,
  { epoch, hasOwnBatch }: SnapshotFacts,
  isFirstStore = false,
): ReturnVerdict {
  if (epoch <= journal.manifest.epoch || journal.hasBatchFrom(epoch)) return 'discard'
  // A store without executed batches may have replaced a lost one. If this signer proposed a batch
  // in the later epoch, the store was rolled back together with its rollback-protection file.
  return (journal.logs.count === 0 && !isFirstStore) || hasOwnBatch ? 'recover' : 'vote'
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
