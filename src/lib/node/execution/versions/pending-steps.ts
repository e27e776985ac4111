/**
 * The upgrades and repairs that a node has ordered and not yet committed, and what they imply for
 * the transactions before them (protocol/upgrades.md, *Execution*).
 */
import type { Id } from '../../../base/bytes.js'
import { decodeReconfiguration } from '../../../protocol/model/reconfiguration.js'
import { isMachineStep } from '../../../protocol/model/state-machine-steps.js'
import type { BatchTasks, Task } from '../machine-runtime.js'

/** An ordered upgrade or repair. */
export interface PendingStep {
  readonly type: 'upgrade' | 'repair'
  readonly machine: string
  /** The transactions that a repair lists, except those that have a receipt from a later batch. */
  transactions: readonly Id[]
  readonly task: Task
  /** The number of batches before the step's batch. */
  readonly number: number
  /** The step's batch, once the queue has started it. */
  batch?: BatchTasks
  /** A listed step that was in the value store when this repair was ordered during a replay. */
  listedStored?: Id | undefined
  /** The latest failure to take effect. `source` is this step, or a repair that lists it. */
  failure?: { source: PendingStep; reason: string }
}

export class PendingSteps {
  readonly #steps: PendingStep[] = []
  /** For each listed transaction, the last of `repairs` that lists it. */
  readonly #repairOf = new Map<Id, PendingStep>()
  #repairs: PendingStep[] = []
  #running = -1
  readonly #committed: Set<Id>

  /** `earlier` are the transactions of the steps that the node's checkpoint covers. */
  constructor(earlier: readonly Id[]) {
    this.#committed = new Set(earlier)
  }

  /** The batch number of the step whose file runs, or −1 if the node started with that file. */
  get running(): number {
    return this.#running
  }

  /**
   * Adds the next ordered reconfiguration, if it is an upgrade or a repair, and returns it then.
   */
  add(task: Task, number: number): PendingStep | undefined {
    this.onAnswered([task.position.txId], number)
    const { step } = decodeReconfiguration(task.transaction)
    if (!isMachineStep(step)) return undefined
    this.#steps.push({ transactions: [], ...step, task, number })
    this.#index()
    return this.#steps.at(-1)
  }

  /**
   * Notes receipts that do not wait for the steps before their batch. Only a node that lags has them
   * when it reaches a repair, so they must not count under UPGRADE-15.
   */
  onAnswered(txIds: readonly Id[], number: number): void {
    for (const step of this.#steps)
      if (step.number < number) step.transactions = step.transactions.filter((txId) => !txIds.includes(txId))
  }

  /** Notes that the file of a step runs. Earlier steps that have not taken effect are void. */
  onApplied(step: PendingStep): void {
    this.#running = step.number
    this.#index()
  }

  onCommitted(number: number): void {
    const step = this.#steps[0]?.number === number ? this.#steps.shift() : undefined
    if (step) this.#committed.add(step.task.position.txId)
  }

  /** A step with an expiry may have no receipt that shows this (EPOCH-59). */
  isCommitted(txId: Id): boolean {
    return this.#committed.has(txId)
  }

  at(number: number): PendingStep | undefined {
    return this.#steps.find((step) => step.number === number)
  }

  withId(txId: Id): PendingStep | undefined {
    return this.#steps.find(({ task }) => task.position.txId === txId)
  }

  /** Returns the repair on whose file a listed transaction will run. */
  repairOf(txId: Id): PendingStep | undefined {
    return this.#repairOf.get(txId)
  }

  get size(): number {
    return this.#steps.length
  }

  /** The repairs that are not void and have yet to take effect, in order. */
  get repairs(): readonly PendingStep[] {
    return this.#repairs
  }

  /** Whether a repair that has yet to be passed lists one of these tasks, even if it is void. */
  listsAnyOf(tasks: readonly Task[]): boolean {
    const listed = new Set(this.#steps.flatMap((step) => (step.number > this.#running ? step.transactions : [])))
    return tasks.some(({ position }) => listed.has(position.txId))
  }

  /** Returns the step whose file takes effect in place of a step: the step itself, or a repair. */
  sourceOf(step: PendingStep): PendingStep {
    return (step.type === 'upgrade' ? this.repairOf(step.task.position.txId) : this.#repairs[0]) ?? step
  }

  /** Goes from the last step to the first, because a repair can make earlier ones void. */
  #index(): void {
    this.#repairs = []
    this.#repairOf.clear()
    let voidFrom = Number.POSITIVE_INFINITY
    for (const step of this.#steps.toReversed()) {
      if (step.type !== 'repair' || step.number <= this.#running || step.number >= voidFrom) continue
      this.#repairs.unshift(step)
      for (const txId of step.transactions) {
        if (!this.#repairOf.has(txId)) this.#repairOf.set(txId, step)
        voidFrom = Math.min(voidFrom, this.withId(txId)?.number ?? voidFrom)
      }
    }
  }
}
