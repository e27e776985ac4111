/** Tells which epochs a replica has finished with, and where their batches are in its log. */
import type { Journal } from '../../../protocol/core/journal/journal.js'
import type { Manifest } from '../../../protocol/model/manifest.js'
import type { Executor } from '../../execution/executor.js'

/** The part of a replica from which its history is read. */
export interface HistorySource {
  readonly journal: Journal
  readonly executor: Executor
  readonly role: { readonly isLogVerified: boolean }
  readonly laterEpoch: Manifest | undefined
}

/**
 * Returns the number of batches before an epoch that has begun. For a garbage-collected epoch, it
 * returns the number of garbage-collected batches.
 */
export function startOf({ epochs, logs }: Journal, epoch: number): number {
  return epoch === 0 ? 0 : logs.countThrough(epochs.endOf(epoch - 1) ?? '')
}

/** Whether a batch of an epoch that has begun is pruned, or came from a snapshot. */
export function isPruned(journal: Journal, epoch: number): boolean {
  if (startOf(journal, epoch) < journal.pruned) return true
  return epoch < journal.manifest.epoch && startOf(journal, epoch + 1) <= journal.pruned
}

/**
 * Whether the replica has executed an epoch, and will not take it back. With the guard, a signer
 * can still roll back until the conditions of PRUNE-14 hold, but a written file cannot change.
 */
export function isClosed({ journal, executor, role, laterEpoch }: HistorySource, epoch: number): boolean {
  if (epoch >= journal.manifest.epoch) return false
  const end = startOf(journal, epoch + 1)
  if (journal.manifest.deltaMs === 0) return executor.executedBatches >= end
  return executor.executedBatches > end && role.isLogVerified && !laterEpoch
}

/** Whether the replica can write the file of an epoch now. */
export function isHeld(source: HistorySource, epoch: number): boolean {
  return isClosed(source, epoch) && !isPruned(source.journal, epoch)
}
