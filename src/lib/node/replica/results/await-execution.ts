/** Decides how long a proof waits for the other transactions of its batch (api.md, *Proofs*). */
import type { ExecutionQueue } from '../../execution/execution-queue.js'
import { Pace } from '../../execution/pace.js'

/** How long a proof waits for slow transactions, in milliseconds. */
const SLOW_BATCH_MS = 250
/** How long a proof waits for ordinary transactions, in milliseconds. */
const LONG_BATCH_MS = 2_000

/**
 * Resolves with whether `isExecuted` came true in time. `countUnfinished` returns the number of
 * transactions that are still awaited.
 *
 * A client that gets a receipt without a proof submits the transaction to other signers to compare
 * their receipts. That is worthwhile beside a slow transaction. If it happened for every large batch
 * of a busy node, it would add to the load, and scatter the clients over many small batches.
 */
export async function awaitExecution(
  queue: Pick<ExecutionQueue, 'clock' | 'until'>,
  isExecuted: () => boolean,
  countUnfinished: () => number,
): Promise<boolean> {
  const { clock } = queue
  const pace = new Pace(SLOW_BATCH_MS)
  const deadline = clock.now() + LONG_BATCH_MS
  while (!isExecuted()) {
    const [since, unfinished] = [clock.now(), countUnfinished()]
    const limitMs = Math.min(pace.leftMs, deadline - since)
    const hasAdvanced = () => countUnfinished() < unfinished || isExecuted()
    if (limitMs <= 0 || !(await queue.until(hasAdvanced, limitMs))) return false
    pace.record(clock.now() - since, unfinished - countUnfinished())
  }
  return true
}
