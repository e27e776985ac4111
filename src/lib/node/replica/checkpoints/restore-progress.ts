/**
 * Logs progress while a process restores its store at startup. With millions of transactions this
 * can take minutes on a busy host, and operators must see that the process is still working.
 * `cluster up` recognizes these log lines by their text.
 */

import type { KeyLogs } from '../../../protocol/core/ordering/dependency-key-logs.js'
import type { Executor } from '../../execution/executor.js'

export const RESTORING = 'restoring the execution history from the store'
const EVERY_MS = 2_000

type Log = { info(fields: object, message: string): void }

/**
 * Returns a function to call for each restored batch, which logs the progress every two seconds.
 * `fields` builds the log fields from the number of calls so far.
 */
export function restoreProgressLogger(
  log: Log,
  fields = (calls: number): object => ({ batches: calls }),
  now = () => performance.now(),
): () => void {
  let calls = 0
  let loggedAt = now()
  return () => {
    calls++
    if (now() - loggedAt < EVERY_MS) return
    loggedAt = now()
    log.info(fields(calls), RESTORING)
  }
}

/**
 * At startup, computes the missing hashes of each dependency key's log, and reports the progress.
 * Otherwise the first request for a hash would compute them all, and the process would be
 * unresponsive meanwhile.
 */
export function restoreHeads(logs: KeyLogs, log: Log): void {
  const all = logs.unhashed
  const restored = restoreProgressLogger(log, () => ({ heads: all - logs.unhashed }))
  logs.hash(() => {
    restored()
    return false
  })
}

/** What a starting node has yet to execute. */
export interface ReplayProgress {
  /** The number of batches. */
  remaining: number
  /** The transactions without receipts in those that have started. One batch can take minutes. */
  transactions: number
}

export function describeReplay({ remaining, transactions }: ReplayProgress): string {
  return `is executing what was ordered before its restart (batches left: ${remaining}, transactions left: at least ${transactions})`
}

function progressOf({ queue, executedBatches }: Executor): ReplayProgress {
  let transactions = 0
  for (let at = executedBatches; at < queue.startedBatches; at++) transactions += queue.startedAt(at)?.missing ?? 0
  return { remaining: queue.lag, transactions }
}

/**
 * Resolves when the replayed batches are committed, so that a node never serves an older state than
 * before its restart. It also resolves if execution halts, because a halted node must stay up, and
 * if a peer was stopped while it rebuilt its log, because the peer must then fetch batches again.
 */
export async function finishReplay(
  executor: Executor,
  log: Log,
  onProgress?: (progress: ReplayProgress) => void,
): Promise<void> {
  const { queue } = executor
  const timer = setInterval(() => {
    const progress = progressOf(executor)
    log.info(progress, RESTORING)
    onProgress?.(progress)
  }, EVERY_MS)
  await queue.until(() => queue.lag === 0 || queue.isHalted || queue.awaitsJournal)
  clearInterval(timer)
}
