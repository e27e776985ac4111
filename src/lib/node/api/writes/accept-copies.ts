/**
 * Accepts the copies of transactions whose client waits at another signer, in a cluster with fair
 * order. Every signer gets every transaction, so this path builds no results and tracks no waiters.
 */
import { MusigError } from '../../../base/errors.js'
import { isReconfiguration } from '../../../protocol/model/dependency-keys.js'
import type { Transaction } from '../../../protocol/model/transaction.js'
import type { Reply } from '../../replica/driver.js'
import type { PacedClient, Pacing } from '../admission/pacing.js'
import type { NodeState } from '../reads/response-builders.js'
import type { JsonResponse } from '../route-handlers.js'

/** How long copies wait for their token's share. A client gives up on the request after 5 s. */
const MAX_WAIT_MS = 2500

/**
 * Responds with the indexes of the transactions that this signer does not hold. Throws `BAD_INPUT`
 * if the cluster has the default order or a transaction is a reconfiguration, because every signer
 * that got a copy would propose it.
 */
export async function acceptCopies(
  state: NodeState,
  transactions: readonly Transaction[],
  submit: (transactions: readonly Transaction[]) => Promise<Reply[]>,
  pacing: Pacing,
  client: PacedClient,
): Promise<JsonResponse> {
  if (state.manifest.order !== 'fair')
    throw new MusigError('BAD_INPUT', 'the parameter “copy” needs a cluster with fair order; submit to one signer')
  if (transactions.some(({ deps }) => isReconfiguration(deps)))
    throw new MusigError('BAD_INPUT', 'a reconfiguration cannot be a copy; submit it to one signer')
  const refused: number[] = []
  await pacing.submit(client, transactions, { maxWaitMs: MAX_WAIT_MS, isDetached: true }, async (slice) => {
    const refusals = await slice.refusals
    const replies = (await submit(slice.transactions.filter((_, index) => !refusals.has(index)))).values()
    refused.push(
      ...slice.places.filter((_, index) => refusals.has(index) || 'reason' in (replies.next().value as Reply)),
    )
  })
  refused.sort((a, b) => a - b)
  return { status: 202, document: { refused } }
}
