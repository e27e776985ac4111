/**
 * Adds timers to a keyed state machine (protocol/timers.md): the state's methods for them, and the
 * execution of firings. The reasons in this file are in receipts, so they must never change.
 */

import { shorten } from '../../base/bytes.js'
import { parseExactly } from '../../base/json-depth.js'
import type { Transaction } from '../model/transaction.js'
import { defaultKeysOf, startDefaultQuery } from './default-keyed-queries.js'
import { FAILED_REASON } from './guard-keyed-machine.js'
import { withKeyProblemAsReason } from './isolated-keyed-state.js'
import { failedResult, type Guard, type KeyedApplication } from './keyed-application.js'
import type {
  KeyedResult,
  KeyedState,
  KeyedStateMachine,
  StateWithTimers,
  StoredEntry,
  StoredValue,
  Timer,
  TimerSettings,
} from './keyed-state-machine.js'
import { MAX_REASON } from './receipt-validation.js'
import type { Position, Receipt } from './state-machine.js'
import { toStoredText } from './stored-values.js'
import { firedKeyOf, firingOf, isFiring, isTimerKey, requireTimerIn, timerIn, timerKey, toTimer } from './timers.js'
import { messageOf } from './untrusted-calls.js'

/** The reason of a firing that has changed nothing and has not called the application. */
export const NO_TIMER_DUE = 'no such timer is due'

type Read = (key: string) => StoredValue

/** How a call of `onTimer` ended. The receipt is not validated. */
interface HandlerCall {
  returned?: Receipt
  thrown?: string
}

/**
 * A client that could submit a firing would choose the `position.txId` of its handler (TIMER-4).
 */
export function refusalOfFiring(transaction: Transaction): string | undefined {
  return isFiring(transaction) ? 'its payload is that of a timer’s firing, which only the signers submit' : undefined
}

export function withTimers(machine: KeyedStateMachine, guard: Guard): KeyedApplication {
  const onTimer = machine.onTimer?.bind(machine)
  const timers = new TimerAccess(onTimer !== undefined)
  const apply: KeyedStateMachine['apply'] = (transaction, state, position) =>
    machine.apply(transaction, timers.addTo(state, position), position)
  const application = guard(machine)
  const applying = guard({ apply, ...(machine.check && { check: machine.check.bind(machine) }) })
  const { migrate, migrateSnapshot } = application

  function fire(firing: Transaction, position: Position, read: Read): KeyedResult {
    const timer = dueTimerOf(firing, position, read)
    if (!timer || !onTimer) return failedResult(NO_TIMER_DUE)
    const key = timerKey(timer.name)
    const call: HandlerCall = {}
    const handler = guard({
      apply(_, state, place) {
        try {
          call.returned = onTimer(timer, timers.addTo(state, place), place)
          return call.returned
        } catch (error) {
          call.thrown = messageOf(error)
          throw error
        }
      },
    })
    const result = withKeyProblemAsReason(
      timers.verify(handler.apply(firing, position, (other) => (other === key ? undefined : read(other)))),
    )
    const timerFailure = failureOf(result, call)
    // A handler that has failed would fail again, so its timer is removed as well (TIMER-6).
    return { ...result, writes: new Map([[key, undefined], ...result.writes]), ...(timerFailure && { timerFailure }) }
  }

  function migrateEntry(key: string, text: string): StoredEntry[] {
    const timer = timerIn(key, text)
    if (timer && machine.migrateTimer) return migratedTimer(timer, machine.migrateTimer(timer))
    return timer || !migrate ? [[key, text]] : [...withValidTimers(migrate(key, text))]
  }

  return {
    ...application,
    check: (transaction) => refusalOfFiring(transaction) ?? application.check(transaction),
    apply: (transaction, position, read) =>
      isFiring(transaction)
        ? fire(transaction, position, read)
        : withKeyProblemAsReason(timers.verify(applying.apply(transaction, position, read))),
    keysOf: (path) => (isTimerKey(path) ? defaultKeysOf(path) : application.keysOf(path)),
    startQuery: (path) => (isTimerKey(path) ? startDefaultQuery(path) : application.startQuery(path)),
    ...((migrate || machine.migrateTimer) && { migrate: migrateEntry }),
    ...(migrateSnapshot && { migrateSnapshot: (snapshot) => withValidTimers(migrateSnapshot(snapshot)) }),
  }
}

