/**
 * Decides when a signer submits the firings of due timers (protocol/timers.md, *Submitting
 * firings*).
 */
import { MusigError } from '../../../base/errors.js'
import { ClockJumps, MIN_JUMP_MS } from '../../../protocol/model/clock-jumps.js'
import { MACHINE_FENCE_KEYS } from '../../../protocol/model/dependency-keys.js'
import type { Transaction } from '../../../protocol/model/transaction.js'
import type { CancelTimer } from '../../../system/clock.js'
import type { StartedBatch } from '../../execution/started-batch.js'
import type { Reply } from '../driver.js'
import type { Replica } from '../replica.js'
import { DueTimers, type Firing } from './due-timers.js'

const TICK_MS = 100
/** Without a handler, a tick only finds out whether a timer is overdue. */
const IDLE_TICK_MS = 1000
const TURN_MS = 1000
/** A signer submits nothing at the end of its turn, so that the next one knows its batches. */
const HANDOVER_MS = 250
const RESUBMIT_MS = 2000

/** What the service needs from the role of a signer. */
interface Submitter {
  readonly signer: { readonly self: number }
  readonly connected: ReadonlySet<number>
  readonly lag: { readonly isLevel: boolean }
  submit(transactions: readonly Transaction[]): Promise<Reply[]>
}

export class TimerService {
  #timers: DueTimers | undefined
  #jumps = new ClockJumps()
  #lastReading: { timeMs: number; now: number } | undefined
  /** Since when firings have been waiting for this signer's turn, by the monotonic clock. */
  #waitingSince: number | undefined
  #cancelTick: CancelTimer | undefined
  #unsubscribe: (() => void) | undefined

  constructor(
    private readonly replica: Replica,
    private readonly role: Submitter,
    private readonly secret: Uint8Array,
  ) {}

  /** For how long the next timer to fire has been due. */
  get overdueMs(): number {
    return this.#timers?.overdue?.overdueMs ?? 0
  }

  start(): void {
    this.#unsubscribe = this.replica.executor.queue.onCommit((_, __, ___, batch) => this.#onCommit(batch))
    this.#schedule()
  }

  stop(): void {
    this.#unsubscribe?.()
    this.#cancelTick?.()
    this.#forgetTimers()
  }

  #onCommit(started: StartedBatch): void {
    const { batch, timeMs = 0 } = started.executed
    // Reading a value would end the store's replay, and a migration can add timers.
    if (started.isReplay || (started.reconfiguration && batch.keys.length === MACHINE_FENCE_KEYS.length))
      this.#forgetTimers()
    this.#timers?.onCommit(started)
    // The cluster has adopted the signer's time, so waiting would protect nothing.
    if (this.#lastReading && timeMs > this.#lastReading.timeMs - MIN_JUMP_MS) this.#jumps = new ClockJumps()
    this.#schedule()
  }

  #forgetTimers(): void {
    this.#timers = undefined
    this.replica.executor.machine.watch.overdueTimer = undefined
  }

  #schedule(): void {
    const { hasTimers, data } = this.replica.executor.runtime
    // Any keyed file, which has a data format, may have inherited timers from an earlier version.
    if (!hasTimers && !data) return
    const tick = () => {
      this.#cancelTick = undefined
      this.#schedule()
      this.#tick().catch(this.#onError)
    }
    this.#cancelTick ??= this.replica.options.clock.setTimer(hasTimers ? TICK_MS : IDLE_TICK_MS, tick, true)
  }

  /** A store or a protocol that fails has reported that itself, and the next tick tries again. */
  readonly #onError = (error: unknown): void => {
    if (error instanceof MusigError && error.code !== 'INTERNAL') return
    if (this.replica.state !== 'stopped')
      this.replica.options.failed(new MusigError('INTERNAL', String(error), { cause: error }))
  }

  async #tick(): Promise<void> {
    const { executor, journal, options, state } = this.replica
    const { runtime, machine } = executor
    const now = options.clock.now()
    const timeMs = this.#readTime(now)
    if (state !== 'running' || runtime.pendingSteps || !machine.values) return
    this.#timers ??= new DueTimers(executor, machine.values, this.secret)
    const timers = this.#timers
    machine.watch.onTransactionTimed = (txId, durationMs) => this.#timers?.onApplied(txId, durationMs)
    timers.refill(timeMs).catch((error: unknown) => {
      this.#forgetTimers()
      this.#onError(error)
    })
    // A signer also builds the firings out of turn, to learn how long their handlers take.
    const firings = timers.firings(journal.manifest, timeMs)
    const canFire = runtime.hasTimers === true && journal.manifest.timeBoundMs !== undefined
    machine.watch.overdueTimer = timers.overdue && { ...timers.overdue, canFire }
    if (!canFire) return
    // If all clocks jumped a year ahead by mistake, a year's timers would fire before anybody noticed.
    const isReady = firings.length > 0 && !this.#jumps.isOnProbation(now) && this.role.lag.isLevel
    const waits = isReady && !this.#hasTurn(timeMs) && !this.#hasMissedTurn(now)
    this.#waitingSince = waits ? (this.#waitingSince ?? now) : undefined
    if (isReady && !waits) await this.#submit(timers, firings, now)
  }

  /**
   * Byzantine signers choose which of the honest clocks is the median. If these are a second apart,
   * they can move this signer's time past each of its turns.
   */
  #hasMissedTurn(now: number): boolean {
    return now - (this.#waitingSince ?? now) > this.replica.journal.manifest.n * TURN_MS
  }

  #readTime(now: number): number {
    const { timeMs } = this.replica.role
    const last = this.#lastReading
    if (last) this.#jumps.note(timeMs - last.timeMs - (now - last.now), now)
    this.#lastReading = { timeMs, now }
    return timeMs
  }

  /**
   * A signer has its own turns, and those of the disconnected signers directly before it (TIMER-7).
   * A closed link can only add turns. If it could move them, Byzantine signers would close a link
   * whenever an honest signer's turn came. An overlap does no harm.
   */
  #hasTurn(timeMs: number): boolean {
    if (timeMs % TURN_MS >= TURN_MS - HANDOVER_MS) return false
    const { connected, signer } = this.role
    const { n } = this.replica.journal.manifest
    for (let step = 0; step < n; step++) {
      const owner = (Math.floor(timeMs / TURN_MS) + step) % n
      if (owner === signer.self) return true
      if (connected.has(owner)) break
    }
    return false
  }

  async #submit(timers: DueTimers, firings: readonly Firing[], now: number): Promise<void> {
    const unsent = firings.filter(({ submittedAt }) => submittedAt === undefined || now >= submittedAt + RESUBMIT_MS)
    if (unsent.length === 0) return
    for (const firing of unsent) firing.submittedAt = now
    const replies = await this.role.submit(unsent.map(({ transaction }) => transaction))
    // A firing may have expired while it waited, or the retention period may have changed.
    for (const [i, { key }] of unsent.entries()) if (replies[i]?.status === 'rejected') timers.discard(key)
  }
}
