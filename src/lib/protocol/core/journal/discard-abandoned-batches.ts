/** Frees the batches that were left unexecuted when their epoch ended. */

import type { Id } from '../../../base/bytes.js'
import { present } from '../../../base/errors.js'
import { decodeReconfiguration } from '../../model/reconfiguration.js'
import type { Transaction } from '../../model/transaction.js'
import type { JournalState } from './journal-state.js'

/**
 * Discards the abandoned batches of garbage-collected epochs, which no signer needs any more. A
 * batch is kept if it has a transaction that is neither executed nor expired, because that
 * transaction may be proposed again. Returns the first epoch that is not garbage-collected.
 */
export function discardAbandonedBatches(journal: JournalState): number {
  const renewal = journal.epochs.reconfigurations.findLast(
    ({ batchId }) => journal.logs.positionOf(batchId) === undefined,
  )
  const epoch = renewal ? decodeReconfiguration(renewal.transaction).epoch : 0
  const isOver = ({ expiry }: Transaction, txId: Id) =>
    journal.hasExecuted(txId) ||
    (expiry === null ? journal.manifest.retentionSeconds !== undefined : expiry < journal.epochs.renewedAt)
  for (const { batch } of journal.abandonedBatches())
    if (
      batch.epoch < epoch &&
      batch.transactions.every((transaction, i) => isOver(transaction, present(batch.txIds[i], 'a transaction id')))
    )
      journal.batches.inMemory.delete(batch.id)
  return epoch
}
