/** The part of the simulated application that uses timers, and the model that checks its receipts. */
import assert from 'node:assert/strict'
import { guardKeyedMachine } from '../../../src/lib/protocol/machines/guard-keyed-machine.js'
import type { KeyedApplication } from '../../../src/lib/protocol/machines/keyed-application.js'
import type { StateWithTimers } from '../../../src/lib/protocol/machines/keyed-state-machine.js'
import type { Receipt } from '../../../src/lib/protocol/machines/state-machine.js'
import { isTimerKey } from '../../../src/lib/protocol/machines/timers.js'
import { NO_TIMER_DUE, withTimers } from '../../../src/lib/protocol/machines/with-timers.js'
import type { Transaction } from '../../../src/lib/protocol/model/transaction.js'

/** Sets the named timers, or cancels them if it has no delay. */
export type TimerOrder = {
  names: string[]
  delayMs?: number
  /** The key, with the prefix `count:`, under which the handler counts its calls. */
  counter: string
  /** How often the handler sets its timer again, for a time that has passed. -1 means always. */
  repeats: number
  fails: boolean
}
type Plan = Omit<TimerOrder, 'names' | 'delayMs'>

export const belongsToTimers = (key: string) => isTimerKey(key) || key.startsWith('count:')
const payloadOf = ({ payload }: Transaction) => JSON.parse(new TextDecoder().decode(payload))
const repeated = (plan: Plan) => ({ ...plan, repeats: Math.max(-1, plan.repeats - 1) })

const timed = withTimers(
  {
    apply(transaction, state: StateWithTimers, { timeMs = 0 }) {
      const { names, delayMs, ...plan }: TimerOrder = payloadOf(transaction)
      for (const name of names)
        if (delayMs === undefined) state.deleteTimer(name)
        else state.setTimer(name, { atMs: timeMs + delayMs, deps: [plan.counter], value: plan })
      return { ok: true, result: { timeMs } }
    },
    onTimer(timer, state, { timeMs }) {
      const plan = timer.value as Plan
      const count = Number(state.get(plan.counter) ?? 0) + 1
      state.set(plan.counter, count)
      if (plan.repeats !== 0) state.setTimer(timer.name, { ...timer, value: repeated(plan) })
      return plan.fails ? { ok: false, reason: 'as planned' } : { ok: true, result: { timeMs, count } }
    },
  },
  (machine) => guardKeyedMachine(machine, () => {}),
)

export function addTimers(plain: KeyedApplication): KeyedApplication {
  return {
    ...plain,
    apply: (transaction, ...rest) =>
      (transaction.deps.some(belongsToTimers) ? timed : plain).apply(transaction, ...rest),
  }
}

/** Receives each transaction on the keys of timers once, in the order of those keys. */
export class TimerModel {
  readonly pending = new Map<string, { atMs: number; plan: Plan }>()
  readonly counts = new Map<string, number>()
  readonly totals = { 'fired timers': 0, 'void firings': 0 }
  maxLateMs = 0

  check(transaction: Transaction, receipt: Receipt): void {
    if (!receipt.ok && /expir/.test(receipt.reason)) return
    if (!receipt.ok && receipt.reason === NO_TIMER_DUE) return void this.totals['void firings']++
    // An attacker's own transaction on these keys is no order.
    if (!receipt.ok && receipt.reason !== 'as planned' && transaction.payload[0] !== '{'.charCodeAt(0)) return
    const { 'musig:timer': fired, names, delayMs, ...plan } = payloadOf(transaction)
    if (fired !== undefined) return this.#onFired(fired, receipt)
    if (!receipt.ok) return
    const { timeMs } = receipt.result as { timeMs: number }
    for (const name of names)
      if (delayMs === undefined) this.pending.delete(name)
      else this.pending.set(name, { atMs: timeMs + delayMs, plan })
  }

  #onFired(name: string, receipt: Receipt): void {
    const { atMs, plan } = this.pending.get(name) ?? assert.fail(`the timer ${name} has fired, but was not pending`)
    this.pending.delete(name)
    this.totals['fired timers']++
    if (plan.fails) return assert.deepEqual(receipt, { ok: false, reason: 'as planned' })
    assert.ok(receipt.ok, `the timer ${name} was used up by ${JSON.stringify(receipt)}`)
    const { timeMs, count } = receipt.result as { timeMs: number; count: number }
    assert.ok(timeMs >= atMs, `the timer ${name} has fired ${atMs - timeMs} ms early`)
    assert.equal(count, (this.counts.get(plan.counter) ?? 0) + 1, `${plan.counter} differs from the number of firings`)
    this.counts.set(plan.counter, count)
    this.maxLateMs = Math.max(this.maxLateMs, timeMs - atMs)
    if (plan.repeats !== 0) this.pending.set(name, { atMs, plan: repeated(plan) })
  }
}
