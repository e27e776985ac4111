/**
 * A batch between its start and its commit. It divides the batch into the tasks for the runtime and
 * the transactions that the node answers itself, and collects the outcomes of both.
 */
import { type Id, shorten } from '../../base/bytes.js'
import { invariant } from '../../base/errors.js'
import type { FatalTransaction } from '../../protocol/contract/machine-status.js'
import type { OrderedBatch } from '../../protocol/core/ordered-batch.js'
import { type Receipt, withTimeMs } from '../../protocol/machines/state-machine.js'
import { isReconfiguration } from '../../protocol/model/dependency-keys.js'
import { decodeReconfiguration } from '../../protocol/model/reconfiguration.js'
import type { BatchTasks, BatchValues, Task } from './machine-runtime.js'
import type { Outcome } from './transaction-outcomes.js'

const MAX_REASON_CHARACTERS = 1000

export class StartedBatch implements BatchTasks {
  readonly batchId: Id
  readonly tasks: Task[] = []
  readonly expired: Id[] = []
  readonly reconfiguration?: Task
  readonly collectsGarbageBefore?: number
  values?: BatchValues
  /** Called while `values` shows the task's writes, and none of a later task on its keys. */
  onTaskFinished: ((task: Task) => void) | undefined
  /** The outcomes so far, by index. A duplicate or untimely transaction never gets one. */
  readonly outcomes: (Outcome | undefined)[]
  /** The state digests that the runtime reported, by the index of the transaction. */
  readonly digests: (Id | undefined)[] = []
  /** The transactions that are fatal and not yet repaired, by their indexes. */
  readonly fatal = new Map<number, FatalTransaction>()
  /** Why the runtime cannot execute this batch at the moment. */
  blocked: string | undefined
  /** The indexes of the outcomes that `takeNewOutcomes` has not returned yet. */
  #newOutcomes: number[] = []
  #missing = 0

  /** `onChange` is called whenever the runtime reports something about the batch. */
  constructor(
    readonly executed: OrderedBatch,
    readonly number: number,
    readonly isReplay: boolean,
    private readonly onChange: (batch: StartedBatch) => void = () => {},
  ) {
    const { batch, heights, skipped, timesMs, restartHeight } = executed
    const { id: batchId, transactions, txIds } = batch
    this.batchId = batchId
    this.outcomes = new Array(transactions.length).fill(undefined)
    for (let index = 0; index < transactions.length; index++) {
      const transaction = transactions[index] as Task['transaction']
      const timeMs = timesMs?.[index] ?? executed.timeMs
      const time = timeMs === undefined ? batch.time : Math.floor(timeMs / 1000)
      const position = withTimeMs({ batchId, index, heights, txId: txIds[index] ?? '', time }, timeMs)
      const task = { transaction, position }
      const skip = skipped.get(index)
      if (skip === 'expired') {
        this.expired.push(position.txId)
        this.#record(task, { ok: false, reason: 'expired before its place in the order' })
      }
      if (isReconfiguration(transaction.deps)) {
        const { epoch, step } = decodeReconfiguration(transaction)
        this.reconfiguration = task
        if (restartHeight !== undefined && step.type === 'renew') this.collectsGarbageBefore = step.time
        if (!skip) this.#record(task, { ok: true, result: { epoch } })
      } else if (!skip) this.tasks.push(task)
    }
    this.#missing = this.tasks.length
  }

  /** The number of receipts and deferrals for which the commit waits. */
  get missing(): number {
    return this.#missing
  }

  /** Whether nothing but the earlier batches keeps this batch from committing. */
  get isComplete(): boolean {
    return this.#missing === 0
  }

  /** Whether all tasks have their receipts, or with `key`, all tasks that declare that key. */
  hasReceipts(key?: string): boolean {
    const isFinished = ({ transaction, position }: Task) =>
      this.outcomes[position.index] !== undefined || (key !== undefined && !transaction.deps.includes(key))
    return this.isComplete || this.tasks.every(isFinished)
  }

  onReceipt(task: Task, receipt: Receipt, digest?: Id): void {
    const { index } = task.position
    invariant(this.outcomes[index] === undefined, 'a task gets only one receipt')
    this.#record(task, receipt)
    this.onTaskFinished?.(task)
    if (digest !== undefined) this.digests[index] = digest
    if (this.fatal.size > 0) this.fatal.delete(index)
    this.#missing--
    this.onChange(this)
  }

  onFatal({ position: { index, txId } }: Task, text: string, detail?: FatalTransaction['detail']): void {
    const reason = shorten(text.replace(/\p{Cc}+/gu, ' '), MAX_REASON_CHARACTERS)
    this.fatal.set(index, { txId, reason, ...(detail && { detail }) })
    this.onChange(this)
  }

  onBlocked(reason: string | undefined): void {
    this.blocked = reason
    this.onChange(this)
  }

  defer(): () => void {
    let isDone = false
    this.#missing++
    return () => {
      if (isDone) return
      isDone = true
      this.#missing--
      this.blocked = undefined
      if (this.reconfiguration) this.fatal.delete(this.reconfiguration.position.index)
      this.onChange(this)
    }
  }

  /** Returns the outcomes that were recorded since the last call, with their transaction ids. */
  takeNewOutcomes(): [Id, Outcome][] {
    const { txIds } = this.executed.batch
    const taken = this.#newOutcomes.map((index): [Id, Outcome] => [txIds[index] ?? '', this.outcomes[index] as Outcome])
    this.#newOutcomes = []
    return taken
  }

  #record({ transaction, position: { index } }: Task, receipt: Receipt): void {
    const outcome: Outcome = { batchId: this.batchId, index, receipt }
    if (transaction.deps.length === 0) outcome.isKeyless = true
    this.outcomes[index] = outcome
    this.#newOutcomes.push(index)
  }
}
