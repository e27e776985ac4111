/**
 * The runtime that switches between versions of the application at upgrades and repairs
 * (protocol/upgrades.md, *Execution*). It passes batches straight to the running version, and keeps
 * them back while a step before them has not taken effect.
 */

import { setImmediate as yieldToEventLoop } from 'node:timers/promises'
import { type Id, toHex } from '../../../base/bytes.js'
import { MusigError } from '../../../base/errors.js'
import type { DataFormat, FatalTransaction, UpgradeResult } from '../../../protocol/contract/machine-status.js'
import type { StoredEntry } from '../../../protocol/machines/keyed-state-machine.js'
import { displayName } from '../../../protocol/machines/state-machine-versions.js'
import type { Transaction } from '../../../protocol/model/transaction.js'
import type { CallerSignal } from '../../../system/caller.js'
import {
  type BatchTasks,
  type DryRunResult,
  type MachineRuntime,
  type Task,
  UNKNOWN_DIGEST,
} from '../machine-runtime.js'
import { ChangeSignal } from './change-signal.js'
import { type PendingStep, PendingSteps } from './pending-steps.js'
import type { RunningVersion } from './running-version.js'

export interface VersionedRuntimeOptions {
  /** Whether a transaction has a receipt at this node. */
  hasReceipt(txId: Id): boolean
  /** The transactions of the upgrades and repairs that the node's checkpoint covers. */
  earlierSteps: readonly Id[]
  /** Called when a step has taken effect, before its batch commits. */
  onSwitched(step: Pick<PendingStep, 'type' | 'machine'>, durationMs: number): void
  /** Called if the next start should execute a transaction again, because a repair lists it. */
  onListedExecuted?: (() => void) | undefined
  /** Called with a failure of the node itself, such as a full disk. */
  failed(error: unknown): void
}

/** Why the first waiting batch cannot start until an operator acts. */
interface Stall {
  reason: string
  /** Whether the transaction of a step is fatal. */
  isFatal?: true
}

/** How often a node looks for a missing file, in milliseconds. */
export const FILE_POLL_MS = 1000

/** How often a query that waits for a step checks whether its client is gone, in milliseconds. */
const ABORT_POLL_MS = 1000

export class VersionedRuntime implements MachineRuntime {
  upgrade: UpgradeResult | undefined
  readonly #steps: PendingSteps
  /**
   * The batches that the running version has not started yet, each with the end of its deferral.
   */
  readonly #waiting: { batch: BatchTasks; release: () => void }[] = []
  /** The listed tasks that were held without being run. */
  readonly #held = new Map<Id, { batch: BatchTasks; task: Task }>()
  readonly #changes = new ChangeSignal()
  /** The number of committed batches, from the first call of `start` on. */
  #committed: number | undefined
  /** The number of the last batch at which the runtime was replaced, or is being replaced. */
  #replacedAt = -1
  /** The last batch that a migration has committed to the value store. */
  #migrated: BatchTasks | undefined
  #stall: Stall | undefined
  #isDraining = false
  /** Whether the tick has passed in which a replay announces its repairs. */
  #hasDrained = false
  #isSwitching = false
  #isClosed = false

  constructor(
    private readonly version: RunningVersion,
    private readonly options: VersionedRuntimeOptions,
  ) {
    this.#steps = new PendingSteps(options.earlierSteps)
  }

  get machine(): MachineRuntime['machine'] {
    return this.version.runtime.machine
  }

  get name(): string {
    return this.version.name
  }

  get hasDefaultQueries(): boolean {
    return this.version.runtime.hasDefaultQueries === true
  }

  get hasTimers(): boolean {
    return this.version.runtime.hasTimers === true
  }

  get data(): DataFormat | undefined {
    return this.version.runtime.data
  }

  get preparer(): MachineRuntime['preparer'] {
    return this.version.preparer
  }

  get pendingSteps(): number {
    return this.#steps.size
  }

