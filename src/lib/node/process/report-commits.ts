/** Reports the progress of execution to the log and the metrics. */
import type { Logger } from 'pino'
import type { ExecutionQueue } from '../execution/execution-queue.js'
import type { Executor } from '../execution/executor.js'
import { describeHalt } from '../execution/halt.js'
import type { Metrics } from './metrics.js'

/** The maximum number of transaction ids in one log line. */
const LOGGED_IDS = 32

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
