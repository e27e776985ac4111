/**
 * Accepts the copies of transactions whose client waits at another signer, in a cluster with fair
 * order. Every signer gets every transaction, so this path builds no results and tracks no waiters.
 */
import { MusigError } from '../../base/errors.js'
import { isReconfiguration } from '../../core/model/dependency-keys.js'
import { type Transaction, transactionId } from '../../core/model/transaction.js'
import type { Reply } from '../../replica/driver.js'
import { refusalsOf } from './admit-transactions.js'
import type { NodeState } from './response-builders.js'
import type { JsonResponse } from './route-handlers.js'
import type { User } from './users/user.js'

/**
 * Responds with the indexes of the transactions that this signer does not hold. Throws `BAD_INPUT`
 * if the cluster has the default order or a transaction is a reconfiguration, because every signer
 * that got a copy would propose it.
 */
export async function acceptCopies(
  state: NodeState,
  transactions: readonly Transaction[],
  submit: (transactions: readonly Transaction[]) => Promise<Reply[]>,
  signal: AbortSignal,
  user?: User,
): Promise<JsonResponse> {
  const { clusterId, order } = state.manifest
  if (order !== 'fair')
    throw new MusigError('BAD_INPUT', 'the parameter “copy” needs a cluster with fair order; submit to one signer')
  if (transactions.some(({ deps }) => isReconfiguration(deps)))
    throw new MusigError('BAD_INPUT', 'a reconfiguration cannot be a copy; submit it to one signer')
  const txIds = transactions.map((transaction) => transactionId(clusterId, transaction))
  const refusals = await refusalsOf(state, transactions, txIds, signal, user)
  const admitted = refusals.size === 0 ? transactions : transactions.filter((_, index) => !refusals.has(index))
  const replies = (await submit(admitted)).values()
  const refused = [...txIds.keys()].filter(
    (index) => refusals.has(index) || 'reason' in (replies.next().value as Reply),
  )
  return { status: 202, document: { refused } }
}