  /** A state between a listed transaction and its repair belongs to no version (UPGRADE-17). */
  get canCapture(): boolean {
    const committed = this.#committed ?? 0
    for (const { batch } of this.#held.values()) if (batch.number < committed) return false
    return !this.#isSwitching && committed > this.#steps.running && this.version.runtime.canCapture !== false
  }

  get needsLaterBatches(): boolean {
    const [next] = this.#steps.repairs
    if (!next) return false
    const step = this.#steps.at(this.#waiting[0]?.batch.number ?? -1)
    const needed = this.#isHolding ? next : step && this.#steps.sourceOf(step)
    return needed !== undefined && this.#awaitsBatchOf(needed)
  }

  /**
   * Whether a repair cannot act until all batches up to its own have started. A Byzantine signer can
   * order any number during a halt, so one that lists only pending steps acts at once (UPGRADE-24).
   * It cannot list an executed transaction.
   */
  #awaitsBatchOf({ batch, listedStored, transactions }: PendingStep): boolean {
    if (batch) return false
    const isPending = (txId: Id) => (this.#steps.withId(txId)?.number ?? -1) > this.#steps.running
    return this.#isHolding || listedStored !== undefined || !transactions.every(isPending)
  }

  get isFull(): boolean {
    return this.version.runtime.isFull === true
  }

  get #isHolding(): boolean {
    return this.#held.size > 0 || (this.version.repairable?.held().length ?? 0) > 0
  }

