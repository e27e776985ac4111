/** Watches the execution of a history for the versions of a key, and for a transaction. */
import type { Json } from '../../base/canonical-json.js'
import { MusigError, present } from '../../base/errors.js'
import type { Executor } from '../../node/execution/executor.js'
import type { StartedBatch } from '../../node/execution/started-batch.js'
import { contentOf } from '../../protocol/contract/transaction-content.js'
import type { StoredValue } from '../../protocol/machines/keyed-state-machine.js'
import { isFiring } from '../../protocol/machines/timers.js'
import { isReconfiguration } from '../../protocol/model/dependency-keys.js'
import type { Batch } from '../../protocol/model/transaction.js'
import type { HistoryOptions, HistoryTransaction, KeyVersion, ValidHistory } from './history-verdict.js'

export class Answers {
  /** Whether an answer has a time that is only a lower bound. */
  hasLowerBound = false
  #times: Pick<ValidHistory, 'firstTimeMs' | 'lastTimeMs'> = { firstTimeMs: null, lastTimeMs: null }
  #value: StoredValue
  /** The key's value after each task of a batch. A commit shows only the last one. */
  readonly #written = new WeakMap<StartedBatch, Map<number, StoredValue>>()
  #transaction: HistoryTransaction | null = null
  #error: unknown

  /** The executor must be at the start of `firstEpoch`. */
  constructor(
    private readonly executor: Executor,
    private readonly questions: Pick<HistoryOptions, 'key' | 'txId'>,
    private readonly firstEpoch: number,
    private readonly onVersion: (version: KeyVersion) => void,
  ) {
    const { key, txId } = questions
    executor.queue.onCommit((executed) => this.#noteTime(executed))
    if (txId !== undefined) executor.queue.onCommit((_, __, ___, batch) => this.#findTransaction(txId, batch))
    if (key === undefined) return
    this.#addVersion(firstEpoch === 0 ? 'genesis' : 'base', executor.machine.values?.get(key), () => null)
    executor.queue.onStart = (batch) => this.#watchTasks(key, batch)
    executor.queue.onCommit((_, __, ___, batch) => this.#findVersions(key, batch))
  }

  /** Throws `BAD_INPUT` if a question has no complete answer. */
  result(): Pick<ValidHistory, 'transaction' | 'firstTimeMs' | 'lastTimeMs'> {
    const { key, txId } = this.questions
    if (key !== undefined && !this.executor.machine.values)
      throw new MusigError('BAD_INPUT', 'a whole-state machine has no versions of a key; export its state instead')
    if (this.#error) throw this.#error
    return { ...this.#times, ...(txId !== undefined && { transaction: this.#transaction }) }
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
      this.hasLowerBound ||= this.#transaction.isTimeLowerBound === true
      if (this.#transaction.txId !== txId)
        this.#error ??= new MusigError(
          'BAD_INPUT',
          `both ${this.#transaction.txId} and ${txId} begin with ${prefix}; give more digits`,
        )
    }
  }

  #watchTasks(key: string, batch: StartedBatch): void {
    if (!batch.executed.heights.has(key)) return
    const values = new Map<number, StoredValue>()
    this.#written.set(batch, values)
    batch.onTaskFinished = ({ transaction, position }) => {
      const written = transaction.deps.includes(key) && batch.values?.written(key)
      if (written) values.set(position.index, written.value)
    }
  }

  #findVersions(key: string, batch: StartedBatch): void {
    for (const [index, value] of this.#written.get(batch) ?? []) {
      const isTimer = isFiring(present(batch.executed.batch.transactions[index], 'a task’s transaction'))
      const cause = isTimer && this.executor.runtime.hasTimers ? 'timer' : 'transaction'
      this.#addVersion(cause, value, () => describeTransaction(batch, index))
    }
    if (!batch.reconfiguration) return
    // A reconfiguration changes values without declaring their keys.
    const cause = batch.collectsGarbageBefore === undefined ? 'migration' : 'cleanup'
    this.#addVersion(cause, this.executor.machine.values?.get(key), () => describeTransaction(batch, 0))
  }

  #addVersion(cause: KeyVersion['cause'], value: StoredValue, describe: () => HistoryTransaction | null): void {
    if (value === this.#value || this.#error) return
    this.#value = value
    const transaction = describe()
    const epoch = transaction?.epoch ?? Math.max(0, this.firstEpoch - 1)
    const version = { cause, epoch, ...(value !== undefined && { value: JSON.parse(value) as Json }), transaction }
    this.hasLowerBound ||= transaction?.isTimeLowerBound === true
    try {
      this.onVersion(version)
    } catch (error) {
      // The execution queue would take it for a failure of the application.
      this.#error = error
    }
  }
}

/** Other batches inherit the time of earlier ones, however long ago those were (TIME-7, TIME-8). */
function hasOwnTime({ keys }: Batch): boolean {
  return keys.length > 0 && !isReconfiguration(keys)
}

function describeTransaction({ executed, outcomes }: StartedBatch, index: number): HistoryTransaction {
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
