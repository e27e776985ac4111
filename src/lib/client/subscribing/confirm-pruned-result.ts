/**
 * Confirms a result that an archive node sends to a subscriber after the other signers have pruned
 * its batch. They can neither prove nor stream such a batch, but they still have its receipts.
 */
import { canonicalJson, type Json } from '../../base/canonical-json.js'
import { MusigError } from '../../base/errors.js'
import type { TransactionResult } from '../../protocol/contract/transactions.js'
import { DEFAULT_TIMEOUT_MS } from '../client-options.js'
import type { Endpoint } from '../connections/endpoints.js'
import { readMajorityValue } from '../reading/majority-read.js'
import type { Verification } from '../verifying/verify-results.js'
import { keysOf, type StreamedResult } from './subscription-messages.js'

/** Whether enough signers report the same result. */
export async function confirmPrunedResult({ nodes, verifier }: Verification, result: StreamedResult): Promise<boolean> {
  // A node that has pruned the batch reports the heights of all keys of the batch. Only `keys`,
  // which comes with the payload and is covered by the id, shows those of the transaction.
  const { keys, position: claimed } = result
  if (keys?.length !== keysOf(result).length || !keys.every((key) => Object.hasOwn(claimed, key))) return false
  const replyOf = ({ batchId, index, position, receipt }: TransactionResult) =>
    canonicalJson((keys.length === 0 ? [receipt] : [batchId, index, keys.map((key) => position[key]), receipt]) as Json)
  const readFrom = async (endpoint: Endpoint, timeoutMs: number) => {
    const path = `/api/transactions/${result.txId}?brief`
    return replyOf((await nodes.request({ method: 'GET', path, timeoutMs, order: [endpoint] })) as TransactionResult)
  }
  const [signers, { needed }] = [verifier.signers.list(), verifier.replies()]
  try {
    return (await readMajorityValue(signers, readFrom, DEFAULT_TIMEOUT_MS, { needed })) === replyOf(result)
  } catch (error) {
    if (error instanceof MusigError) return false
    throw error
  }
}
