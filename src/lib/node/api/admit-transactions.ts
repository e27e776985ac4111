/**
 * Decides which transactions of a client may go to the protocol core. A signer refuses new
 * transactions while its execution is halted or lags too far, and those that the application's
 * `check` rejects. Reconfigurations always pass, because they may be what ends a halt.
 */
import type { Id } from '../../base/bytes.js'
import { MusigError } from '../../base/errors.js'
import { isReconfiguration } from '../../core/model/dependency-keys.js'
import type { Transaction } from '../../core/model/transaction.js'
import type { NodeState } from './response-builders.js'

/** How long a client should wait before it retries at a signer that lags, in milliseconds. */
const RETRY_AFTER_MS = 250

/** Returns the errors of the refused transactions, by their indexes. */
export async function refusalsOf(
  { executor, journal }: Pick<NodeState, 'executor' | 'journal'>,
  transactions: readonly Transaction[],
  txIds: readonly Id[],
): Promise<Map<number, MusigError>> {
  const { queue, runtime, waiting } = executor
  const refusals = new Map<number, MusigError>()
  const indexes = [...transactions.keys()].filter((index) => !isReconfiguration(transactions[index]?.deps ?? []))
  const refuse = (index: number, error: MusigError) => {
    const txId = txIds[index] ?? ''
    // A transaction that is queued or in a batch may be executed, so its client needs the result.
    const isKnown = journal.hasExecuted(txId) || waiting.batchOf(txId) !== undefined
    if (!isKnown) refusals.set(index, error)
    return !isKnown
  }
  if (queue.isFull) {
    const message = `this signer cannot accept more transactions at the moment: its state machine is ${queue.lag} batches behind the order`
    const error = new MusigError('BUSY', message, { afterMs: RETRY_AFTER_MS })
    for (const index of indexes) refuse(index, error)
    return refusals
  }
  const reasons = await runtime.check(indexes.map((index) => transactions[index] as Transaction))
  reasons.forEach((reason, at) => {
    const index = indexes[at] ?? 0
    if (reason !== undefined && refuse(index, new MusigError('REJECTED', `the transaction was rejected: ${reason}`)))
      waiting.reject(txIds[index] ?? '', reason)
  })
  return refusals
}