  needsRepair(txId: Id): boolean {
    const step = this.#steps.withId(txId)
    if (this.#stall?.isFatal) return step ? step.number > this.#steps.running : true
    return !step && !this.#steps.repairOf(txId) && this.version.repairable?.held().includes(txId) !== false
  }

  onReconfigurationOrdered(task: Task, number: number): void {
    const step = this.#steps.add(task, number)
    if (step?.type === 'repair') this.#stall = undefined
    // The replay may have used stored results that this repair changes.
    if (step && this.#hasDrained)
      step.listedStored = step.transactions.find((txId) => {
        const listed = this.#steps.withId(txId)
        return listed && this.#isStored(listed)
      })
    this.#changes.notify()
  }

  start(batch: BatchTasks): void {
    const step = batch.reconfiguration && this.#steps.at(batch.number)
    // A replay announces all stored repairs in one tick, and no listed task may run before that.
    const awaitsReplay = this.#committed === undefined && batch.isReplay && this.version.repairable
    this.#committed ??= batch.number
    if (batch.expired?.length) this.#steps.onAnswered(batch.expired, batch.number)
    if (!step && !awaitsReplay && this.#waiting.length === 0) {
      this.#startTasks(batch)
      return
    }
    this.#waiting.push({ batch, release: batch.defer() })
    if (step) {
      step.batch = batch
      this.#changes.notify()
    }
    if (!this.#isDraining) this.#drain().catch((error: unknown) => this.#isClosed || this.options.failed(error))
  }

  prepareCommit(batch: BatchTasks): Promise<void> | undefined {
    return batch === this.#migrated ? undefined : this.version.runtime.prepareCommit?.(batch)
  }

  commit(batch: BatchTasks): void {
    const wasFull = this.isFull
    if (batch !== this.#migrated) this.version.runtime.commit(batch)
    this.#steps.onCommitted(batch.number)
    this.#committed = batch.number + 1
    if (batch.number === this.#replacedAt) this.upgrade = { machine: this.name, digest: toHex(this.digest()) }
    if (wasFull || this.#waiting[0]?.batch.number === this.#committed) this.#changes.notify()
  }

  #startTasks(batch: BatchTasks): void {
    const { repairable, runtime } = this.version
    if (this.#steps.repairs.length > 0 && repairable) {
      if (this.#steps.listsAnyOf(batch.tasks)) this.#discardPartialRepairs()
      const listed = batch.tasks.filter(({ position }) => this.#steps.repairOf(position.txId))
      for (const task of listed) this.#held.set(task.position.txId, { batch, task })
      repairable.hold(listed.map(({ position }) => position.txId))
    }
    runtime.start(batch)
  }

  /**
   * Called before each listed task and each void step (UPGRADE-18). If the value store lacks a
   * repair, its results from here on may come from another version, and it does not record which
   * tasks depend on a listed one, so all of them are executed again. Repairs can overlap, so the
   * first held task decides for all. A repair that is ordered later meets UPGRADE-15 instead.
   */
  #discardPartialRepairs(): void {
    const isPartial = this.#held.size === 0 && !this.#steps.repairs.every((repair) => this.#isStored(repair))
    if (isPartial) this.version.discardStored()
  }

  #isStored({ number, task }: PendingStep): boolean {
    return this.version.isStored({ number, batchId: task.position.batchId })
  }

  async #drain(): Promise<void> {
    this.#isDraining = true
    await Promise.resolve()
    this.#hasDrained = true
    for (let [next] = this.#waiting; next && !this.#isClosed; [next] = this.#waiting) {
      if (this.isFull) {
        await this.#changes.next()
        await yieldToEventLoop()
        continue
      }
      const { batch, release } = next
      const step = this.#steps.at(batch.number)
      if (step && (!(await this.#advance(step, batch)) || this.#isClosed)) continue
      this.#waiting.shift()
      if (batch !== this.#migrated) this.#startTasks(batch)
      release()
      this.#changes.notify()
    }
    this.#isDraining = false
  }

  /**
   * Applies one step, or waits for a change. Returns true once execution can go on past `step`,
   * which is in the first waiting batch.
   */
  async #advance(step: PendingStep, batch: BatchTasks): Promise<boolean> {
    await this.version.repairable?.idle()
    const { count } = this.#changes
    // An upgrade depends on every earlier transaction, so it waits for the repair of a held one.
    const isHeld = step.type === 'upgrade' && this.#isHolding
    if (!isHeld && step.number <= this.#steps.running) return true
    const migrates = step.type === 'upgrade' && !isHeld
    const source = migrates ? this.#steps.sourceOf(step) : this.#steps.repairs[0]
    const replaces = migrates || !this.version.repairable
    let blocked: string | undefined
    if (!source) this.#setStall({ reason: 'an upgrade waits for the repair of a fatal transaction' })
    else if (!this.#awaitsBatchOf(source) && (!replaces || this.#committed === step.number)) {
      blocked = (await this.version.prepare(source.machine)) ?? this.#findRestartReason()
      // A repair that has arrived meanwhile may change the source.
      if (count !== this.#changes.count) return false
      batch.onBlocked(blocked)
      if (!blocked && (step !== source || this.#steps.listsAnyOf([step.task]))) this.#discardPartialRepairs()
      this.#setStall(
        blocked ? { reason: blocked } : await this.#apply(migrates ? step : source, source, replaces && batch),
      )
      // This also lets the queue notice that it must start the batch of a further repair.
      batch.onBlocked(blocked)
      if (!this.#stall) return false
    }
    if (count === this.#changes.count) await this.#changes.next(blocked ? FILE_POLL_MS : undefined)
    return false
  }

  /**
   * Makes `step` take effect with the file of `source`, or reports why that is fatal. `replaced` is
   * the batch at which the whole runtime is replaced, if it is.
   */
  async #apply(step: PendingStep, source: PendingStep, replaced: BatchTasks | false): Promise<Stall | undefined> {
    const conflict = this.#findConflict(source)
    if (conflict !== undefined) return this.#halt(source, conflict, 'repair-lists-executed')
    const detail = source.type === 'upgrade' ? 'upgrade-failed' : undefined
    if (step.failure?.source === source) return this.#halt(step, step.failure.reason, detail)
    const released = source.transactions.filter((txId) => this.#steps.repairOf(txId) === source)
    const startedAt = performance.now()
    this.#stall = undefined
    this.#isSwitching = true
    try {
      if (replaced) this.#replacedAt = replaced.number
      if (!replaced) await this.version.resume(source.machine, released)
      else if (await this.version.replace(source.machine, replaced, step.type === 'repair')) this.#migrated = replaced
    } catch (error) {
      if (!(error instanceof MusigError) || !['MACHINE_FAILED', 'BAD_INPUT'].includes(error.code)) throw error
      this.#replacedAt = -1
      step.failure = { source, reason: `the ${source.type} to ${displayName(source.machine)} failed: ${error.message}` }
      return this.#halt(step, step.failure.reason, detail)
    } finally {
      this.#isSwitching = false
    }
    for (const txId of released) this.#held.delete(txId)
    this.#steps.onApplied(source)
    this.options.onSwitched(source, performance.now() - startedAt)
    return undefined
  }

  /**
   * Returns why only a restart lets this node go on, if so. No step is fatal then, because other
   * nodes apply the repair, and one that lists it would change their receipts (UPGRADE-16).
   */
  #findRestartReason(): string | undefined {
    const unlisted = [...this.#held.keys()].find((txId) => !this.#steps.repairOf(txId))
    return unlisted && `this node held the transaction ${unlisted} for a repair that became void; restart this node`
  }

  /** Returns why a repair contradicts what this node has executed, if it does (UPGRADE-15). */
  #findConflict(repair: PendingStep): string | undefined {
    if (this.#isStored(repair)) return undefined
    const executed = repair.transactions.find((txId) => {
      const step = this.#steps.withId(txId)
      if (step) return step.number <= this.#steps.running || txId === repair.listedStored
      return this.#steps.isCommitted(txId) || this.options.hasReceipt(txId)
    })
    if (executed) this.options.onListedExecuted?.()
    return (
      executed &&
      `the repair lists the transaction ${executed}, which this node has executed; if the other nodes go on, restart this one, and if it halts here again, replace its store`
    )
  }

  /**
   * Reports a step as fatal. The next repair makes it void, so it must list the held tasks too. Its
   * batch may be behind a full queue, so a void repair at which the node waits is reported as well.
   */
  #halt(step: PendingStep, reason: string, detail: FatalTransaction['detail']): Stall {
    step.batch?.onFatal(step.task, reason, detail)
    const first = this.#steps.at(this.#waiting[0]?.batch.number ?? -1)
    if (first?.type === 'repair' && first !== step && !this.#isHolding) first.batch?.onFatal(first.task, reason, detail)
    for (const [txId, { batch, task }] of this.#held)
      if (!this.options.hasReceipt(txId)) batch.onFatal(task, 'its repair has not taken effect')
    return { reason, isFatal: true }
  }

  #setStall(stall: Stall | undefined): void {
    const hasChanged = stall?.reason !== this.#stall?.reason
    this.#stall = stall
    if (hasChanged) this.#changes.notify()
  }

  async check(transactions: readonly Transaction[], signal: CallerSignal): Promise<(string | undefined)[]> {
    const { runtime } = this.version
    try {
      return await runtime.check(transactions, signal)
    } catch (error) {
      if (runtime === this.version.runtime) throw error
      return this.check(transactions, signal)
    }
  }

  dryRun(task: Task, entries: readonly StoredEntry[], signal: CallerSignal): Promise<DryRunResult> | undefined {
    return this.version.runtime.dryRun?.(task, entries, signal)
  }

  usedUndeclaredKey(txId: Id): boolean {
    return this.version.runtime.usedUndeclaredKey?.(txId) === true
  }

  /**
   * Only the version that runs at the call may answer, because a client ties the answer to an
   * epoch.
   */
  async isDefaultPath(path: string, signal: CallerSignal): Promise<boolean | undefined> {
    const { runtime, name } = this.version
    const isSettled = () => this.#steps.size === 0 && this.version.name === name
    const isDefault = isSettled() ? await runtime.isDefaultPath?.(path, signal) : undefined
    return isSettled() ? isDefault : undefined
  }

  /** While a step is pending, the path may come to read other keys. */
  async keysOf(path: string, signal: CallerSignal): ReturnType<MachineRuntime['keysOf']> {
    const { runtime } = this.version
    try {
      return this.#steps.size === 0 ? await runtime.keysOf(path, signal) : undefined
    } catch (error) {
      if (runtime === this.version.runtime) throw error
      return undefined
    }
  }

  async query(path: string, timeMs: number | undefined, signal: CallerSignal): Promise<unknown> {
    const needed = this.#waiting.at(-1)?.batch.number ?? -1
    // Reading a value ends the value store's replay, which must not happen before a stored repair.
    const mustWait = () =>
      (this.#waiting[0]?.batch.number ?? Number.POSITIVE_INFINITY) <= needed ||
      this.#steps.repairs.some((repair) => this.#isStored(repair))
    while (mustWait()) {
      const reason = this.#isClosed ? 'it is stopping' : this.#stall?.reason
      if (reason !== undefined)
        throw new MusigError('MACHINE_FAILED', 'this node is halted', { detail: 'halted', forOperators: reason })
      await this.#changes.next(signal && ABORT_POLL_MS)
      signal?.throwIfAborted()
    }
    const replacedAt = this.#replacedAt
    const answer = this.version.runtime.query(path, timeMs, signal)
    await answer.catch(() => {})
    // If an upgrade began meanwhile, the old code may have read the migrated state.
    return !this.#isSwitching && replacedAt === this.#replacedAt ? answer : this.query(path, timeMs, signal)
  }

  /** The runtime has the migrated state shortly before the upgrade's batch is committed. */
  digest(): Uint8Array {
    return this.#replacedAt === this.#committed ? UNKNOWN_DIGEST : this.version.runtime.digest()
  }

  async close(): Promise<void> {
    this.#isClosed = true
    this.#changes.notify()
    await this.version.close()
  }
}
