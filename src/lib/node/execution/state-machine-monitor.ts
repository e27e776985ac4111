/**
 * Monitors a state machine: counts failed calls and slow transactions, and logs them at a limited
 * rate. For a custom state machine, the monitor also holds the digest history of the latest
 * transactions.
 */

import { type Id, shorten } from '../../base/bytes.js'
import { dropOldest } from '../../base/collections.js'
import type { MachineCall, MachineReport } from '../../protocol/contract/machine-status.js'
import { MachineHistory } from './state-digest-history.js'

/** A transaction that takes longer than this many milliseconds is reported as slow. */
export const SLOW_APPLY_MS = 250
/** How long a state machine is reported as slow after its last slow transaction. */
const SLOW_FOR_MS = 600_000

/** The logger for state machine failures; compatible with pino. */
export interface MachineLog {
  error(fields: object, message: string): void
  warn(fields: object, message: string): void
  info(fields: object, message: string): void
}

/** The first failures of each method are all logged; after that, only a sample is logged. */
const ALWAYS_LOGGED_FAILURES = 20
const LOG_EVERY_NTH_FAILURE = 1000
const MAX_ERROR_CHARACTERS = 300
const MAX_REMEMBERED_FIRINGS = 10_000

export class MachineMonitor {
  name: string
  /** The digest history of the latest transactions. Only custom state machines have one. */
  history: MachineHistory | undefined
  /** Called with the duration of each transaction. */
  onApplied: ((durationMs: number) => void) | undefined
  /** Like `onApplied`, for a listener that picks out some transactions. */
  onTransactionTimed: ((txId: Id, durationMs: number) => void) | undefined
  /** Kept up to date by a signer's timer service. */
  overdueTimer: MachineReport['overdueTimer']
  /** Unlike the report, this count survives an upgrade, so that an alert misses no failure. */
  timerFailures = 0
  #failedTimers: MachineReport['failedTimers']
  /** The same, for the API, which charges each transaction to its caller. */
  onWorkDone: ((txId: Id, durationMs: number) => void) | undefined
  /** The same by batch, for the shares of root signers. Only a pool of workers calls it. */
  onBatchWork: ((batchId: Id, durationMs: number) => void) | undefined
  readonly #log: MachineLog | undefined
  readonly #failures = new Map<MachineCall, number>()
  readonly #firings = new Map<Id, boolean>()
  #lastFailure: MachineReport['lastFailure'] = null
  #failedAt = 0
  #timerFailedAt = 0
  #slow: MachineReport['slow'] = null
  #slowUntil = 0

  constructor(name: string, history?: MachineHistory, log?: MachineLog) {
    this.name = name
    this.history = history
    this.#log = log
  }

  /** Called after an upgrade or a repair. The failures of the earlier version are forgotten. */
  onVersionChanged(name: string): void {
    this.name = name
    this.history ??= new MachineHistory(null)
    this.#failures.clear()
    this.#lastFailure = this.#slow = null
    this.#failedTimers = undefined
  }

  /** Records a call that threw or returned an invalid value. */
  failed(call: MachineCall, error: unknown, txId: Id | null): void {
    const count = (this.#failures.get(call) ?? 0) + 1
    this.#failures.set(call, count)
    const text = error instanceof Error ? error.message : String(error)
    this.#lastFailure = { call, txId, error: summaryOf(text) }
    this.#failedAt = performance.now()
    if (count <= ALWAYS_LOGGED_FAILURES || count % LOG_EVERY_NTH_FAILURE === 0)
      this.#log?.error(
        { event: 'machine-exception', err: error, call, ...(txId !== null && { txId }), failures: count },
        `the state machine failed in ${call}`,
      )
  }

  /** Every failure is logged, because an operator needs the names to set the timers again. */
  onTimerFailed(name: string, txId: Id, reason: string): void {
    const error = summaryOf(reason)
    this.timerFailures++
    this.#timerFailedAt = performance.now()
    this.#failedTimers = { count: (this.#failedTimers?.count ?? 0) + 1, name, txId, error }
    this.#log?.error(
      { event: 'timer-failure', timer: name, txId, reason: error },
      'a timer failed, and will not fire again',
    )
  }

  /** A receipt does not show whether a timer has done its work, or has only put it off. */
  onTimerSucceeded(txId: Id, onlySetTimerAgain: boolean): void {
    dropOldest(this.#firings.set(txId, onlySetTimerAgain), MAX_REMEMBERED_FIRINGS)
  }

  /** Returns undefined unless the transaction is a recent firing that has succeeded. */
  onlySetTimerAgain(txId: Id): boolean | undefined {
    return this.#firings.get(txId)
  }

  /** Records how long the state machine took to apply a transaction. */
  applied(txId: Id, durationMs: number, at?: number): void {
    this.onApplied?.(durationMs)
    this.onTransactionTimed?.(txId, durationMs)
    this.onWorkDone?.(txId, durationMs)
    if (durationMs <= SLOW_APPLY_MS) return
    const [ms, now] = [Math.round(durationMs), at ?? performance.now()]
    const { slow } = this.report(now)
    this.#slow = { ...(slow && slow.ms >= ms ? slow : { txId, ms }), count: (slow?.count ?? 0) + 1 }
    this.#slowUntil = now + SLOW_FOR_MS
    this.#log?.warn({ txId, ms }, 'the state machine was slow to apply a transaction')
  }

  report(now = performance.now()): MachineReport {
    return {
      name: this.name,
      failures: Object.fromEntries(this.#failures),
      lastFailure: this.#lastFailure,
      ...(this.#lastFailure && { lastFailureAgeMs: Math.round(now - this.#failedAt) }),
      slow: now < this.#slowUntil ? this.#slow : null,
      ...(this.#failedTimers && {
        failedTimers: this.#failedTimers,
        failedTimerAgeMs: Math.round(now - this.#timerFailedAt),
      }),
      ...(this.overdueTimer && { overdueTimer: this.overdueTimer }),
    }
  }
}

function summaryOf(error: string): string {
  return shorten(error.replace(/\p{Cc}+/gu, ' '), MAX_ERROR_CHARACTERS)
}
