/** Watches the execution of a history for its dates, and for a transaction. */
import { MusigError, present } from '../../base/errors.js'
import type { Executor } from '../../node/execution/executor.js'
import type { StartedBatch } from '../../node/execution/started-batch.js'
import { contentOf } from '../../protocol/contract/transaction-content.js'
import { isReconfiguration } from '../../protocol/model/dependency-keys.js'
import type { Batch } from '../../protocol/model/transaction.js'
import type { HistoryTransaction, ValidHistory } from './history-verdict.js'

export class Answers {
  #times: Pick<ValidHistory, 'firstTimeMs' | 'lastTimeMs'> = { firstTimeMs: null, lastTimeMs: null }
  #transaction: HistoryTransaction | null = null
  #error: unknown

  constructor(
    { queue }: Executor,
    private readonly txId: string | undefined,
  ) {
    queue.onCommit((executed) => this.#noteTime(executed))
    if (txId !== undefined) queue.onCommit((_, __, ___, batch) => this.#findTransaction(txId, batch))
  }

  /** Throws `BAD_INPUT` if several transactions match. */
  result(): Pick<ValidHistory, 'transaction' | 'firstTimeMs' | 'lastTimeMs'> {
    if (this.#error) throw this.#error
    return { ...this.#times, ...(this.txId !== undefined && { transaction: this.#transaction }) }
  }

  #noteTime({ batch, timeMs = 1000 * batch.time, value }: StartedBatch['executed']): void {
    if (!hasOwnTime(batch) || value.untimely) return
    const { firstTimeMs, lastTimeMs } = this.#times
    this.#times = {
      firstTimeMs: Math.min(timeMs, firstTimeMs ?? timeMs),
      lastTimeMs: Math.max(timeMs, lastTimeMs ?? 0),
    }
  }

  #findTransaction(prefix: string, batch: StartedBatch): void {
    for (const [index, txId] of batch.executed.batch.txIds.entries()) {
      if (!txId.startsWith(prefix) || !batch.outcomes[index]) continue
      this.#transaction ??= describeTransaction(batch, index)
      if (this.#transaction.txId !== txId)
        this.#error ??= new MusigError(
          'BAD_INPUT',
          `both ${this.#transaction.txId} and ${txId} begin with ${prefix}; give more digits`,
        )
    }
  }
}

/** Other batches inherit the time of earlier ones, however long ago those were (TIME-7, TIME-8). */
function hasOwnTime({ keys }: Batch): boolean {
  return keys.length > 0 && !isReconfiguration(keys)
}

export function describeTransaction({ executed, outcomes }: StartedBatch, index: number): HistoryTransaction {
  const { batch, timesMs, timeMs } = executed
  // A reconfiguration with an expiry can take effect without a receipt (EPOCH-59).
  const receipt = outcomes[index]?.receipt ?? { ok: true }
  return {
    txId: present(batch.txIds[index], 'the id of a transaction'),
    epoch: batch.epoch,
    batchId: batch.id,
    // The execution time is 0 until the cluster's first batch with keys.
    timeMs: (timesMs?.[index] ?? timeMs) || 1000 * batch.time,
    ...(timeMs && !hasOwnTime(batch) ? { isTimeLowerBound: true } : {}),
    ...contentOf(present(batch.transactions[index], 'a transaction')),
    receipt: JSON.parse(JSON.stringify(receipt)),
  }
}