/**
 * Returns the timer that a firing may fire (TIMER-5). The keys must be exactly the timer's. A
 * Byzantine signer could otherwise leave one out, and so use up the timer on a handler that fails.
 */
function dueTimerOf(firing: Transaction, { timeMs }: Position, read: Read): Timer | undefined {
  const { deps, client, nonce } = firing
  const key = firedKeyOf(firing)
  const timer = key === undefined ? undefined : timerIn(key, read(key))
  if (!timer || client !== null || timeMs === undefined || timeMs < timer.atMs) return undefined
  const expected = firingOf(timer, nonce, null).deps
  return expected.length === deps.length && expected.every((one, i) => one === deps[i]) ? timer : undefined
}

/** Returns undefined if a firing has succeeded, or has the failed receipt that its handler chose. */
function failureOf({ receipt, undeclaredKey }: KeyedResult, { returned, thrown }: HandlerCall): string | undefined {
  if (receipt.ok) return undefined
  const chosen: unknown = returned?.ok === false && returned.reason
  // A handler may catch the error about a missing key, and return its message.
  if (undeclaredKey === undefined && typeof chosen === 'string' && shorten(chosen, MAX_REASON) === receipt.reason)
    return undefined
  if (receipt.reason !== FAILED_REASON) return receipt.reason
  return thrown === undefined ? 'onTimer returned no valid receipt' : `onTimer threw: ${shorten(thrown, MAX_REASON)}`
}

/** Only null cancels a timer, so that a forgotten `return` does not. */
function migratedTimer(old: Timer, given: (TimerSettings & { name?: string }) | null | undefined): StoredEntry[] {
  if (given === undefined) throw new TypeError('migrateTimer must return a timer, or null to cancel it')
  if (given === null) return []
  const { name, ...stored } = toTimer(given.name ?? old.name, parseExactly(toStoredText(given, true)))
  return [[timerKey(name), toStoredText(stored)]]
}

function* withValidTimers(entries: Iterable<StoredEntry>): Iterable<StoredEntry> {
  for (const entry of entries) {
    requireTimerIn(...entry)
    yield entry
  }
}

/** Serves the timer methods of one call after another. */
class TimerAccess {
  /** What these methods have written in the latest call. */
  #written: Map<string, StoredValue> | undefined

  constructor(private readonly hasHandler: boolean) {}

  addTo(state: KeyedState, { timeMs }: Position): StateWithTimers {
    this.#written = undefined
    const methods: Omit<StateWithTimers, keyof KeyedState> = {
      getTimer: (name) => timerIn(timerKey(name), JSON.stringify(state.get(timerKey(name)))),
      setTimer: (name, settings) => {
        if (!this.hasHandler) throw new TypeError('a state machine that sets timers must export the function onTimer')
        if (timeMs === undefined) throw new TypeError('timers need a cluster with a time bound')
        const { atMs, deps, value } = toTimer(name, parseExactly(toStoredText(settings, true)))
        this.#write(state, timerKey(name), { atMs, deps, value })
      },
      deleteTimer: (name) => this.#write(state, timerKey(name), null),
    }
    return Object.assign(state, methods)
  }

  #write(state: KeyedState, key: string, stored: Omit<Timer, 'name'> | null): void {
    state.set(key, stored)
    this.#written ??= new Map()
    this.#written.set(key, stored === null ? undefined : toStoredText(stored))
  }

  /**
   * Fails a call that has changed a timer by other means. An application that stores values under
   * keys of its clients' choice would otherwise let them create and cancel timers.
   */
  verify(result: KeyedResult): KeyedResult {
    for (const [key, text] of result.writes)
      if (isTimerKey(key) && !(this.#written?.has(key) && this.#written.get(key) === text))
        return failedResult(`the key “${key}” is reserved for a timer; use setTimer or deleteTimer`)
    return result
  }
}
