/** Executes batches on a synchronous runtime without the queue, as a reference for tests. */
import * as assert from 'uvu/assert'
import type { Executor } from '../../../src/lib/node/execution/executor.js'
import { StartedBatch } from '../../../src/lib/node/execution/started-batch.js'
import type { Outcome } from '../../../src/lib/node/execution/transaction-outcomes.js'
import type { ExecutedBatch } from '../../../src/lib/protocol/core/events-and-effects.js'

/** Without `now`, the batch counts as replayed. */
export function executeNow(executor: Executor, executed: ExecutedBatch, now?: number): Outcome[] {
  const started = new StartedBatch(executed, executor.executedBatches, now === undefined)
  executor.prepare(started)
  executor.runtime.start(started)
  assert.ok(started.isComplete)
  executor.runtime.commit(started)
  return executor.commit(started, now ?? 0)
}
