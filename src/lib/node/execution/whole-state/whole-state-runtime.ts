/**
 * Runs a user's whole-state machine in its own thread (decision 0018). The thread does one thing at
 * a time, and gets the next batch only after the previous one is committed, so that its state is
 * the committed state. Only while a task is held does the state run ahead of the commits.
 */

import { type Id, toHex } from '../../../base/bytes.js'
import { MusigError } from '../../../base/errors.js'
import { isCheckedAtExecution } from '../../../protocol/machines/state-machine-versions.js'
import type { Transaction } from '../../../protocol/model/transaction.js'
import type { CallerSignal } from '../../../system/caller.js'
import type { LoadedMachine } from '../loaded-machine.js'
import type { MachineCode } from '../machine-code.js'
import { type BatchTasks, type RepairableRuntime, UNKNOWN_DIGEST } from '../machine-runtime.js'
import { MachineHistory } from '../state-digest-history.js'
import { MachineMonitor } from '../state-machine-monitor.js'
import { MachineEnded } from '../threads/machine-thread.js'
import { packTransactions } from '../threads/packed-transactions.js'
import type { ApplyRequest } from '../threads/whole-state-calls.js'
import { WaitingCalls } from '../waiting-calls.js'
import { CommittedMachine } from './committed-machine.js'
import { type InstanceOptions, type Instances, startInstances } from './start-instances.js'
import { type Turn, UncommittedBatches } from './uncommitted-batches.js'

export interface WholeStateOptions extends InstanceOptions {
  /** The monitor of an earlier version of the application. */
  watch?: MachineMonitor | undefined
}

/** Work other than a batch. It waits until the batch with the number `after` has had its turn. */
interface Errand {
  after: number
  /** Present for the read of a client. */
  signal?: CallerSignal | undefined
  run(): Promise<void>
  reject(error: unknown): void
}

/** The `after` of a capture. No batch may overtake it, because it stands for the present state. */
const BEFORE_ANY_BATCH = Number.NEGATIVE_INFINITY

/** The delay before an idle state machine that has ended is started again, in milliseconds. */
const REVIVE_DELAY_MS = 1000

/** After reads have taken this many milliseconds, the remaining ones let a batch go first. */
const READS_PER_TURN_MS = 20

export class WholeStateRuntime implements RepairableRuntime<MachineCode> {
  readonly machine: LoadedMachine
  readonly #batches = new UncommittedBatches()
  readonly #errands: Errand[] = []
  /** The tasks that have ended a thread once. They are fatal if they do so again. */
  readonly #suspects = new Set<Id>()
  #instances: Instances
  /** The digests of the thread's state and of the committed state, where they are known. */
  #digests: { current: Uint8Array | undefined; committed: Uint8Array | undefined }
  /** The numbers of the newest batch of which a task has run, and of the last committed batch. */
  #newestRun = -1
  #lastCommitted = -1
  readonly #waiting = new WaitingCalls()
  /** For how long reads have run since the last batch. */
  #readMs = 0
  #isWorking = false
  #stopped: MusigError | undefined

  /** Throws `BAD_INPUT` or `MACHINE_FAILED` if the code does not load or rejects the snapshot. */
  static async start(code: MachineCode, options: WholeStateOptions): Promise<WholeStateRuntime> {
    let { watch } = options
    const instances = await startInstances(code, options, () => watch)
    const digest = toHex(instances.digest)
    watch ??= new MachineMonitor(code.digest, new MachineHistory(digest), options.log)
    const { snapshot: _, migrates: __, ...kept } = options
    return new WholeStateRuntime(instances, watch, kept)
  }

  private constructor(
    instances: Instances,
    private readonly watch: MachineMonitor,
    private readonly options: InstanceOptions,
  ) {
    this.#instances = this.#watched(instances)
    this.#digests = { current: instances.digest, committed: instances.digest }
    this.machine = new CommittedMachine(() => this.#instances, watch, {
      failed: options.failed,
      knownDigest: () => (this.#isAtCommittedState ? this.#digests.committed : undefined),
      runNext: (work) => this.#enqueue(BEFORE_ANY_BATCH, work),
      onRestored: (digest) => {
        this.#digests = { current: digest, committed: digest }
      },
    })
  }

