/** What a node says about transactions that it may have executed and forgotten (CLIENT-19). */

import type { Id } from '../../../base/bytes.js'
import { type ExpiryDetail, MusigError } from '../../../base/errors.js'
import { Rejection } from '../../../protocol/contract/rejection.js'
import type { Transaction } from '../../../protocol/model/transaction.js'
import type { RecentRejection } from '../../execution/pending-transactions.js'
import { findId, type NodeState } from './response-builders.js'

type History = Pick<NodeState, 'executor' | 'journal'>

/** Returns the error for a rejected transaction, and remembers the rejection for lookups. */
export function recordRejection(
  { executor, journal }: History,
  { txId, reason, detail }: { txId: Id; reason: string; detail?: ExpiryDetail },
  expiry: Transaction['expiry'] = null,
): Rejection {
  // A lookup must not show this one as rejected, or whoever has paid with it would pay again.
  if (expiry !== null && executor.hasDiscardedOutcomes && expiry < journal.epochs.renewedAt)
    return new Rejection('pruned', reason, { detail })
  executor.waiting.reject(txId, reason, detail)
  return rejectionFor({ reason, detail })
}

export function rejectionFor({ reason, detail }: RecentRejection): Rejection {
  return new Rejection(detail ? 'expiry' : 'invalid', reason, { detail })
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
