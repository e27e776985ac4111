/**
 * The queue between the ordered batches and the executor. It starts batches in the runtime, gives
 * each receipt to waiting clients as soon as it exists, and commits batches strictly in the order
 * of the journal. A batch is first *ordered*, then *started*, and then *committed*.
 */

import type { Id } from '../../base/bytes.js'
import { MusigError } from '../../base/errors.js'
import type { Halt } from '../../protocol/contract/machine-status.js'
import type { ExecutedBatch } from '../../protocol/core/events-and-effects.js'
import type { Journal } from '../../protocol/core/journal/journal.js'
import type { OrderedBatch } from '../../protocol/core/ordered-batch.js'
import { isReconfiguration } from '../../protocol/model/dependency-keys.js'
import { ExecutedWatermark } from '../../protocol/model/executed-batches-watermark.js'
import type { Batch } from '../../protocol/model/transaction.js'
import { type CancelTimer, type Clock, systemClock } from '../../system/clock.js'
import { ExecutionBacklog } from './execution-backlog.js'
import { selectFatal } from './halt.js'
import type { MachineRuntime } from './machine-runtime.js'
import type { PendingTransactions } from './pending-transactions.js'
import { StartedBatch } from './started-batch.js'
import type { Outcome } from './transaction-outcomes.js'
import { notifyWaiters } from './waiting-clients.js'

/** The queue starts no further batch while the started batches reach one of these limits. */
export const QUEUE_LIMITS = {
  /** The number of batches, counted from the oldest unfinished one. */
  batches: 4096,
  /** The number of transactions in those batches. */
  transactions: 32_768,
  /** The total size of those batches. */
  bytes: 32 * 1024 * 1024,
}

/** The reason for a halt that ends by itself. */
export const BEING_REPAIRED = 'a repair is taking effect'

/** How long the queue starts and commits batches before it yields, in milliseconds. */
const SLICE_MS = 20
/** The delay before the queue reads a batch again that the journal lacked, in milliseconds. */
const REREAD_MS = 100

/** The part of the executor that the queue drives. */
interface CommitTarget {
  readonly runtime: MachineRuntime
  readonly waiting: PendingTransactions
  readonly executedBatches: number
  readonly reached: ExecutedWatermark | undefined
  prepare(batch: StartedBatch): void
  commit(batch: StartedBatch, now: number): Outcome[]
}

/** Called directly after a commit. `outcomes` excludes duplicate transactions. */
type CommitListener = (
  executed: OrderedBatch,
  outcomes: readonly Outcome[],
  isReplay: boolean,
  started: StartedBatch,
) => void

/** What the queue needs from a node whose runtime may lag. */
interface QueueHost {
  journal: () => Pick<Journal, 'get' | 'logs' | 'hasExecuted'>
  /** Called if a commit fails in the background. The queue has stopped by then. */
  failed: (error: MusigError) => void
}

export class ExecutionQueue {
  /** A replica sets its own clock before it adds a batch. */
  clock: Clock = systemClock
  /** Called before the runtime gets a batch. */
  onStart: ((batch: StartedBatch) => void) | undefined
  readonly #started: StartedBatch[] = []
  readonly #backlog = new ExecutionBacklog()
  readonly #load = { transactions: 0, bytes: 0 }
  /** The outcomes of transactions whose batches are not yet committed. */
  readonly earlyOutcomes = new Map<Id, Outcome>()
  /** The started batches about which the runtime has reported since the last `#advance`. */
  #changed = new Set<StartedBatch>()
  /** The started batches that have a fatal transaction or are blocked. */
  readonly #stuck = new Set<StartedBatch>()
  readonly #commitListeners = new Set<CommitListener>()
  readonly #progressListeners = new Set<() => void>()
  /** The watermark of the started batches, while some of them are not committed. */
  #startedWatermark: ExecutedWatermark | undefined
  #host: QueueHost | undefined
  /** The batch for which the runtime's `start` is running. */
  #starting: StartedBatch | undefined
  /** Whether a call of `#advance` is running or scheduled. */
  #willAdvance = false
  /** Ends the timer by which the queue yields, or waits to read a batch again. */
  #cancelTimer: CancelTimer | undefined
  /** Whether the journal lacked the oldest batch of the backlog at the last attempt. */
  #lacksBatch = false
  #isCommitting = false
  #isPaused = false
  #isStopped = false

  constructor(
    private readonly target: CommitTarget,
    private readonly limits = QUEUE_LIMITS,
  ) {}

  /** Connects the queue to its node. Call this before the first batch is added. */
  attach(host: QueueHost): void {
    this.#host = host
  }

