/**
 * Applies an ordered batch to the state machine of a signer or peer, and records it in the metrics
 * and the log.
 */
import { performance } from 'node:perf_hooks'
import type { Logger } from 'pino'
import type { ExecutedBatch } from '../../core/events-and-effects.js'
import type { Executor } from '../execution/executor.js'
import type { Outcome } from '../execution/transaction-outcomes.js'
import type { Metrics } from './metrics.js'

/** The maximum number of transaction ids in one log line. */
const LOGGED_IDS = 32

/**
 * Applies a batch. Returns the outcomes of its transactions, except those that an earlier batch has
 * already executed.
 */
export function applyBatch(
  { executor, metrics, log }: { executor: Executor; metrics: Metrics; log: Logger },
  executed: ExecutedBatch,
): Outcome[] {
  const { batch, certificate } = executed
  const { txIds } = batch
  const outcomes = executor.execute(executed, performance.now())
  metrics.executed(executed, outcomes)
  log.info(
    { batchId: batch.id, txIds: txIds.slice(0, LOGGED_IDS), transactions: txIds.length, path: certificate.type },
    'executed',
  )
  return outcomes
}
