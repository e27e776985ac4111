/** What a node says about transactions that it may have executed and forgotten (CLIENT-19). */
import type { Id } from '../../../base/bytes.js'
import { MusigError } from '../../../base/errors.js'
import { PRUNED_WARNING, REJECTION_PREFIX, Rejection, type RejectionKind } from '../../../contract/rejection.js'
import type { Transaction } from '../../../core/model/transaction.js'
import { findId, type NodeState } from './response-builders.js'

type History = Pick<NodeState, 'executor' | 'journal'>

/** Returns the error for a rejected transaction, and remembers the rejection for lookups. */
export function recordRejection(
  { executor, journal }: History,
  { txId, reason, kind }: { txId: Id; reason: string; kind: RejectionKind },
  expiry: Transaction['expiry'] = null,
): Rejection {
  // A lookup must not show this one as rejected, or whoever has paid with it would pay again.
  if (expiry !== null && executor.hasDiscardedOutcomes && expiry < journal.epochs.renewedAt)
    return new Rejection('pruned', `${REJECTION_PREFIX}${reason}${PRUNED_WARNING}`)
  executor.waiting.reject(txId, reason)
  return new Rejection(kind, REJECTION_PREFIX + reason)
}

/** Like `findId`, for the id of a transaction. */
export function findTransactionId({ executor }: History, prefix: string, kind = 'transaction'): Id {
  try {
    return findId(executor.idsWithPrefix(prefix), prefix, kind)
  } catch (error) {
    if (!(error instanceof MusigError) || error.code !== 'NOT_FOUND' || !executor.hasDiscardedOutcomes) throw error
    throw new MusigError(
      'NOT_FOUND',
      `${error.message}; if it is old, it may have been executed and pruned, which an archive node would know`,
    )
  }
}