  /**
   * Adds the next batch of the node's order. `isReplay` means that it comes from stored records.
   */
  add(executed: ExecutedBatch, isReplay = false): void {
    if (this.#isStopped) return
    const { batch } = executed
    if (isReconfiguration(batch.keys)) this.#announce(executed)
    if (this.isFull) {
      this.#backlog.add(executed, isReplay)
      this.target.waiting.onBatchRemoved(batch)
      if (this.#hasRoom) this.#scheduleAdvance()
    } else this.#advance({ executed, isReplay })
  }

  /** A reconfiguration has its receipt at once, because it may be what ends a halt. */
  #announce(executed: ExecutedBatch): void {
    const announced = new StartedBatch(executed, this.orderedBatches, false)
    if (this.isFull) this.#publish(announced)
    if (announced.reconfiguration)
      this.target.runtime.onReconfigurationOrdered?.(announced.reconfiguration, announced.number)
  }

  /** The number of batches that are ordered and not yet committed. */
  get lag(): number {
    return this.#started.length + this.#backlog.size
  }

  /** The number of batches that are ordered and not yet started. */
  get backlogSize(): number {
    return this.#backlog.size
  }

  get startedBatches(): number {
    return this.target.executedBatches + this.#started.length
  }

  /** Returns the batch at a position of the node's order, if it is started and not committed. */
  startedAt(position: number): StartedBatch | undefined {
    return this.#started[position - this.target.executedBatches]
  }

  get orderedBatches(): number {
    return this.target.executedBatches + this.lag
  }

  /** The set of started batches. A query reflects all of them, so session tokens name this set. */
  get startedWatermark(): ExecutedWatermark | undefined {
    return this.#started.length > 0 ? this.#startedWatermark : this.target.reached
  }

  /** Whether a batch that is ordered now must wait before it starts. */
  get isFull(): boolean {
    return this.#backlog.size > 0 || !this.#hasRoom
  }

  get #hasRoom(): boolean {
    const { batches, transactions, bytes } = this.limits
    const { runtime } = this.target
    if (this.#isPaused) return false
    if (runtime.needsLaterBatches) return true
    if (runtime.isFull) return false
    return this.#started.length < batches && this.#load.transactions < transactions && this.#load.bytes < bytes
  }

  /** Whether execution has stopped until an operator acts. */
  get isHalted(): boolean {
    return this.#stuck.size > 0
  }

  /** Whether execution cannot go on until the journal has the next batch again. */
  get awaitsJournal(): boolean {
    return this.#lacksBatch && this.#started.length === 0
  }

  get halt(): Halt {
    const stuck = [...this.#stuck].sort((a, b) => a.number - b.number)
    const fatal = selectFatal(stuck, (txId) => this.target.runtime.needsRepair?.(txId) !== false)
    const isBeingRepaired = stuck.length > 0 && fatal.length === 0
    return {
      fatal,
      blocked: stuck.find(({ blocked }) => blocked !== undefined)?.blocked ?? (isBeingRepaired ? BEING_REPAIRED : null),
    }
  }

  /** Whether the runtime's state machine shows exactly the committed batches at this moment. */
  get isAtCommitBoundary(): boolean {
    return this.#isCommitting || this.#started.length === 0
  }

  /** While execution lags, whether a transaction is in an ordered batch. Otherwise false. */
  isOrdered(txId: Id): boolean {
    return this.lag > 0 && this.#host?.journal().hasExecuted(txId) === true
  }

  /** Calls `listener` directly after each commit. Returns a function that unsubscribes. */
  onCommit(listener: CommitListener): () => void {
    this.#commitListeners.add(listener)
    return () => this.#commitListeners.delete(listener)
  }

  /** Calls `listener` after batches start, commit or halt. Returns a function that unsubscribes. */
  onProgress(listener: () => void): () => void {
    this.#progressListeners.add(listener)
    return () => this.#progressListeners.delete(listener)
  }

  /** Resolves with true once `condition` holds, and with false after `limitMs` or at a stop. */
  async until(condition: () => boolean, limitMs?: number): Promise<boolean> {
    if (condition() || this.#isStopped) return condition()
    return new Promise((resolve) => {
      const end = () => {
        cancel?.()
        unsubscribe()
        resolve(condition())
      }
      const cancel = limitMs === undefined ? undefined : this.clock.setTimer(limitMs, end)
      const unsubscribe = this.onProgress(() => (condition() || this.#isStopped) && end())
    })
  }

  /** Resolves when all ordered batches are committed, when execution halts, or after `limitMs`. */
  async settle(limitMs?: number): Promise<void> {
    await this.until(() => this.lag === 0 || this.isHalted, limitMs)
  }

  /** Starts no batch until `resume`. The runtime still learns of each ordered reconfiguration. */
  pause(): void {
    this.#isPaused = true
  }

  resume(): void {
    this.#isPaused = false
    this.#scheduleAdvance()
  }

  get isStopped(): boolean {
    return this.#isStopped
  }

  /** Starts and commits nothing more. The next start of the node executes the remaining batches. */
  stop(): void {
    this.#isStopped = true
    this.#notifyProgress()
  }

  /** Commits and starts as many batches as possible, beginning with `first`, if it is given. */
  #advance(first?: { executed: ExecutedBatch; isReplay: boolean }): void {
    const wasScheduled = first !== undefined && this.#willAdvance
    this.#willAdvance = true
    if (first) this.#start(first.executed, first.isReplay)
    const delayMs = this.#runSlice()
    for (const batch of this.#changed) this.#takeReports(batch)
    this.#changed = new Set()
    this.#willAdvance = wasScheduled
    if (delayMs !== undefined) {
      this.#cancelTimer?.()
      this.#cancelTimer = this.clock.setTimer(delayMs, () => this.#scheduleAdvance())
    }
    this.#notifyProgress()
  }

  /** Returns the delay after which the remaining work must be tried, if there is any. */
  #runSlice(): number | undefined {
    for (let end: number | undefined; !this.#isStopped; ) {
      const [oldest] = this.#started
      const canCommit = oldest !== undefined && this.#canCommit(oldest)
      if (!canCommit && !(this.#backlog.size > 0 && this.#hasRoom)) return undefined
      const now = this.clock.now()
      end ??= now + SLICE_MS
      if (now > end) return 0
      if (canCommit) this.#commit(oldest, now)
      else if (!this.#startFromBacklog()) return REREAD_MS
    }
    return undefined
  }

  #canCommit(oldest: StartedBatch): boolean {
    if (!oldest.isComplete) return false
    const prepared = this.target.runtime.prepareCommit?.(oldest)
    // The batch is incomplete meanwhile, and its completion advances the queue.
    void prepared?.then(oldest.defer())
    return prepared === undefined
  }

  #scheduleAdvance(): void {
    if (this.#willAdvance) return
    this.#willAdvance = true
    queueMicrotask(() => {
      try {
        if (!this.#isStopped) this.#advance()
      } catch (error) {
        this.stop()
        this.#host?.failed(
          error instanceof MusigError ? error : new MusigError('INTERNAL', String(error), { cause: error }),
        )
      }
    })
  }

  #startFromBacklog(): boolean {
    const next = this.#host && this.#backlog.take(this.#host.journal())
    this.#lacksBatch = next === undefined
    if (next) this.#start(next.executed, next.isReplay)
    return next !== undefined
  }

  #start(executed: ExecutedBatch, isReplay: boolean): void {
    const { batch, certificate, value } = executed
    // Thousands of batches may wait behind a slow one, each with megabytes of padded votes.
    const ordered = { ...executed, certificate: { type: certificate.type }, value: { untimely: value.untimely } }
    const started = new StartedBatch(ordered, this.startedBatches, isReplay, this.#onChange)
    this.#startedWatermark = watermarkAfter(this.startedWatermark, batch)
    this.target.prepare(started)
    this.#started.push(started)
    this.#load.transactions += batch.txIds.length
    this.#load.bytes += batch.bytes.length
    this.onStart?.(started)
    this.#starting = started
    this.target.runtime.start(started)
    this.#starting = undefined
    this.target.waiting.onBatchArrived(batch)
    this.#changed.add(started)
  }

  readonly #onChange = (batch: StartedBatch): void => {
    if (this.#starting === batch) return
    this.#changed.add(batch)
    this.#scheduleAdvance()
  }

  #commit(started: StartedBatch, now: number): void {
    const { executed, isReplay } = started
    const { txIds, bytes } = executed.batch
    this.#started.shift()
    this.#load.transactions -= txIds.length
    this.#load.bytes -= bytes.length
    this.#changed.delete(started)
    this.#stuck.delete(started)
    this.target.runtime.commit(started)
    const outcomes = this.target.commit(started, now)
    if (this.earlyOutcomes.size > 0)
      for (const { index } of outcomes) this.earlyOutcomes.delete(txIds[index ?? 0] ?? '')
    this.#isCommitting = true
    for (const listener of [...this.#commitListeners]) listener(executed, outcomes, isReplay, started)
    this.#isCommitting = false
  }

  #takeReports(started: StartedBatch): void {
    this.#publish(started)
    if (started.fatal.size > 0 || started.blocked !== undefined) this.#stuck.add(started)
    else this.#stuck.delete(started)
  }

  /** Makes the new outcomes of an uncommitted batch visible, and wakes their clients. */
  #publish(started: StartedBatch): void {
    const now = this.clock.now()
    for (const [txId, outcome] of started.takeNewOutcomes()) {
      this.earlyOutcomes.set(txId, outcome)
      const tracked = this.target.waiting.markExecuted(txId)
      if (tracked?.submittedAt !== undefined) outcome.latencyMs = now - tracked.submittedAt
      if (tracked) notifyWaiters(tracked)
    }
  }

  #notifyProgress(): void {
    for (const listener of [...this.#progressListeners]) listener()
  }
}

/** Adds a batch to a watermark. A reconfiguration ends its epoch, and so covers all its batches. */
export function watermarkAfter(before: ExecutedWatermark | undefined, batch: Batch): ExecutedWatermark | undefined {
  return isReconfiguration(batch.keys) ? new ExecutedWatermark(batch.epoch + 1) : before?.with(batch)
}
