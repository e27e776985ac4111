/**
 * Keeps a rollback from changing what a signer will vote (protocol/guard.md, RESTART-11). A vote is
 * fixed when its batch arrives, but may be signed much later.
 */

import type { Id } from '../../../base/bytes.js'
import { type ArrivalView, idsAbove } from '../../model/arrival-view.js'
import type { History } from '../../model/dependency-key-log-interface.js'
import type { KnownBatch } from './batch-state.js'
import type { JournalState } from './journal-state.js'

/**
 * Updates every batch without a recorded vote. Call it while the journal still has its old logs.
 * `isValid` says whether a batch stays executed.
 */
export function prepareUnsignedVotesForRollback(
  journal: Pick<JournalState, 'batches' | 'historyOf'>,
  isValid: (batchId: Id) => boolean,
  firstSafeEpoch: number,
): void {
  for (const known of journal.batches.inMemory.values()) {
    const { batch, vote, committed } = known
    if (vote) continue
    // Suppose that signer A voted on this batch, lost its records, and resumed within the epoch.
    // The batch was committed by then, so A did not need its vote back. Now the batch becomes
    // undecided again, and a new vote of A could contradict the lost one (LOSS-32).
    if (committed && !isValid(batch.id) && batch.epoch < firstSafeEpoch) known.isForgotten = true
    known.frozen = viewAfterRollback(known, journal.historyOf(batch), isValid)
  }
}

/**
 * Returns a view that reports the same batches as earlier, but lists the rolled-back ones by id.
 *
 * Suppose that signer A had executed U at height 5 when B arrived, so that its view of B says
 * "everything up to height 5". After the rollback, another batch V may take that height. The same
 * words would then claim that V arrived before B, and leave out U.
 */
function viewAfterRollback(
  { frozen, batch }: KnownBatch,
  history: History,
  isValid: (batchId: Id) => boolean,
): ArrivalView {
  const isUndone = (batchId: Id | undefined) => batchId !== undefined && !isValid(batchId)
  const heights = new Map<string, number>()
  for (const [key, frozenHeight] of frozen.heights) {
    let height = Math.min(frozenHeight, history.heightOf(key))
    while (height > 0 && isUndone(history.batchAt(key, height))) height--
    if (height > 0) heights.set(key, height)
  }
  return { heights, pending: [...idsAbove(frozen, batch.keys, heights, history)].sort() }
}
