/**
 * Computes a node's executed watermark: a version vector that says which of each signer's batches
 * the node has executed (`model/executed-batches-watermark.ts`).
 */
import { boundsWithout, ExecutedWatermark } from '../../model/executed-batches-watermark.js'
import type { Batch } from '../../model/transaction.js'
import type { Journal } from './journal.js'

/**
 * Returns a version vector (the executed watermark) of the batches that this node has executed.
 * Returns undefined if the node obtained batches of the current epoch from a state sync snapshot,
 * because the snapshot lacks their sequence numbers.
 */
export function computeWatermark(journal: Journal): ExecutedWatermark | undefined {
  const { epoch, n } = journal.manifest
  if (journal.closingReconfiguration !== undefined) return new ExecutedWatermark(epoch + 1)
  if (journal.stateSyncedCount > journal.epochStartPosition) return undefined
  const gaps = Array.from({ length: n }, (_, initiator) => [...journal.sequenceGaps(initiator)])
  for (const { initiator, sequence } of unexecutedNumbers(journal)) gaps[initiator]?.push([sequence, sequence + 1])
  const bounds = gaps.map((own, initiator) => boundsWithout(own, journal.nextSequence(initiator)))
  return new ExecutedWatermark(epoch, bounds)
}

/** Returns the unexecuted batches that were the first to arrive with their sequence numbers. */
export function unexecutedNumbers(journal: Journal): Batch[] {
  const batches = journal.unexecutedBatches().map(({ batch }) => batch)
  return batches.filter(({ id, initiator, sequence }) => journal.bySequence(initiator, sequence) === id)
}
