/**
 * The limits on what a root signer has accepted and not proposed. They bound memory. A node refuses
 * overload much earlier, before it submits anything here (`node/api/admission/waiting-line.ts`).
 */
import { LIMITS } from '../../model/protocol-limits.js'
import type { SubmitResult } from './check-submission.js'
import type { TransactionQueue } from './transaction-queue.js'

const RETRY_AFTER_MS = 1000

/** Returns the reply to a new transaction if the queue is full. */
export function refusalIfFull({ waiting, bytes }: TransactionQueue): SubmitResult | undefined {
  if (waiting.length < LIMITS.waitingTransactions && bytes < LIMITS.waitingBytes) return undefined
  const reason = `${waiting.length} transactions of ${bytes} bytes wait here already; try another signer or later`
  return { status: 'busy', reason, afterMs: RETRY_AFTER_MS }
}
