/** The set of batches that a journal has executed (`model/reached.ts`). */
import { Reached } from '../model/reached.js'
import type { Journal } from './journal.js'

/** Sequence numbers of a signer that are checked one by one. Earlier gaps never close. */
const LOOKED_AT = 1024

/**
 * The executed batches of a journal. Undefined if it began from another signer's snapshot, which
 * does not say which batches of the present epoch it contains.
 */
export function reachedIn(journal: Journal): Reached | undefined {
  const { epoch, n } = journal.manifest
  if (journal.end !== undefined) return new Reached(epoch + 1)
  if (journal.told > journal.beforeEpoch) return undefined
  const isIn = (initiator: number, sequence: number) => {
    const batchId = journal.bySequence(initiator, sequence)
    // Pruned batches have no sequence number any more.
    return batchId === undefined ? journal.pruned > journal.beforeEpoch : journal.isExecuted(batchId)
  }
  const bounds = Array.from({ length: n }, (_, initiator) => {
    const next = journal.nextSequence(initiator)
    const own: number[] = []
    for (let sequence = Math.max(0, next - LOOKED_AT); sequence < next; sequence++)
      if (isIn(initiator, sequence) !== (own.length % 2 === 0)) own.push(sequence)
    return own.length % 2 === 0 ? [...own, next] : own
  })
  return new Reached(epoch, bounds)
}
