/**
 * The limits on what a root signer has accepted and not decided. They bound memory. A node refuses
 * overload much earlier, before it submits anything here (`node/api/admission/waiting-line.ts`).
 */
import type { Manifest } from '../../model/manifest.js'
import { LIMITS } from '../../model/protocol-limits.js'
import type { SubmitResult } from './check-submission.js'
import type { TransactionQueue } from './transaction-queue.js'

/**
 * The maximum number of undecided batches that a signer has in flight, even if the manifest's
 * `window` is larger. This is half of what receivers allow per proposer (root signer). The margin
 * is needed because receivers learn of decisions later than the proposer, and so count more batches
 * as undecided.
 */
const MAX_UNDECIDED = LIMITS.undecidedPerInitiator / 2
const RETRY_AFTER_MS = 1000

/** Returns the maximum number of undecided batches that a signer may have in flight. */
export function windowOf({ window }: Manifest): number {
  return Math.min(window, MAX_UNDECIDED)
}

/** Returns the reply to a new transaction if the queue is full. */
export function refusalIfFull({ waiting, bytes }: TransactionQueue): SubmitResult | undefined {
  if (waiting.length < LIMITS.waitingTransactions && bytes < LIMITS.waitingBytes) return undefined
  const reason = `${waiting.length} transactions of ${bytes} bytes wait here already; try another signer or later`
  return { status: 'busy', reason, afterMs: RETRY_AFTER_MS }
}
