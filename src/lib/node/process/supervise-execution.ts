/** What signers and peers do around their execution queue: at startup, at each commit and at a stop. */
import type { Logger } from 'pino'
import type { Executor } from '../execution/executor.js'
import { restoreProgressLogger } from '../store/report-progress-during-restore.js'
import type { Metrics } from './metrics.js'

/** The maximum number of transaction ids in one log line. */
const LOGGED_IDS = 32
/** How long a clean stop waits for the execution of ordered batches, in milliseconds. */
const STOP_GRACE_MS = 2_000

/** Records each committed batch in the metrics and the log, unless the batch is replayed. */
export function reportCommits({ queue }: Executor, metrics: Metrics, log: Logger): void {
  queue.onCommit((executed, outcomes, isReplay) => {
    if (isReplay) return
    const { batch, certificate } = executed
    const { txIds } = batch
    metrics.executed(executed, outcomes)
    log.info(
      { batchId: batch.id, txIds: txIds.slice(0, LOGGED_IDS), transactions: txIds.length, path: certificate.type },
      'executed',
    )
  })
}

/**
 * Resolves when the replayed batches are committed, so that a node never serves an older state than
 * before its restart. It also resolves if execution halts, because a halted node must stay up.
 */
export async function finishReplay({ queue }: Executor, log: Logger): Promise<void> {
  const logProgress = restoreProgressLogger(log)
  const unsubscribe = queue.onCommit(() => logProgress())
  await queue.settle()
  unsubscribe()
}

/** Gives the ordered batches a short time to commit, and then stops the queue. */
export async function finishExecution({ queue }: Executor): Promise<void> {
  await queue.settle(STOP_GRACE_MS)
  queue.stop()
}
