/**
 * Nodes may execute a transaction without keys in different batches, so its receipt must not depend
 * on anything that its id does not cover (EXEC-16).
 */

import type { Transaction } from '../model/transaction.js'
import type { Position } from './state-machine.js'

/** Returns what a state machine may see of a transaction and its position. */
export function hideBatchIfKeyless(transaction: Transaction, position: Position): [Transaction, Position] {
  if (transaction.deps.length > 0) return [transaction, position]
  const { txId, timeMs } = position
  const signature = transaction.signature && new Uint8Array(transaction.signature.length)
  const hidden = { txId, batchId: '0'.repeat(txId.length), index: 0, heights: new Map() }
  return [{ ...transaction, signature }, timeMs === undefined ? hidden : { ...hidden, timeMs: 0 }]
}