  /** Rebuilds the state if the thread ends while nothing needs it, so that it can be captured. */
  #watched(instances: Instances): Instances {
    instances.state.onEnded = () => setTimeout(() => this.idle().catch(() => {}), REVIVE_DELAY_MS).unref()
    return instances
  }

  get #isAtCommittedState(): boolean {
    return this.#newestRun <= this.#lastCommitted
  }

  /** A capture blocks the protocol's thread, so it must not wait for other work of the machine. */
  get canCapture(): boolean {
    return this.#isAtCommittedState && !this.#isWorking && !this.#instances.state.thread.isEnded
  }

  start(batch: BatchTasks): void {
    this.#batches.add(batch)
    this.#wake()
  }

  commit(batch: BatchTasks): void {
    this.#batches.shift()
    this.#lastCommitted = batch.number
    if (this.#isAtCommittedState) this.#digests.committed = this.#digests.current
    else if (batch.tasks.length > 0) this.#digests.committed = undefined
    this.#wake()
  }

  async check(transactions: readonly Transaction[], signal: CallerSignal): Promise<(string | undefined)[]> {
    const { checker, state } = this.#instances
    try {
      const work = () => checker.check(transactions, signal)
      const reasons = await this.#waiting.count('checks', transactions.length, work, signal)
      // Otherwise the protocol core rejects them, with these results and without blocking.
      return isCheckedAtExecution(state.code.version) ? reasons : []
    } catch (error) {
      if (checker === this.#instances.checker) throw error
      return this.check(transactions, signal)
    }
  }

  async keysOf(path: string, signal: CallerSignal): Promise<readonly string[] | undefined> {
    if (this.#instances.state.code.kind === 'program') return undefined
    // Let one batch go first, so that a stream of reads cannot starve execution.
    const { next, newest } = this.#batches
    return this.#read(Math.min(next, newest), signal, () => this.#instances.state.thread.call('keysOf', path))
  }

  query(path: string, _timeMs: number | undefined, signal: CallerSignal): Promise<unknown> {
    return this.#read(this.#batches.newest, signal, async () => {
      const { thread } = this.#instances.state
      if (this.#batches.affects(undefined) && this.#batches.affects(await thread.call('keysOf', path)))
        throw new MusigError('MACHINE_FAILED', 'this node is halted', {
          detail: 'halted',
          forOperators: `the answer may depend on the held transaction ${this.held()[0]}`,
        })
      return thread.call('query', path)
    })
  }

  digest(): Uint8Array {
    return this.#digests.committed ?? UNKNOWN_DIGEST
  }

  /** Returns a snapshot of the state after all started tasks that are not held. */
  snapshot(): Promise<Uint8Array> {
    return this.#enqueue(this.#batches.newest, () => this.#instances.state.thread.call('snapshot'))
  }

  hold(txIds: Iterable<Id>): void {
    this.#batches.hold(txIds)
  }

  idle(): Promise<void> {
    return this.#enqueue(this.#batches.newest, async () => {})
  }

  held(): Id[] {
    return this.#batches.held
  }

  resume(code: MachineCode, txIds: Iterable<Id>): Promise<void> {
    return this.#enqueue(this.#batches.newest, async () => {
      const snapshot = await this.#instances.state.thread.call('snapshot')
      const next = await startInstances(code, { ...this.options, snapshot }, () => this.watch)
      if (this.#stopped) {
        next.close()
        throw this.#stopped
      }
      this.#instances.close()
      this.#instances = this.#watched(next)
      this.#digests.current = next.digest
      this.#suspects.clear()
      this.#batches.release(txIds)
    })
  }

  async close(): Promise<void> {
    this.#stop(new MusigError('MACHINE_FAILED', 'the state machine was closed'))
  }

  #stop(error: MusigError): void {
    this.#stopped ??= error
    this.#instances.close()
    for (const errand of this.#errands.splice(0)) errand.reject(error)
  }

  #read<T>(after: number, signal: CallerSignal, work: () => Promise<T>): Promise<T> {
    return this.#waiting.count('reads', 1, () => this.#enqueue(after, work, signal), signal)
  }

  #enqueue<T>(after: number, work: () => Promise<T>, signal?: CallerSignal): Promise<T> {
    if (this.#stopped) return Promise.reject(this.#stopped)
    return new Promise((resolve, reject) => {
      const fail = (error: unknown) =>
        reject(error instanceof MachineEnded ? new MusigError(error.code, error.publicMessage) : error)
      this.#errands.push({ after, signal, reject, run: () => work().then(resolve, fail) })
      this.#wake()
    })
  }

  /** Goes on in a microtask, because the node may capture the state directly after a commit. */
  #wake(): void {
    queueMicrotask(() => {
      if (!this.#isWorking) void this.#work()
    })
  }

  async #work(): Promise<void> {
    this.#isWorking = true
    try {
      while (!this.#stopped && !this.#batches.awaitsCommit) {
        for (const errand of this.#errands.splice(0))
          if (errand.signal?.aborted) errand.reject(errand.signal.reason)
          else this.#errands.push(errand)
        const { next } = this.#batches
        const due = this.#errands.findIndex(({ after }) => after < next)
        const turn = due < 0 ? this.#batches.nextTurn() : undefined
        if (due < 0 && !turn) break
        await this.#instances.state.revive()
        const deliver = turn ? await this.#runTurn(turn) : await this.#runErrand(due)
        // This loop ends in the same tick if the batch can commit, so the state can be captured.
        if (!this.#stopped) deliver?.()
      }
    } catch (error) {
      this.#fail(error)
    }
    this.#isWorking = false
  }

  #fail(error: unknown): void {
    if (this.#stopped) return
    const failure =
      error instanceof MusigError
        ? new MusigError('MACHINE_FAILED', `cannot rebuild the state after the state machine ended: ${error.message}`)
        : new MusigError('INTERNAL', String(error), { cause: error })
    this.#stop(failure)
    this.options.failed(failure)
  }

  async #runErrand(index: number): Promise<undefined> {
    const startedAt = performance.now()
    await this.#errands.splice(index, 1)[0]?.run()
    this.#readMs += performance.now() - startedAt
    const first = this.#readMs > READS_PER_TURN_MS ? Math.min(this.#batches.next, this.#batches.newest) : -1
    for (const errand of this.#errands) if (errand.signal) errand.after = Math.max(errand.after, first)
    const { state } = this.#instances
    if (!state.thread.isEnded) return
    // Execution catches up after each fatal query, so that a series of them cannot starve it.
    for (const errand of this.#errands)
      if (errand.after !== BEFORE_ANY_BATCH) errand.after = Math.max(errand.after, this.#batches.newest)
    await state.revive()
    await state.renewSnapshotIfDue()
  }

  /**
   * Runs the tasks of a turn, and returns a function that reports their receipts. Returns undefined
   * if the turn must be repeated, for example because the thread ended.
   */
  async #runTurn(turn: Turn): Promise<(() => void) | undefined> {
    const { entry, tasks } = turn
    this.#readMs = 0
    const { state } = this.#instances
    const mayHalt = tasks.length < entry.remaining.length || this.#suspects.size > 0
    if (mayHalt && this.#isAtCommittedState && !this.#digests.current) {
      // A replay skips digests, but a node must know its digest by the time it reports a halt.
      const digest = await state.digest()
      this.#digests = { current: digest, committed: digest }
      return undefined
    }
    if (tasks.length === 0) return () => this.#batches.finish(turn)
    await state.renewSnapshotIfDue()
    const result = await state.apply(this.#requestFor(turn)).catch((error: unknown) => this.#onEnded(turn, error))
    if (!result) return undefined
    this.#newestRun = Math.max(this.#newestRun, entry.batch.number)
    this.#digests.current = result.digest
    return () => {
      this.#batches.finish(turn)
      this.#suspects.clear()
      result.applied.forEach(({ receipt, durationMs, digest }, index) => {
        const task = tasks[index]
        if (!task) return
        this.watch.applied(task.position.txId, durationMs)
        entry.batch.onReceipt(task, receipt, digest)
      })
    }
  }

  #requestFor({ entry, tasks }: Turn): ApplyRequest {
    const { batch } = entry
    // The digest after a task fits the node's history only if no task was skipped or run early.
    const isInOrder = this.#batches.isInOrder && this.#isAtCommittedState && tasks.length === batch.tasks.length
    const inReplay = this.#batches.hasLaterTasks ? 'none' : 'last'
    return {
      transactions: packTransactions(tasks.map(({ transaction }) => transaction)),
      positions: tasks.map(({ position }) => position),
      checksFirst: isCheckedAtExecution(this.#instances.state.code.version),
      digests: batch.isReplay ? inReplay : isInOrder ? 'each' : 'last',
    }
  }

  /**
   * Handles the end of the thread in a turn. A task is fatal only if it also ends a new thread,
   * because something else, such as an earlier query or a signal, may have ended the first.
   */
  #onEnded({ entry, tasks }: Turn, error: unknown): undefined {
    if (!(error instanceof MachineEnded) || this.#stopped) throw error
    // The state machine's `digest` is not called again, so the next attempt gets further.
    if (error.step?.call === 'digest') return
    const task = tasks.find(({ position }) => position.txId === error.step?.txId) ?? tasks[0]
    if (!task) return
    const { txId } = task.position
    if (!this.#suspects.has(txId)) return void this.#suspects.add(txId)
    if (error.step?.txId !== txId) throw error
    this.#batches.holdFatal(txId)
    entry.batch.onFatal(task, error.publicMessage)
  }
}
