/** What a node does around its execution queue: at startup, while it runs, and at a stop. */
import type { Logger } from 'pino'
import type { ExecutionQueue } from '../../execution/execution-queue.js'
import type { Executor } from '../../execution/executor.js'
import { describeHalt } from '../../execution/halt.js'
import { restoreProgressLogger } from '../../replica/checkpoints/restore-progress.js'
import type { Metrics } from './metrics.js'

/** The maximum number of transaction ids in one log line. */
const LOGGED_IDS = 32
/** How long a clean stop waits for the execution of ordered batches, in milliseconds. */
const STOP_GRACE_MS = 2_000
/** How often a replay checks whether to log its progress, in milliseconds. */
const PROGRESS_CHECK_MS = 250

/** Records each halt in the log, and each batch that is not replayed in the metrics and the log. */
export function reportCommits({ queue }: Executor, metrics: Metrics, log: Logger): void {
  logHalts(queue, log)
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

function logHalts(queue: ExecutionQueue, log: Logger): void {
  let logged: string | undefined
  const follow = () => {
    const description = queue.isHalted ? describeHalt(queue.halt) : undefined
    if (description === logged) return
    logged = description
    if (description === undefined) log.info('execution resumes')
    else log.error({ txIds: queue.halt.fatal.slice(0, LOGGED_IDS).map(({ txId }) => txId) }, description)
  }
  queue.onProgress(follow)
  follow()
}

/**
 * Resolves when the replayed batches are committed, so that a node never serves an older state than
 * before its restart. It also resolves if execution halts, because a halted node must stay up, and
 * if a peer was stopped while it rebuilt its log, because the peer must then fetch batches again.
 */
export async function finishReplay({ queue }: Executor, log: Logger): Promise<void> {
  const logProgress = restoreProgressLogger(log, () => ({ remaining: queue.lag }))
  const timer = setInterval(logProgress, PROGRESS_CHECK_MS)
  await queue.until(() => queue.lag === 0 || queue.isHalted || queue.awaitsJournal)
  clearInterval(timer)
}

/** Gives the ordered batches a short time to commit, and then stops the queue. */
export async function finishExecution({ queue }: Executor): Promise<void> {
  await queue.settle(STOP_GRACE_MS)
  queue.stop()
}
