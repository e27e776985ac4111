/**
 * Checks what a node says that a transaction was (api.md, *What a transaction was*). The id is a
 * digest of these fields, so whatever confirms the id confirms them too.
 */
import type { Id } from '../../base/bytes.js'
import { fromJson } from '../../base/codec.js'
import { MusigError } from '../../base/errors.js'
import { contentOf, type TransactionContent } from '../../protocol/contract/transaction-content.js'
import type { TransactionResult } from '../../protocol/contract/transactions.js'
import { transactionId, unsignedTransactionCodec } from '../../protocol/model/transaction.js'

/**
 * Returns the content in a result, or undefined if it does not belong to the result's id. The
 * fields that follow from the payload are computed here, and not taken from the node.
 */
export function verifyContent(clusterId: Id, claimed: TransactionResult): TransactionContent | undefined {
  const { txId, keys, client, nonce, expiry, payload } = claimed
  try {
    const fields = fromJson(unsignedTransactionCodec, { deps: keys, client, nonce, expiry, payload }, 'result')
    return transactionId(clusterId, { ...fields, signature: null }) === txId ? contentOf(fields) : undefined
  } catch (error) {
    if (error instanceof MusigError) return undefined
    throw error
  }
}
